//! The queues of sessions.

use std::fs::File;

use super::*;
use crate::disk::DataDisk;
use crate::state::{StorageLimits, Timing};

#[tokio::test]
async fn a_full_queue_closes_its_session_alone_and_an_ended_session_is_no_overflow() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let subscriber = tracing_subscriber::fmt().with_writer(File::create(&log).unwrap()).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let store = Store::open_file(&folder.path().join("test.db")).await.unwrap();
    let state = State::new(Timing::default(), StorageLimits::default(), Vec::new(), Vec::new(), 0);
    let (results, disks) = (ResultStorage { folder: None }, DiskWatch::new(DataDisk::new(None, None), None));
    let (_stop, stopping) = watch::channel(false);
    let (hub, _task) = Hub::start(state, store, Settings::default(), results, disks, stopping);
    let open = async |splayd: &str, length| {
        let (queue, messages) = mpsc::channel(length);
        hub.open_session(splayd.to_owned(), Event::Tick, queue).await.unwrap().unwrap();
        messages
    };
    // The welcome takes one place.
    let (_slow, _reading) = (open("slow", 1).await, open("reading", 2).await);
    drop(open("ended", 2).await);
    hub.set_settings(Settings::default()).await.unwrap();
    hub.query(|_| ()).await.unwrap();
    for (splayd, stays) in [("slow", false), ("reading", true), ("ended", false)] {
        assert_eq!(hub.session(splayd.to_owned()).await.unwrap().is_some(), stays, "{splayd}");
    }
    let log = std::fs::read_to_string(log).unwrap();
    assert!(log.contains("slow") && !log.contains("ended"), "{log}");
}
