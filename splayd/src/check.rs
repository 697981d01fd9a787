//! Compares the facts of a machine with what hosting a number of instances needs. Reads no files.

use std::fmt;
use std::num::NonZeroU32;

use serde::Serialize;

use crate::facts::MachineFacts;

/// An instance is assumed to hold this many sockets and files at a time: one or two servers and a
/// few open connections.
const DESCRIPTORS_PER_INSTANCE: u64 = 16;
/// The daemon itself holds standard streams, event queues and log files.
const DESCRIPTORS_OF_DAEMON: u64 = 64;
/// The runtime's target is 5,000 instances in 1 GB.
const MEMORY_PER_INSTANCE_BYTES: u64 = 200 * 1024;
/// Memory of a process with the runtime and its compiled libraries, before the first instance.
const MEMORY_OF_DAEMON_BYTES: u64 = 64 * 1024 * 1024;
/// Controllers that set the limits of a job.
const WANTED_CONTROLLERS: [&str; 3] = ["cpu", "memory", "pids"];

/// Load that the machine must carry.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Workload {
    /// Instances that run at the same time.
    pub instances: NonZeroU32,
}

/// Effect of one finding on the verdict.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum FindingStatus {
    /// The machine has enough.
    Ok,
    /// The machine works, but less well or less safely than it could.
    Advice,
    /// The machine has too little for the workload.
    Missing,
}

/// One line of the report.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Finding {
    pub name: &'static str,
    pub status: FindingStatus,
    /// Measured value, for people.
    pub found: String,
    /// Advice to the administrator; empty if there is nothing to do.
    pub note: String,
}

/// Facts, findings and the verdict of `splayd check`.
#[derive(Debug, Clone, Serialize)]
pub struct CheckReport {
    /// True if no finding is [`FindingStatus::Missing`].
    pub fit: bool,
    pub workload: Workload,
    pub facts: MachineFacts,
    /// Findings in a fixed order.
    pub findings: Vec<Finding>,
    /// Parts of the confinement that this machine cannot apply as configured, one text each.
    pub degraded: Vec<String>,
}

impl CheckReport {
    pub fn new(facts: MachineFacts, workload: Workload, degraded: Vec<String>) -> CheckReport {
        let findings = vec![
            kernel(&facts),
            cores(&facts),
            memory(&facts, workload),
            descriptors(&facts, workload),
            landlock(&facts),
            cgroup(&facts),
        ];
        let fit = findings.iter().all(|finding| finding.status != FindingStatus::Missing);
        CheckReport { fit, workload, facts, findings, degraded }
    }
}

fn finding(name: &'static str, status: FindingStatus, found: String, note: impl Into<String>) -> Finding {
    Finding { name, status, found, note: note.into() }
}

fn unknown(name: &'static str, status: FindingStatus, note: &str) -> Finding {
    finding(name, status, "unknown".to_owned(), note)
}

fn kernel(facts: &MachineFacts) -> Finding {
    match &facts.kernel {
        Some(release) => finding("kernel", FindingStatus::Ok, release.clone(), ""),
        None => unknown("kernel", FindingStatus::Missing, "a Linux with a mounted /proc is needed"),
    }
}

fn cores(facts: &MachineFacts) -> Finding {
    match facts.cores {
        Some(cores) => finding("cores", FindingStatus::Ok, cores.to_string(), ""),
        None => unknown("cores", FindingStatus::Advice, "one worker will be used"),
    }
}

fn memory(facts: &MachineFacts, workload: Workload) -> Finding {
    let need = MEMORY_OF_DAEMON_BYTES + u64::from(workload.instances.get()) * MEMORY_PER_INSTANCE_BYTES;
    let note = format!("{} instances take about {}", workload.instances, mebibytes(need));
    match facts.available_memory_bytes {
        Some(available) if available >= need => {
            finding("memory", FindingStatus::Ok, mebibytes(available), "")
        }
        Some(available) => finding("memory", FindingStatus::Missing, mebibytes(available), note),
        None => unknown("memory", FindingStatus::Advice, &note),
    }
}

fn descriptors(facts: &MachineFacts, workload: Workload) -> Finding {
    const NAME: &str = "descriptors";
    let need = DESCRIPTORS_OF_DAEMON + u64::from(workload.instances.get()) * DESCRIPTORS_PER_INSTANCE;
    let limits = facts.descriptors;
    let show = |limit: Option<u64>| limit.map_or_else(|| "unlimited".to_owned(), |n| n.to_string());
    let found = format!("{} (may be raised to {})", show(limits.soft), show(limits.hard));
    let enough = |limit: Option<u64>| limit.is_none_or(|limit| limit >= need);
    if enough(limits.soft) {
        finding(NAME, FindingStatus::Ok, found, "")
    } else if enough(limits.hard) {
        finding(
            NAME,
            FindingStatus::Ok,
            found,
            format!("{need} are needed; a process may raise its own limit"),
        )
    } else {
        let note = format!("{need} are needed: raise the hard limit (`ulimit -Hn {need}` as root)");
        finding(NAME, FindingStatus::Missing, found, note)
    }
}

