//! Rounds of chaos: each runs a job and kills processes at times that a seed determines.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use splay_protocol::api::JobState;

use crate::audit::{self, Affected};
use crate::testbed::Testbed;

pub const SPLAYDS: usize = 4;
pub const SEATS: u16 = 10;

/// The process to kill.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Target {
    Controller,
    Splayd(usize),
    Worker(usize),
}

/// A SIGKILL: its time after the submission, and the time until the process starts again.
#[derive(Debug, Clone, Copy)]
struct Kill {
    at: Duration,
    target: Target,
    away: Duration,
}

/// The kind of job in a round.
#[derive(Debug)]
enum Kind {
    Plain {
        instances: u32,
        lines: u32,
        width: usize,
    },
    /// For each node its times of start, stop, start, stop ... in tenths of a second.
    Churn(Vec<Vec<u32>>),
}

#[derive(Debug)]
pub struct Round {
    seed: u64,
    kind: Kind,
    kills: Vec<Kill>,
}

fn tenths(rng: &mut StdRng, from: u32, to: u32) -> Duration {
    Duration::from_millis(u64::from(rng.random_range(from * 100..to * 100)))
}

impl Round {
    pub fn of(seed: u64) -> Round {
        let mut rng = StdRng::seed_from_u64(seed);
        let kind = match seed % 3 {
            0 => Kind::Churn((0..12).map(|_| times(&mut rng)).collect()),
            _ => Kind::Plain {
                instances: rng.random_range(8..=20),
                lines: rng.random_range(20..=300),
                width: rng.random_range(1..=1500),
            },
        };
        // Shortly after the end.
        let until = match &kind {
            Kind::Plain { lines, .. } => 12 + lines / 10,
            Kind::Churn(_) => 60,
        };
        let kills = (0..rng.random_range(1..=3)).map(|_| kill(&mut rng, until)).collect();
        Round { seed, kind, kills }
    }

    /// Submits the job, kills and restarts processes, waits and checks the results.
    pub fn play(&self, testbed: &mut Testbed) {
        let (_told, begun) = (RepeatHint(self), Instant::now());
        let id = self.submit(testbed);
        let affected = self.strike(testbed);
        testbed.wait("all splayds are back", |testbed| testbed.splayds.iter().all(|one| one.is_running()));
        let job = testbed.over(&id);
        let state = job.summary.state;
        // The controller gives a job up if a splayd is lost before its start, or if all are lost.
        let fine = state == JobState::Ended || state == JobState::Failed && !affected.is_empty();
        assert!(fine, "hit: {affected:?}; {job:#?}");
        if state == JobState::Ended {
            match &self.kind {
                Kind::Plain { lines, width, .. } => audit::plain(testbed, &job, &affected, *lines, *width),
                Kind::Churn(nodes) => {
                    let planned: Vec<u32> = nodes.iter().map(|times| times.len() as u32 / 2).collect();
                    audit::churned(testbed, &job, &affected, &planned);
                }
            }
        } else {
            audit::lives(&testbed.lines(&id));
        }
        testbed.is_clean();
        let (seed, took) = (self.seed, begun.elapsed().as_secs_f64());
        eprintln!(
            "round {seed}: {} of {id}, hit {affected:?}, {took:.1} s: {}",
            self.name(),
            job.summary.why
        );
    }

    fn name(&self) -> &'static str {
        match self.kind {
            Kind::Plain { .. } => "run",
            Kind::Churn(_) => "churn",
        }
    }

    fn submit(&self, testbed: &Testbed) -> String {
        testbed.write("numbered.lua", audit::APP);
        let (instances, lines, width, churn);
        let mut words = vec!["numbered.lua", "--detach", "--factor", "1"];
        match &self.kind {
            Kind::Plain { instances: n, lines: l, width: w } => {
                (instances, lines, width) = (n.to_string(), l.to_string(), w.to_string());
                words.extend(["-n", &instances, "--", &lines, &width]);
            }
            Kind::Churn(nodes) => {
                let line = |times: &Vec<u32>| {
                    let text = |time: &u32| format!("{}.{}", time / 10, time % 10);
                    times.iter().map(text).collect::<Vec<_>>().join(" ")
                };
                churn = nodes.iter().map(line).collect::<Vec<_>>().join("\n");
                testbed.write("churn.trace", &churn);
                words.extend(["--churn", "churn.trace", "--", "100000", "1"]);
            }
        }
        testbed.submit(&words)
    }

    /// Kills and restarts processes at their times; returns the names of affected splayds.
    fn strike(&self, testbed: &mut Testbed) -> Affected {
        let begun = Instant::now();
        let mut affected = BTreeSet::new();
        let mut acts: Vec<(Duration, Target, bool)> = Vec::new();
        for kill in &self.kills {
            acts.push((kill.at, kill.target, false));
            acts.push((kill.at + kill.away, kill.target, true));
        }
        acts.sort_by_key(|(at, ..)| *at);
        for (at, target, again) in acts {
            while begun.elapsed() < at {
                testbed.note_workers();
                std::thread::sleep((at.saturating_sub(begun.elapsed())).min(Duration::from_millis(50)));
            }
            match (target, again) {
                (Target::Controller, false) => testbed.kill_controller(),
                (Target::Controller, true) if !testbed.controller_runs() => testbed.start_controller(),
                (Target::Splayd(index), false) => {
                    testbed.kill_splayd(index);
                    affected.insert(testbed.splayds[index].name.clone());
                }
                (Target::Splayd(index), true) if !testbed.splayds[index].is_running() => {
                    testbed.start_splayd(index);
                }
                (Target::Worker(index), false) if testbed.kill_jobd(index) => {
                    affected.insert(testbed.splayds[index].name.clone());
                }
                _ => {}
            }
        }
        affected
    }
}

/// Prints how to repeat a round if it fails.
struct RepeatHint<'a>(&'a Round);

impl Drop for RepeatHint<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!(
                "{:#?}\nagain: SPLAY_CHAOS_SEED={} scripts/check tests -- --test chaos",
                self.0, self.0.seed
            );
        }
    }
}

fn kill(rng: &mut StdRng, until: u32) -> Kill {
    // A third of the kills happen while the job is deployed and loaded.
    let at = if rng.random_bool(0.33) { tenths(rng, 0, 8) } else { tenths(rng, 0, until) };
    let target = match rng.random_range(0..3) {
        0 => Target::Controller,
        1 => Target::Splayd(rng.random_range(0..SPLAYDS)),
        _ => Target::Worker(rng.random_range(0..SPLAYDS)),
    };
    Kill { at, target, away: tenths(rng, 0, 15) }
}

/// Times of a node within five seconds; the last one is a stop.
fn times(rng: &mut StdRng) -> Vec<u32> {
    let mut now = rng.random_range(0..15);
    let mut times = Vec::new();
    while times.len() < 2 || now < 35 {
        times.push(now);
        now += rng.random_range(5..20);
        times.push(now);
        now += rng.random_range(5..15);
    }
    times
}
