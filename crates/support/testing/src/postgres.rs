//! A PostgreSQL server in a temporary folder, on loopback. Without Debian's package `postgresql`
//! the tests are skipped.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A server that ends when the value is dropped.
pub struct Postgres {
    folder: tempfile::TempDir,
    bin: PathBuf,
    port: u16,
}

impl Postgres {
    /// Starts a server; `None` if PostgreSQL is not installed.
    fn start() -> Option<Postgres> {
        let mut versions: Vec<PathBuf> = std::fs::read_dir("/usr/lib/postgresql")
            .ok()?
            .filter_map(|entry| Some(entry.ok()?.path().join("bin")))
            .collect();
        versions.retain(|bin| bin.join("initdb").exists());
        versions.sort();
        let bin = versions.pop()?;
        let folder = tempfile::tempdir().unwrap();
        let port = free_port();
        let server = Postgres { folder, bin, port };
        if as_root() {
            assert!(
                Command::new("chown").arg("postgres").arg(server.folder.path()).status().unwrap().success()
            );
        }
        server.run("initdb", &["-A", "trust", "-U", "splay", "-E", "UTF8", "--no-sync", "-D"], &[]);
        let options =
            format!("-p {port} -c listen_addresses=127.0.0.1 -c unix_socket_directories= -c fsync=off");
        server.run("pg_ctl", &["-w", "-o", &options, "-l", &server.path("log"), "-D"], &["start"]);
        Some(server)
    }

    fn path(&self, name: &str) -> String {
        self.folder.path().join(name).display().to_string()
    }

    fn run(&self, program: &str, arguments: &[&str], after: &[&str]) {
        let mut command = unprivileged(self.bin.join(program));
        let data = self.path("data");
        command.args(arguments).arg(&data).args(after).current_dir(self.folder.path());
        let status = command.stdout(Stdio::null()).status().unwrap();
        assert!(status.success(), "{command:?}");
    }

    /// Restarts the server with TLS. Both texts are PEM.
    pub fn use_certificate(&self, certificate: &str, key: &str) {
        let data = self.folder.path().join("data");
        let owner = data.metadata().unwrap().uid();
        for (name, text) in
            [("server.crt", certificate), ("server.key", key), ("postgresql.auto.conf", "ssl = on\n")]
        {
            let path = data.join(name);
            std::fs::write(&path, text).unwrap();
            std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600)).unwrap();
            std::os::unix::fs::chown(&path, Some(owner), None).unwrap();
        }
        self.run("pg_ctl", &["-w", "-l", &self.path("log"), "-D"], &["restart"]);
    }

    /// Starts PgBouncer in front of the server, with no settings other than addresses and users. Skips the test without it.
    pub fn pooler(&self) -> Option<Pooler> {
        let program = PathBuf::from("/usr/sbin/pgbouncer");
        if !program.exists() {
            crate::skip("needs PgBouncer");
            return None;
        }
        let port = free_port();
        let settings = format!(
            "[databases]\npostgres = host=127.0.0.1 port={}\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {port}\n\
             unix_socket_dir =\nauth_type = trust\nauth_file = {}\n",
            self.port,
            self.path("users")
        );
        std::fs::write(self.path("users"), "\"splay\" \"\"\n").unwrap();
        std::fs::write(self.path("pgbouncer.ini"), settings).unwrap();
        let process = unprivileged(program).arg(self.path("pgbouncer.ini")).spawn().unwrap();
        let mut pooler = Pooler { process, port };
        while std::net::TcpStream::connect(("127.0.0.1", port)).is_err() {
            assert!(pooler.process.try_wait().unwrap().is_none(), "PgBouncer has exited");
            std::thread::sleep(Duration::from_millis(10));
        }
        Some(pooler)
    }

    /// Returns the seconds until the server probes each of its clients that have sent nothing.
    pub fn seconds_to_keepalives(&self) -> Vec<u64> {
        let port = format!(":{:04X}", self.port);
        let table = std::fs::read_to_string("/proc/net/tcp").unwrap();
        let connections = table.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
        // Columns: 1 the local address, 3 the state (01: established), 5 the timer (02: keepalive)
        // and its remaining hundredths of a second.
        let timers = connections.filter(|columns| columns[1].ends_with(&port) && columns[3] == "01");
        let timers =
            timers.filter_map(|columns| u64::from_str_radix(columns[5].strip_prefix("02:")?, 16).ok());
        timers.map(|hundredths| hundredths / 100).collect()
    }

    pub fn url(&self) -> String {
        Postgres::url_at(self.port)
    }

    /// The URL of a server behind this port.
    pub fn url_at(port: u16) -> String {
        format!("postgres://splay@127.0.0.1:{port}/postgres")
    }

    /// A client that reads statements from its input, and prints bare results.
    pub fn psql(&self) -> Command {
        let mut command = Command::new(self.bin.join("psql"));
        command.args(["--no-psqlrc", "--quiet", "--no-align", "--tuples-only", &self.url()]);
        command
    }

    pub fn port(&self) -> u16 {
        self.port
    }
}

impl Drop for Postgres {
    fn drop(&mut self) {
        self.run("pg_ctl", &["-m", "immediate", "-D"], &["stop"]);
    }
}

/// A PgBouncer that ends when the value is dropped.
pub struct Pooler {
    process: Child,
    pub port: u16,
}

impl Drop for Pooler {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn free_port() -> u16 {
    std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port()
}

/// The servers refuse to run as root.
fn unprivileged(program: PathBuf) -> Command {
    if !as_root() {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.args(["--reuid=postgres", "--regid=postgres", "--clear-groups"]).arg(program);
    command
}

fn as_root() -> bool {
    rustix::process::geteuid().is_root()
}

pub fn server() -> Option<Postgres> {
    let server = Postgres::start();
    if server.is_none() {
        crate::skip("needs PostgreSQL");
    }
    server
}
