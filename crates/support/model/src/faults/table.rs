//! Describes each fault once.
//!
//! The parser, the engines and the hunt all need to know what a fault acts on and where it works. If each asked with its own
//! `match`, a wildcard arm would silently give a new fault the wrong answer. So they read one [`Row`], and the `match` that
//! makes the rows has no wildcard.

use std::time::Duration;

use super::{CrashMode, Direction, Fault, FaultKind, LinkSet, TOLERATED_DELAY};

/// The nodes that a fault names.
#[derive(Debug)]
pub enum Targets<'a, S> {
    Nodes(&'a S),
    Between(&'a LinkSet<S>),
    /// The sides of a partition.
    Sides(&'a [S]),
}

/// The part of a run that a fault acts on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// It decides about each packet, so it can be limited to one kind of message.
    Packets,
    /// It cuts or limits whole paths.
    Paths,
    /// It changes what connections, sockets or name lookups do.
    Sockets,
    /// It sets the rate of an access link. These rates are [scheduled](super::AccessSchedules) before the run.
    AccessLink,
    /// It changes a node's clock, processor or disk.
    Machine,
    Pause,
    Down(CrashMode),
    /// It adds a node to the live nodes, or removes one, as churn does.
    Membership,
    /// It runs Lua code in a node.
    Code,
    /// It gives a node a second instance.
    Identity,
}

/// Everything about a fault except its syntax and its implementation.
#[derive(Debug)]
pub struct Row<'a, S> {
    /// Its name in scripts.
    pub name: &'static str,
    pub targets: Targets<'a, S>,
    pub effect: Effect,
    /// The narrowest kind that includes it; `None`: hunts never generate it.
    pub hunt_kind: Option<FaultKind>,
    /// Why it doesn't work on real sockets; `None`: it does.
    pub only_simulated: Option<&'static str>,
    /// It acts on a node's files, which are its own only in the sandbox.
    pub needs_sandbox: bool,
    /// It happens at an instant instead of lasting.
    pub is_momentary: bool,
    /// It can begin between two steps of a node.
    pub interrupts: bool,
    /// A program may miss a deadline under it. The other faults change only the order and the number of packets.
    pub excuses_deadlines: bool,
    /// A convergence check gets its time anew after it. Nodes may differ for a moment whenever a packet is late or a node is
    /// new, however soon they agree again.
    pub restarts_convergence: bool,
    /// The time for which it can hold a packet back, even beyond its own end.
    pub longest_delay: Duration,
}

impl<'a, S> Row<'a, S> {
    fn new(name: &'static str, effect: Effect, targets: Targets<'a, S>, kind: Option<FaultKind>) -> Self {
        Row {
            name,
            targets,
            effect,
            hunt_kind: kind,
            only_simulated: None,
            needs_sandbox: false,
            is_momentary: false,
            interrupts: false,
            excuses_deadlines: true,
            restarts_convergence: true,
            longest_delay: Duration::ZERO,
        }
    }

    fn only_simulated(self, reason: &'static str) -> Self {
        Row { only_simulated: Some(reason), ..self }
    }

    fn on_files(self) -> Self {
        Row { needs_sandbox: true, ..self }
    }

    fn momentary(self) -> Self {
        Row { is_momentary: true, ..self }
    }

    fn interrupting(self) -> Self {
        Row { interrupts: true, ..self }
    }

    fn without_excuse(self) -> Self {
        Row { excuses_deadlines: false, ..self }
    }

    fn harmless(self) -> Self {
        Row { restarts_convergence: false, ..self.without_excuse() }
    }

    fn delaying(self, time: Duration) -> Self {
        Row { longest_delay: time, excuses_deadlines: time > TOLERATED_DELAY, ..self }
    }

    fn stopping(self, mode: CrashMode, keeps_files: bool) -> Self {
        const SILENCE: &str = "only `splay sim` can do this silently; in a real run, the operating system closes the connections";
        let only_simulated = (mode == CrashMode::Silently).then_some(SILENCE);
        Row { only_simulated, needs_sandbox: !keeps_files, interrupts: mode != CrashMode::Gracefully, ..self }
    }
}

