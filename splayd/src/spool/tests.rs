//! Tests the spool in temporary folders, and on a small disk.

use serde_bytes::ByteBuf;
use splay_protocol::session::{JobReady, LogBatch, ResultPart};

use super::*;

fn ready(job: &str) -> Event {
    Event::Ready(JobReady { job: job.into() })
}

fn logs(lines: u32, bytes: usize) -> LogBatch {
    let data = ByteBuf::from(vec![0; bytes]);
    LogBatch { job: "j".into(), lines, first_us: 0, last_us: 0, data }
}

fn all(spool: &Spool, from: u64) -> Vec<Report> {
    let mut cursor = SpoolCursor::at(from);
    let mut reports = Vec::new();
    loop {
        let some = spool.read(&mut cursor, 100).unwrap();
        if some.is_empty() {
            return reports;
        }
        reports.extend(some.iter().map(|bytes| match decode(bytes).unwrap() {
            ToController::Report(report) => report,
            other => panic!("{other:?}"),
        }));
    }
}

fn numbers(spool: &Spool, from: u64) -> Vec<u64> {
    all(spool, from).iter().map(|report| report.sequence).collect()
}

#[test]
fn reports_are_kept_in_order_until_acknowledged() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::with_segments(folder.path(), 1 << 20, 200).unwrap();
    (0..20).for_each(|n| spool.add(n, ready(&n.to_string())));
    assert_eq!(numbers(&spool, 1), (1..=20).collect::<Vec<_>>());
    spool.acknowledge(7).unwrap();
    assert!(spool.segments.len() > 1 && spool.segments[0].first <= 8);
    assert_eq!(numbers(&spool, 8), (8..=20).collect::<Vec<_>>());
    drop(spool);
    let mut spool = Spool::with_segments(folder.path(), 1 << 20, 200).unwrap();
    spool.add(99, ready("later"));
    assert_eq!(numbers(&spool, 8), (8..=21).collect::<Vec<_>>());
    assert!(spool.waiting_bytes() > 0);
    spool.acknowledge(21).unwrap();
    assert!(spool.is_delivered());
    assert_eq!(spool.waiting_bytes(), 0);
    drop(spool);
    let spool = Spool::with_segments(folder.path(), 1 << 20, 200).unwrap();
    assert_eq!((spool.next_number(), numbers(&spool, 22)), (22, vec![]));
}

#[test]
fn a_report_cut_short_is_cut_off() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    (0..3).for_each(|n| spool.add(n, ready("x")));
    let path = spool.segments[0].path.clone();
    let size = std::fs::metadata(&path).unwrap().len();
    drop(spool);
    OpenOptions::new().write(true).open(&path).unwrap().set_len(size - 3).unwrap();
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    assert_eq!(numbers(&spool, 1), [1, 2]);
    spool.add(9, ready("again"));
    assert_eq!(all(&spool, 3)[0].event, ready("again"));
}

#[test]
fn reports_are_synchronised_together_unless_they_have_arrived() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    assert!(spool.take_unsynced().unwrap().pop().is_none(), "nothing was written");
    spool.add(1, ready("a"));
    spool.add(2, ready("b"));
    let file = spool.take_unsynced().unwrap().pop().expect("two were");
    assert_eq!(file.metadata().unwrap().len(), spool.bytes());
    file.sync_data().unwrap();
    assert!(spool.take_unsynced().unwrap().pop().is_none(), "once is enough");
    spool.add(3, ready("c"));
    spool.acknowledge(3).unwrap();
    assert!(spool.take_unsynced().unwrap().pop().is_none(), "the controller has stored all");
    spool.add(4, ready("d"));
    assert!(spool.take_unsynced().unwrap().pop().is_some());
}

#[test]
fn log_lines_that_do_not_fit_are_counted() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::with_segments(folder.path(), 1000, 100).unwrap();
    spool.add_lines(1, logs(10, 700), 1.0);
    spool.add_lines(2, logs(20, 700), 1.0);
    spool.add_lines(3, logs(5, 600), 1.0);
    spool.add(4, ready("j"));
    spool.acknowledge(1).unwrap();
    spool.add_lines(5, logs(1, 10), 1.0);
    let events: Vec<Event> = all(&spool, 2).into_iter().map(|report| report.event).collect();
    let dropped = Event::LogsDropped(LogsDropped { job: "j".into(), lines: 25, bytes: 1300, disk_full: 0 });
    assert_eq!(events, [ready("j"), dropped, Event::Logs(logs(1, 10))]);
}

#[test]
fn results_follow_the_acknowledgements_and_each_job_has_a_turn() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 64 << 20).unwrap();
    let fill = |spool: &mut Spool, job: &str| {
        let first = spool.next_number();
        while spool.has_room_for_results(job, 0.1) {
            let (job, data) = (job.into(), ByteBuf::from(vec![0; 256 << 10]));
            let part = ResultPart {
                job,
                position: 1,
                path: "a".into(),
                offset: 0,
                survived: 0,
                total_bytes: 1 << 30,
                data,
            };
            spool.add(1, Event::Result(part));
        }
        spool.next_number() - first
    };
    spool.set_paced(true);
    assert_eq!([fill(&mut spool, "large"), fill(&mut spool, "later")], [8, 1]);
    spool.acknowledge(4).unwrap();
    assert_eq!(fill(&mut spool, "large"), 3);
    spool.set_paced(false);
    assert!(fill(&mut spool, "large") > 100);
}