fn landlock(facts: &MachineFacts) -> Finding {
    match facts.landlock_abi {
        Some(abi) => finding("landlock", FindingStatus::Ok, format!("ABI {abi}"), ""),
        None => finding(
            "landlock",
            FindingStatus::Advice,
            "absent".to_owned(),
            "only the Lua sandbox keeps jobs from this user's files; Linux 5.13 and later have Landlock",
        ),
    }
}

fn cgroup(facts: &MachineFacts) -> Finding {
    const NAME: &str = "cgroup v2";
    let Some(group) = &facts.cgroup else {
        return finding(
            NAME,
            FindingStatus::Advice,
            "absent".to_owned(),
            "jobs get no limit on CPU as a group",
        );
    };
    let missing: Vec<&str> = WANTED_CONTROLLERS
        .into_iter()
        .filter(|wanted| !group.controllers.iter().any(|have| have == wanted))
        .collect();
    if !group.delegated {
        let note = "not delegated: start splayd as a service with `Delegate=yes`, or as root";
        finding(NAME, FindingStatus::Advice, group.path.clone(), note)
    } else if missing.is_empty() {
        finding(NAME, FindingStatus::Ok, format!("{}, delegated", group.path), "")
    } else {
        let note = format!("delegated without {}", missing.join(", "));
        finding(NAME, FindingStatus::Advice, group.path.clone(), note)
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

impl fmt::Display for CheckReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.findings.iter().map(|finding| finding.found.len()).max().unwrap_or(0);
        for Finding { name, status, found, note } in &self.findings {
            let status = match status {
                FindingStatus::Ok => "ok",
                FindingStatus::Advice => "advice",
                FindingStatus::Missing => "MISSING",
            };
            let line = format!("{name:<12} {status:<8} {found:<width$}  {note}");
            writeln!(f, "{}", line.trim_end())?;
        }
        for missing in &self.degraded {
            writeln!(f, "confinement  degraded {missing}")?;
        }
        let verdict = if self.fit { "can" } else { "cannot" };
        writeln!(f, "This machine {verdict} host {} instances.", self.workload.instances)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::facts::{Cgroup, Descriptors};

    fn good() -> MachineFacts {
        MachineFacts {
            kernel: Some("6.1.0".to_owned()),
            cores: Some(2),
            available_memory_bytes: Some(4 << 30),
            total_memory_bytes: Some(8 << 30),
            descriptors: Descriptors { soft: Some(1024), hard: Some(524_288) },
            landlock_abi: Some(2),
            cgroup: Some(Cgroup {
                path: "/jobs".to_owned(),
                controllers: WANTED_CONTROLLERS.map(str::to_owned).to_vec(),
                delegated: true,
            }),
        }
    }

    fn judge(facts: MachineFacts, instances: u32) -> CheckReport {
        let workload = Workload { instances: NonZeroU32::new(instances).unwrap() };
        CheckReport::new(facts, workload, Vec::new())
    }

    fn status(report: &CheckReport, name: &str) -> FindingStatus {
        report.findings.iter().find(|finding| finding.name == name).unwrap().status
    }

    #[test]
    fn a_good_machine_is_fit_without_advice() {
        let report = judge(good(), 100);
        assert!(report.fit);
        assert!(report.findings.iter().all(|finding| finding.status == FindingStatus::Ok), "{report}");
    }

    #[test]
    fn a_soft_limit_that_may_be_raised_is_enough() {
        let report = judge(good(), 1000);
        assert!(report.fit);
        let line = report.findings.iter().find(|finding| finding.name == "descriptors").unwrap();
        assert!(line.note.starts_with("16064 are needed"), "{}", line.note);
    }

    #[test]
    fn a_low_hard_limit_is_not() {
        let facts =
            MachineFacts { descriptors: Descriptors { soft: Some(1024), hard: Some(1663) }, ..good() };
        assert_eq!(status(&judge(facts.clone(), 100), "descriptors"), FindingStatus::Missing);
        assert!(!judge(facts, 100).fit);
        let just = MachineFacts { descriptors: Descriptors { soft: Some(1024), hard: Some(1664) }, ..good() };
        assert!(judge(just, 100).fit);
        let unlimited = MachineFacts { descriptors: Descriptors { soft: None, hard: None }, ..good() };
        assert!(judge(unlimited, 1).fit);
    }

    #[test]
    fn memory_follows_the_number_of_instances() {
        let facts = MachineFacts { available_memory_bytes: Some(256 << 20), ..good() };
        assert!(judge(facts.clone(), 100).fit);
        assert_eq!(status(&judge(facts, 5000), "memory"), FindingStatus::Missing);
    }

    #[test]
    fn missing_confinement_is_advice() {
        let report = judge(MachineFacts { landlock_abi: None, ..good() }, 1);
        assert!(report.fit && status(&report, "landlock") == FindingStatus::Advice);
        let mut facts = good();
        facts.cgroup.as_mut().unwrap().delegated = false;
        let report = judge(facts, 1);
        assert!(report.fit);
        assert_eq!(status(&report, "cgroup v2"), FindingStatus::Advice);
        assert_eq!(
            status(&judge(MachineFacts { cgroup: None, ..good() }, 1), "cgroup v2"),
            FindingStatus::Advice
        );
    }
}
