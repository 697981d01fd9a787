//! The queues of sessions, and the order of commits and queries.

use std::fs::File;
use std::path::Path;

use super::*;
use crate::disk::DataDisk;
use crate::state::{StorageLimits, Timing};

async fn start(folder: &Path) -> (Hub, watch::Sender<bool>) {
    let store = Store::open_file(&folder.join("test.db")).await.unwrap();
    let state = State::new(Timing::default(), StorageLimits::default(), Vec::new(), Vec::new(), 0);
    let (results, disks) = (ResultStorage { folder: None }, DiskWatch::new(DataDisk::new(None, None), None));
    let (stop, stopping) = watch::channel(false);
    let (hub, _task) = Hub::start(state, store, Settings::default(), results, disks, stopping);
    (hub, stop)
}

#[tokio::test]
async fn a_query_sees_only_stored_changes() {
    let folder = tempfile::tempdir().unwrap();
    let (hub, _stop) = start(folder.path()).await;
    // The feed has an event only after its commit.
    let feed = hub.subscribe();
    let submit = Event::Submit(Box::new(crate::state::tests::spec("j", Default::default())), None);
    let look = move |state: &State| (state.jobs()["j"].progress.events, feed.len() as u64);
    let (_, seen) = tokio::join!(biased; hub.apply(submit), hub.query(look));
    assert_eq!(seen, Ok((1, 1)));
}

#[tokio::test]
async fn a_full_queue_closes_its_session_alone_and_an_ended_session_is_no_overflow() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let subscriber = tracing_subscriber::fmt().with_writer(File::create(&log).unwrap()).finish();
    let _logging = tracing::subscriber::set_default(subscriber);
    let (hub, _stop) = start(folder.path()).await;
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