/// Adds batches of 64 KiB. The count of lines identifies a batch.
fn flood(spool: &mut Spool, job: &str, batches: std::ops::Range<u32>) {
    batches.for_each(|lines| spool.add_lines(1, LogBatch { job: job.into(), ..logs(lines, 64 << 10) }, 0.1));
}

fn batches(reports: &[Report], job: &str) -> Vec<u32> {
    let lines = |report: &Report| match &report.event {
        Event::Logs(batch) if batch.job == job => Some(batch.lines),
        _ => None,
    };
    reports.iter().filter_map(lines).collect()
}

/// Acknowledges up to `most` reports, and returns them.
fn deliver(spool: &mut Spool, most: usize) -> Vec<Report> {
    let mut reports = all(spool, spool.acknowledged + 1);
    reports.truncate(most);
    spool.acknowledge(spool.acknowledged + reports.len() as u64).unwrap();
    spool.move_backlog();
    reports
}

#[test]
fn lines_overtake_the_flood_of_another_job() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 64 << 20).unwrap();
    spool.set_paced(true);
    flood(&mut spool, "large", 0..200);
    flood(&mut spool, "small", 0..21);
    // The window has 32 batches.
    for expected in [[32, 1], [16, 16], [28, 4]] {
        let reports = deliver(&mut spool, usize::MAX);
        assert_eq!(["large", "small"].map(|job| batches(&reports, job).len()), expected);
    }
    assert!(spool.has_backlog("large") && !spool.has_backlog("small"));
    assert!(spool.take_unsynced().unwrap().len() > 5, "6 MiB wait in files of 1 MiB");
}

#[test]
fn waiting_lines_count_against_the_part_of_their_job() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 16 << 20).unwrap();
    spool.set_paced(true);
    flood(&mut spool, "first", 0..300);
    flood(&mut spool, "second", 0..300);
    // Three quarters, and a tenth of the last one.
    let kept = ["first", "second"].map(|job| 300 - (spool.dropped[job].bytes >> 16));
    assert_eq!(kept, [192, 7]);
}

#[test]
#[ignore = "full tier: slow"]
fn waiting_lines_arrive_once_and_in_order_despite_crashes() {
    use rand::{RngExt as _, SeedableRng as _};
    let mut crashes_with_backlog = 0;
    for seed in 0..8 {
        let mut random = rand::rngs::StdRng::seed_from_u64(seed);
        let folder = tempfile::tempdir().unwrap();
        let open = || Spool::open(folder.path(), 256 << 20).unwrap();
        let (mut spool, mut received, mut written) = (open(), Vec::new(), [("a", 0), ("b", 0)]);
        spool.set_paced(true);
        for _ in 0..24 {
            let (job, count) = &mut written[random.random_range(0..2)];
            let more = random.random_range(1..40);
            match random.random_range(0..10) {
                0..5 => {
                    flood(&mut spool, job, *count..*count + more);
                    *count += more;
                }
                5..7 => received.extend(deliver(&mut spool, more as usize)),
                7 => spool.set_paced(random.random()),
                _ => {
                    if spool.has_backlog(job) {
                        // The crash comes between the mark and the report.
                        spool.backlog.pop(job, spool.next).unwrap();
                        crashes_with_backlog += 1;
                    }
                    spool = open();
                    spool.continue_after(received.len() as u64).unwrap();
                    spool.set_paced(true);
                }
            }
        }
        while !spool.is_delivered() {
            received.extend(deliver(&mut spool, usize::MAX));
        }
        for (job, count) in written {
            assert_eq!(batches(&received, job), Vec::from_iter(0..count), "seed {seed}");
        }
        assert!(numbered_files(folder.path(), ".lines").unwrap().is_empty(), "seed {seed}");
    }
    assert!(crashes_with_backlog >= 3, "{crashes_with_backlog}");
}

#[test]
fn jobs_that_flood_the_spool_leave_each_seat_its_part() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    let mut write = |job: &str, batches: u32| {
        (0..batches).for_each(|_| spool.add_lines(1, LogBatch { job: job.into(), ..logs(1, 1000) }, 0.1));
    };
    (0..9).for_each(|job| write(&format!("greedy{job}"), 2000));
    // A tenth of the last quarter has 26 kB.
    write("modest", 20);
    let is_modest = |report: &&Report| matches!(&report.event, Event::Logs(batch) if batch.job == "modest");
    assert_eq!(all(&spool, 1).iter().filter(is_modest).count(), 20);
    assert!(spool.has_room_for_results("modest", 0.1) && !spool.has_room_for_results("greedy8", 0.1));
    assert!((900_000..=1 << 20).contains(&spool.bytes()), "{}", spool.bytes());
}