impl<S> Fault<S> {
    pub fn row(&self) -> Row<'_, S> {
        use Effect::{AccessLink, Code, Down, Identity, Machine, Membership, Packets, Paths, Sockets};
        use FaultKind as Kind;
        use Targets::{Between, Nodes, Sides};
        let row = Row::new;
        match self {
            Fault::Partition(sides) => {
                row("partition", Paths, Sides(sides), Some(Kind::Partition)).interrupting()
            }
            Fault::Drop(links) => row("drop", Packets, Between(links), Some(Kind::Drop)).interrupting(),
            Fault::Loss(links, _) | Fault::BurstyLoss(links, _) => {
                row("loss", Packets, Between(links), Some(Kind::Loss))
            }
            Fault::Delay(links, _, most) => {
                row("delay", Packets, Between(links), Some(Kind::Delay)).delaying(*most).interrupting()
            }
            Fault::Jitter(links, _) => row("jitter", Packets, Between(links), None).without_excuse(),
            Fault::Duplicate(links, _) => {
                row("duplicate", Packets, Between(links), Some(Kind::Duplicate)).harmless()
            }
            Fault::Reorder(links, _, by) => {
                row("reorder", Packets, Between(links), Some(Kind::Reorder)).delaying(*by)
            }
            Fault::Corrupt(links, _) => row("corrupt", Packets, Between(links), Some(Kind::Corrupt)),
            Fault::OfKind(fault, _) => Row { interrupts: false, ..fault.row() },
            Fault::Bandwidth(links, _) => row("bandwidth", Paths, Between(links), None)
                .only_simulated("only `splay sim` can change it; in a real run, use `uplink` and `downlink`"),
            Fault::Access(nodes, Direction::Up, _) => row("uplink", AccessLink, Nodes(nodes), None),
            Fault::Access(nodes, Direction::Down, _) => row("downlink", AccessLink, Nodes(nodes), None),
            Fault::Refuse(links) => row("refuse connections", Sockets, Between(links), None),
            Fault::FullBacklog(nodes) => row("full backlog", Sockets, Nodes(nodes), None).only_simulated(
                "only `splay sim` can do this; in a real run, the operating system accepts connections",
            ),
            Fault::Reset(links) => {
                row("reset connections", Sockets, Between(links), Some(Kind::Reset)).momentary()
            }
            Fault::SlowNames(nodes, _) => row("slow names", Sockets, Nodes(nodes), None).only_simulated(
                "only `splay sim` can do this; in a real run, the operating system resolves names",
            ),
            Fault::NoNames(nodes) => row("no names", Sockets, Nodes(nodes), None),
            Fault::NoSockets(nodes) => row("no sockets", Sockets, Nodes(nodes), None),
            Fault::Pause(nodes) => {
                row("pause", Effect::Pause, Nodes(nodes), Some(Kind::Pause)).interrupting()
            }
            Fault::Crash { nodes, mode, keeps_files } => {
                row("crash", Down(*mode), Nodes(nodes), Some(Kind::Crash)).stopping(*mode, *keeps_files)
            }
            Fault::Restart { nodes, mode, keeps_files } => {
                let kind = if *keeps_files { Kind::Restart } else { Kind::Wipe };
                row("restart", Down(*mode), Nodes(nodes), Some(kind))
                    .stopping(*mode, *keeps_files)
                    .momentary()
            }
            Fault::Join(nodes) => {
                row("join", Membership, Nodes(nodes), Some(Kind::Join)).momentary().without_excuse()
            }
            Fault::Leave(nodes, mode) => {
                let kind = if *mode == CrashMode::Gracefully { Kind::GracefulLeave } else { Kind::Leave };
                row("leave", Membership, Nodes(nodes), Some(kind)).momentary()
            }
            Fault::Slow(nodes, _) => row("slow", Machine, Nodes(nodes), None),
            Fault::Clock(nodes, _) | Fault::Drift(nodes, _) => {
                row("clock", Machine, Nodes(nodes), Some(Kind::Clock))
            }
            Fault::FullDisk(nodes) => row("full disk", Machine, Nodes(nodes), Some(Kind::Disk)).on_files(),
            Fault::ReadErrors(nodes, _) => {
                row("read errors", Machine, Nodes(nodes), Some(Kind::Disk)).on_files()
            }
            Fault::WriteErrors(nodes, _) => {
                row("write errors", Machine, Nodes(nodes), Some(Kind::Disk)).on_files()
            }
            Fault::SlowDisk(nodes, _) => row("slow disk", Machine, Nodes(nodes), None)
                .on_files()
                .only_simulated("only `splay sim` can do this; a real run uses real disks"),
            Fault::Call(nodes, _) => row("call", Code, Nodes(nodes), None).momentary(),
            Fault::Twin(nodes, _) => row("twin", Identity, Nodes(nodes), None)
                .harmless()
                .only_simulated("only `splay sim` can give two instances one address"),
        }
    }

    pub fn name(&self) -> &'static str {
        self.row().name
    }

    pub fn effect(&self) -> Effect {
        self.row().effect
    }

    pub fn is_momentary(&self) -> bool {
        self.row().is_momentary
    }

    pub fn excuses_deadlines(&self) -> bool {
        self.row().excuses_deadlines
    }

    pub fn restarts_convergence(&self) -> bool {
        self.row().restarts_convergence
    }

    pub fn longest_delay(&self) -> Duration {
        self.row().longest_delay
    }

    /// Whether it is a join or a leave.
    pub fn is_churn(&self) -> bool {
        self.effect() == Effect::Membership
    }

    /// Whether it ends programs without a warning.
    pub fn kills(&self) -> bool {
        matches!(self.effect(), Effect::Down(CrashMode::Killed | CrashMode::Silently))
    }

    /// Whether it gives `job.on_stop` time to run.
    pub fn is_graceful(&self) -> bool {
        let Row { effect, hunt_kind, .. } = self.row();
        effect == Effect::Down(CrashMode::Gracefully) || hunt_kind == Some(FaultKind::GracefulLeave)
    }

    /// Whether it is in nodes, and not between them.
    pub fn is_of_nodes(&self) -> bool {
        matches!(self.row().targets, Targets::Nodes(_))
    }

    /// The sets of nodes that it names, in the order of the script.
    pub fn targets(&self) -> Vec<&S> {
        match self.row().targets {
            Targets::Nodes(nodes) => vec![nodes],
            Targets::Between(links) => vec![&links.from, &links.to],
            Targets::Sides(sides) => sides.iter().collect(),
        }
    }

    /// Returns why `splay run` can't execute it; `None`: it can. With `sandbox`, each instance has its own files.
    pub fn unsupported_in_real_run(&self, sandbox: bool) -> Option<&'static str> {
        const FILES: &str = "in a real run, instances only have separate files with --sandbox";
        let row = self.row();
        row.only_simulated.or((row.needs_sandbox && !sandbox).then_some(FILES))
    }
}
