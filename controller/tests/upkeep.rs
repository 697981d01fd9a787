//! Upkeep of a controller: backups and damaged records.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use serde_json::json;
use splay_controller::store::Store;

use crate::harness::{Controller, InstanceBehaviour, config, job};

fn controller(words: &[&str], data: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_splay-controller")).args(words).arg("--data").arg(data).output().unwrap()
}

fn text(output: &[u8]) -> String {
    String::from_utf8_lossy(output).into_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_has_everything_and_opens_elsewhere() {
    let folder = tempfile::tempdir().unwrap();
    let (old, new) = (folder.path().join("old"), folder.path().join("new"));
    let first = Controller::start(config(&old)).await;
    let _splayds = first
        .splayds(
            2,
            4,
            InstanceBehaviour { result_bytes: 3000, ..InstanceBehaviour::of(Duration::from_millis(200)) },
        )
        .await;
    let id = first.client.submit(job(3, json!({}))).await;
    first.job_is(&id, "ended").await;
    first.client.send(hyper::Method::PATCH, "/users/admin", Some(json!({ "max_seats": 7 }))).await;

    let file = folder.path().join("splay.tar").display().to_string();
    let made = controller(&["backup", &file], &old);
    assert!(made.status.success(), "{}", text(&made.stderr));
    let taken = controller(&["restore", &file], &old);
    assert!(text(&taken.stderr).contains("has the data of a controller"), "{}", text(&taken.stderr));
    first.stop().await;

    let restored = controller(&["restore", &file], &new);
    assert!(restored.status.success(), "{}", text(&restored.stderr));
    assert!(text(&restored.stdout).contains("2 splayds"), "{}", text(&restored.stdout));
    std::fs::copy(old.join("test-password"), new.join("test-password")).unwrap();
    let second = Controller::start(config(&new)).await;
    let job = second.client.get(&format!("/jobs/{id}")).await;
    assert_eq!((&job["state"], &job["finished"]), (&json!("ended"), &json!(3)));
    assert_eq!(second.client.get("/users/me").await["max_seats"], 7);
    let results = second.client.get(&format!("/jobs/{id}/results")).await;
    let path =
        format!("/jobs/{id}/results/{}/{}", results[0]["position"], results[0]["path"].as_str().unwrap());
    assert_eq!(second.client.send(hyper::Method::GET, &path, None).await.text().len(), 3000);
    second.stop().await;

    std::fs::write(folder.path().join("no.tar"), "no archive").unwrap();
    let wrong = folder.path().join("no.tar").display().to_string();
    assert!(!controller(&["restore", &wrong], &folder.path().join("third")).status.success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_leaves_the_controller_its_reserve() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("data");
    Controller::start(config(&data)).await.stop().await;
    let (settings, file) = (folder.path().join("c.toml"), folder.path().join("splay.tar"));
    std::fs::write(&settings, "min_free_disk_bytes = \"1000 TB\"").unwrap();
    let words = ["backup", &file.display().to_string(), "--config", &settings.display().to_string()];
    let refused = controller(&words, &data);
    let error = text(&refused.stderr);
    assert!(!refused.status.success() && error.contains("stay free for the controller"), "{error}");
    let left: Vec<_> =
        std::fs::read_dir(folder.path()).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    assert_eq!(left.len(), 2, "{left:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_restored_from_half_a_backup() {
    let folder = tempfile::tempdir().unwrap();
    let (old, new) = (folder.path().join("old"), folder.path().join("new"));
    let controller_of = Controller::start(config(&old)).await;
    let file = folder.path().join("splay.tar");
    let name = file.display().to_string();
    assert!(controller(&["backup", &name], &old).status.success());
    controller_of.stop().await;
    let whole = std::fs::read(&file).unwrap();
    // In the database, after it, between two files, and before the end.
    let database = 512 + std::fs::metadata(old.join("controller.db")).unwrap().len() as usize;
    for bytes in [database / 2, 3 * database / 4, whole.len() - 1024, whole.len() - 512] {
        std::fs::write(&file, &whole[..bytes]).unwrap();
        let restored = controller(&["restore", &name], &new);
        let error = text(&restored.stderr);
        assert!(!restored.status.success() && error.contains("is no complete backup"), "{bytes}: {error}");
        assert!(!new.exists(), "{bytes}: nothing is left that a controller could start with");
    }
    let mut damaged = whole.clone();
    damaged[8192..12_288].fill(7);
    std::fs::write(&file, damaged).unwrap();
    let error = text(&controller(&["restore", &name], &new).stderr);
    assert!(error.contains("damaged") && !new.exists(), "{error}");
    std::fs::write(&file, whole).unwrap();
    assert!(controller(&["restore", &name], &new).status.success());
    assert!(new.join("tls/key.pem").exists());
}

fn names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap();
    let mut names: Vec<_> = entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn assert_private(path: &Path) {
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o077, 0, "{}", path.display());
    if path.is_dir() {
        for name in names(path) {
            assert_private(&path.join(name));
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_and_a_restore_touch_only_their_own_files_and_keep_them_private() {
    let folder = tempfile::tempdir().unwrap();
    let [old, shared, new] = ["old %41?", "shared", "it's #new"].map(|name| folder.path().join(name));
    Controller::start(config(&old)).await.stop().await;
    let neighbours =
        [shared.join("lab.database"), shared.join("lab.partial"), new.join("restore.partial/mine")];
    for path in neighbours.iter().chain([&new.join("url")]) {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, "mine").unwrap();
    }
    let file = shared.join("lab.tar").display().to_string();
    assert!(controller(&["backup", &file], &old).status.success());
    assert_eq!(names(&shared), ["lab.database", "lab.partial", "lab.tar"]);
    let over_itself = controller(&["backup", &old.join("controller.db").display().to_string()], &old);
    assert!(text(&over_itself.stderr).contains("is part of the controller's data"), "{over_itself:?}");
    let incomplete = controller(&["backup", &file, "--results", &shared.display().to_string()], &old);
    assert!(text(&incomplete.stderr).contains("pass --without-results"), "{incomplete:?}");

    let refused = controller(&["restore", &file], &new);
    assert!(text(&refused.stderr).contains("url is in the way"), "{refused:?}");
    assert_eq!(names(&new), ["restore.partial", "url"]);
    std::fs::remove_file(new.join("url")).unwrap();
    assert!(controller(&["restore", &file], &new).status.success());
    for path in &neighbours {
        assert_eq!(std::fs::read_to_string(path).unwrap(), "mine");
    }
    std::fs::remove_dir_all(new.join("restore.partial")).unwrap();
    assert_private(&new);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "full tier: runs in real time"]
async fn a_submission_waits_for_a_database_that_another_process_has_locked() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let mut other = controller.database().await.acquire().await.unwrap();
    sqlx::query("BEGIN IMMEDIATE").execute(&mut *other).await.unwrap();
    let release = async {
        tokio::time::sleep(Duration::from_secs(13)).await;
        sqlx::query("COMMIT").execute(&mut *other).await.unwrap();
    };
    tokio::join!(controller.client.submit(job(1, json!({}))), release);
    controller.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_leaves_the_database_of_an_older_controller_as_it_is() {
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("controller.db");
    Store::open_file(&database).await.unwrap();
    sqlx::any::install_default_drivers();
    let pool = sqlx::AnyPool::connect(&format!("sqlite:{}", database.display())).await.unwrap();
    let version = async || -> i64 {
        sqlx::query_scalar("SELECT MAX(version) FROM schema_version").fetch_one(&pool).await.unwrap()
    };
    let older = version().await - 1;
    sqlx::query("DELETE FROM schema_version WHERE version > $1").bind(older).execute(&pool).await.unwrap();

    let file = folder.path().join("splay.tar");
    let made = controller(&["backup", &file.display().to_string()], folder.path());
    assert!(made.status.success(), "{}", text(&made.stderr));
    assert_eq!(version().await, older);
    let mode = std::fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600, "the archive has private keys");
}

#[tokio::test]
async fn space_of_removed_data_is_used_again() {
    let folder = tempfile::tempdir().unwrap();
    let database = folder.path().join("controller.db");
    let store = Store::open_file(&database).await.unwrap();
    store.put_files(vec![("digest".to_owned(), vec![1; 1 << 20])]).await.unwrap();
    let before = store.reusable_bytes().await.unwrap();
    sqlx::any::install_default_drivers();
    let pool = sqlx::AnyPool::connect(&format!("sqlite:{}", database.display())).await.unwrap();
    sqlx::query("DELETE FROM files").execute(&pool).await.unwrap();
    assert!(store.reusable_bytes().await.unwrap() >= before + (1 << 20));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_record_does_not_stop_the_others() {
    let folder = tempfile::tempdir().unwrap();
    let controller = Controller::start(config(folder.path())).await;
    let splayds = controller.splayds(2, 4, InstanceBehaviour::of(Duration::from_secs(60))).await;
    let mut ids = Vec::new();
    for _ in 0..2 {
        let id = controller.client.submit(job(2, json!({}))).await;
        controller.job_is(&id, "running").await;
        ids.push(id);
    }
    controller.stop().await;
    drop(splayds);

    let url = format!("sqlite:{}", folder.path().join("controller.db").display());
    sqlx::any::install_default_drivers();
    let database = sqlx::AnyPool::connect(&url).await.unwrap();
    let damage = "UPDATE jobs SET spec = substr(spec, 1, 30) WHERE id = $1";
    sqlx::query(damage).bind(ids[0].clone()).execute(&database).await.unwrap();
    let damage = "UPDATE splayds SET data = 'x' WHERE id = (SELECT MIN(id) FROM splayds)";
    sqlx::query(damage).execute(&database).await.unwrap();
    database.close().await;

    let controller = Controller::start(config(folder.path())).await;
    assert_eq!(controller.client.get("/splayds").await.as_array().unwrap().len(), 1);
    let jobs = controller.client.get("/jobs").await;
    let known: Vec<&str> = jobs.as_array().unwrap().iter().map(|job| job["id"].as_str().unwrap()).collect();
    assert_eq!(known, [ids[1].as_str()]);
    controller.stop().await;
}