#[test]
fn dropped_lines_are_reported_before_the_job_is_done() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::with_segments(folder.path(), 100, 100).unwrap();
    spool.add_lines(1, logs(10, 700), 1.0);
    spool.add(2, Event::Done(JobReady { job: "j".into() }));
    assert!(matches!(all(&spool, 1)[0].event, Event::LogsDropped(_)));
    assert_eq!(numbers(&spool, 1), [1, 2]);
}

#[test]
fn dropped_lines_are_reported_without_a_further_line() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::with_segments(folder.path(), 100, 100).unwrap();
    spool.set_paced(true);
    spool.add_lines(1, logs(10, 700), 1.0);
    spool.resume_if_idle(2);
    assert!(matches!(
        all(&spool, 1)[..],
        [Report { event: Event::LogsDropped(LogsDropped { lines: 10, .. }), .. }]
    ));
}

#[test]
fn a_spool_behind_the_controller_continues_after_it() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    spool.add(1, ready("x"));
    spool.continue_after(50).unwrap();
    spool.add(1, ready("y"));
    // Both are of this process, so the controller has neither.
    let events: Vec<(u64, Event)> =
        all(&spool, 51).into_iter().map(|report| (report.sequence, report.event)).collect();
    assert_eq!(events, [(51, ready("x")), (52, ready("y"))]);
    drop(spool);
    let mut spool = Spool::open(folder.path(), 1 << 20).unwrap();
    assert_eq!(spool.next_number(), 53);
    // Reports of an earlier process have arrived.
    spool.continue_after(60).unwrap();
    assert_eq!((numbers(&spool, 1), spool.numbers()), (vec![], (61, 60)));
}

#[test]
fn the_first_number_is_that_of_a_report_on_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let mut spool = Spool::with_segments(folder.path(), 1 << 20, 200).unwrap();
    assert_eq!(spool.numbers(), (1, 0));
    (0..20).for_each(|n| spool.add(n, ready("x")));
    spool.acknowledge(18).unwrap();
    let (first, last) = spool.numbers();
    assert!((2..=19).contains(&first) && last == 20, "{first}");
    spool.acknowledge(20).unwrap();
    assert_eq!(spool.numbers(), (21, 20));
}

/// A disk of 1 MB, unmounted when dropped.
struct SmallDisk(tempfile::TempDir);

impl SmallDisk {
    /// Returns `None` without the rights to mount one.
    fn mount() -> Option<SmallDisk> {
        let folder = tempfile::tempdir().unwrap();
        let mut command = std::process::Command::new("mount");
        command.args(["-t", "tmpfs", "-o", "size=1m", "none"]).arg(folder.path());
        let mounted =
            rustix::process::geteuid().is_root() && command.status().is_ok_and(|status| status.success());
        splay_testing::needs("root, to mount a small disk", mounted).then_some(SmallDisk(folder))
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _ = std::process::Command::new("umount").arg("--lazy").arg(self.0.path()).status();
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn the_lines_of_a_job_leave_as_much_disk_space_as_they_take() {
    let Some(disk) = SmallDisk::mount() else { return };
    let mut spool = Spool::open(disk.0.path(), 1 << 30).unwrap();
    flood(&mut spool, "large", 0..20);
    flood(&mut spool, "small", 0..2);
    let reports = all(&spool, 1);
    assert_eq!(["large", "small"].map(|job| batches(&reports, job).len()), [8, 2]);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn on_a_full_disk_only_log_lines_are_lost() {
    let Some(disk) = SmallDisk::mount() else { return };
    let folder = disk.0.path().join("spool");
    let mut spool = Spool::with_segments(&folder, 1 << 30, 1 << 20).unwrap();
    let filler = disk.0.path().join("filler");
    std::fs::write(&filler, vec![1; 2 << 20]).unwrap_err();
    spool.add_lines(1, logs(10, 5000), 1.0);
    // More than the reserve holds, so the last ones wait in memory.
    (0..200).for_each(|n| spool.add(n, ready(&"j".repeat(400))));
    assert!(spool.is_disk_full() && !spool.waiting.is_empty());
    let file = ResultPart {
        job: "j".into(),
        position: 1,
        path: "a".into(),
        offset: 0,
        survived: 0,
        total_bytes: 1,
        data: ByteBuf::from(vec![7]),
    };
    spool.add(5, Event::Result(file));
    assert!(!spool.has_room_for_results("j", 1.0), "one part at a time");
    assert_eq!(numbers(&spool, 1), (1..=201).collect::<Vec<_>>());
    spool.acknowledge(201).unwrap();
    assert!(spool.has_room_for_results("j", 1.0));

    std::fs::remove_file(filler).unwrap();
    spool.retry_disk();
    assert!(!spool.is_disk_full());
    spool.add_lines(6, logs(1, 10), 1.0);
    let events: Vec<Event> = all(&spool, 202).into_iter().map(|report| report.event).collect();
    let dropped = Event::LogsDropped(LogsDropped { job: "j".into(), lines: 10, bytes: 5000, disk_full: 1 });
    assert_eq!(events, [dropped, Event::Logs(logs(1, 10))]);
    drop(spool);
    assert_eq!(Spool::open(&folder, 1 << 30).unwrap().next_number(), 204);
}
