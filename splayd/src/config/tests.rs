use super::*;

fn read(text: &str) -> Result<Config, String> {
    let options = ConfigOptions { name: Some("n".into()), ..ConfigOptions::default() };
    Config::from_text(Path::new("s.toml"), text, &options).map_err(|error| error.to_string())
}

#[test]
fn an_empty_file_is_a_configuration() {
    let config = read("").unwrap();
    assert_eq!((config.ports, config.max_instances, config.spool_bytes), ((22000, 32000), 100, 256 << 20));
    assert_eq!(config.data_directory, default_data_folder());
}

#[test]
fn all_keys_are_read() {
    let text = "ports = \"100-200\"\nmax_instances = 7\ncountry = \"ch\"\nplace = [46.99, -6.93]\n\
                [labels]\nrack = \"3\"\n[maxima]\nmax_sockets = 12\n[job]\nmax_instances = 3\n";
    let config = read(text).unwrap();
    assert_eq!((config.ports, config.maxima.max_sockets, config.job.max_instances), ((100, 200), 12, 3));
    assert_eq!((config.country.as_str(), config.place), ("CH", Some((46_990_000, -6_930_000))));
    assert_eq!(config.labels["rack"], "3");
}

#[test]
fn sizes_have_units() {
    let text = "spool_bytes = \"64 MiB\"\ngrace_seconds = \"1m\"\n[maxima]\nmax_memory_bytes = \"300MB\"\n\
                [job]\nsend_bytes_per_second = \"1k\"\n";
    let config = read(text).unwrap();
    assert_eq!((config.spool_bytes, config.grace_seconds), (64 << 20, 60));
    assert_eq!((config.maxima.max_memory_bytes, config.job.send_bytes_per_second), (300_000_000, 1024));
    let error = read("[maxima]\nmax_disk_bytes = \"3 fish\"").unwrap_err();
    assert!(error.starts_with("s.toml:2: `maxima.max_disk_bytes`: `3 fish` is not a size"), "{error}");
}

#[test]
fn a_blacklist_has_hosts() {
    assert_eq!(read("blacklist = [\"10.*\", \"*.example.org\"]").unwrap().blacklist.len(), 2);
    let error = read("blacklist = [\"10.0.0.0/8\"]").unwrap_err();
    assert!(error.starts_with("s.toml: blacklist: `10.0.0.0/8` would match no host"), "{error}");
}

#[test]
fn local_services_are_ports_addresses_or_paths() {
    let services =
        read("local_services = [80, '81', '::1', '127.0.0.2:82', '/run/s']").unwrap().local_services;
    let texts = Vec::from_iter(services.iter().map(ToString::to_string));
    assert_eq!(texts, ["80", "81", "::1", "127.0.0.2:82", "/run/s"]);
    for wrong in ["0", "70000", "'localhost'", "'127.*'", "true"] {
        let error = read(&format!("local_services = [{wrong}]")).unwrap_err();
        assert!(error.starts_with("s.toml: local_services: `"), "{error}");
    }
}

#[test]
fn errors_name_the_line() {
    let wrong = |text: &str| read(text).unwrap_err();
    assert!(wrong("\nnmae = \"x\"").starts_with("s.toml:2: unknown field `nmae`"), "{}", wrong("\nnmae = 1"));
    assert_eq!(wrong("[maxima]\n\nmax_sokets = 1"), "s.toml:3: unknown key `maxima.max_sokets`");
    assert_eq!(wrong("[maxima]\nports = 70000"), "s.toml:2: `maxima.ports` 70000 is too large");
    assert_eq!(wrong("[maxima]\nports = -1"), "s.toml:2: `maxima.ports` is not a whole number from 0");
    assert!(wrong("[job]\nx = 1").starts_with("s.toml:2: unknown field `x`"));
    assert_eq!(wrong("ports = \"9-2\""), "s.toml: ports: `9-2` is not FIRST-LAST, from 1 to 65535");
    assert!(wrong("country = \"CHE\"").contains("two-letter"));
    assert!(wrong("place = [91.0, 0.0]").contains("degrees"));
    assert!(wrong("max_instances = \"x\"").starts_with("s.toml:1: "));
}

#[test]
fn the_lower_rate_of_a_job_counts_and_options_win() {
    let text = "[maxima]\nsend_bytes_per_second = 9\njob_send_bytes_per_second = 500\n[job]\n\
                send_bytes_per_second = 700\nreceive_bytes_per_second = 300\n";
    let maxima = read(text).unwrap().maxima;
    assert_eq!((maxima.send_bytes_per_second, maxima.job_send_bytes_per_second), (9, 500));
    assert_eq!((maxima.receive_bytes_per_second, maxima.job_receive_bytes_per_second), (0, 300));
    let options = ConfigOptions {
        send_rate: Some(0),
        job_send_rate: Some(100),
        cpu_permille: Some(250),
        ..ConfigOptions::default()
    };
    let maxima = Config::from_text(Path::new("s.toml"), text, &options).unwrap().maxima;
    assert_eq!((maxima.send_bytes_per_second, maxima.job_send_bytes_per_second), (0, 100));
    assert_eq!(maxima.cpu_permille, 250);
    assert_eq!((size_limit("0"), size_limit("2MB")), (Ok(0), Ok(2_000_000)));
}

#[test]
fn options_win() {
    let options = ConfigOptions {
        ports: Some("5-6".into()),
        labels: vec!["gpu".into(), "rack=4".into()],
        ..ConfigOptions::default()
    };
    let text = "ports = \"1000-2000\"\n[labels]\nrack = \"3\"\n[maxima]\nports = 2";
    let config = Config::from_text(Path::new("s.toml"), text, &options).unwrap();
    assert_eq!(
        (config.ports, config.labels["rack"].as_str(), config.labels["gpu"].as_str()),
        ((5, 6), "4", "")
    );
    let options = ConfigOptions { ports: Some("5".into()), ..ConfigOptions::default() };
    let error = Config::from_text(Path::new("s.toml"), "", &options).unwrap_err().to_string();
    assert!(error.starts_with("--ports: `5`"), "{error}");
}
