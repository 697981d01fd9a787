//! Rules of churn: how the population changes, and when.

use std::fmt;
use std::time::Duration;

use super::names::quoted;
use super::{NodeAmount, RuleTime, SourceSpan, seconds_text};
use crate::distribution::Lengths;

/// A line of a script that changes the population.
#[derive(Debug, Clone, PartialEq)]
pub struct ChurnRule {
    /// The instant or the period of the change.
    pub when: RuleTime,
    /// The change.
    pub action: ChurnAction,
    /// Replacement of nodes during the same period.
    pub churn: Option<ChurnRate>,
    /// `of clients`: the group or site of the job whose members join and leave.
    pub group: Option<String>,
    /// The action's place in the script, for messages.
    pub span: SourceSpan,
}

/// A change of the population.
#[derive(Debug, Clone, PartialEq)]
pub enum ChurnAction {
    /// `set max population`: bound of the live nodes at any time.
    MaxPopulation(NodeAmount),
    /// `set replacement ratio`: percentage of joining nodes that are new; the others were live before.
    ReplacementRatio(f64),
    /// `join`: nodes start.
    Join(NodeAmount),
    /// `leave`: random nodes stop.
    Leave(NodeAmount, LeaveMode),
    /// `const`: the population keeps its size.
    Const,
    /// `stop`: all nodes stop.
    Stop(LeaveMode),
    /// `sessions`: nodes stay for random lengths of time.
    Sessions(Box<SessionModel>),
}

/// `sessions weibull(shape 0.5, median 1h) downtimes exponential(mean 2h)`.
#[derive(Debug, Clone, PartialEq)]
pub struct SessionModel {
    pub sessions: Lengths,
    /// `None`: a new node immediately replaces each one that leaves.
    pub downtimes: Option<Lengths>,
    pub leave: LeaveMode,
}

impl SessionModel {
    /// The share of the nodes that are up in the steady state.
    pub fn availability(&self) -> f64 {
        self.sessions.mean() / (self.sessions.mean() + self.downtimes.as_ref().map_or(0.0, Lengths::mean))
    }
}

/// `churn 50% per 10m`: as many nodes leave as join.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ChurnRate {
    /// Nodes that are replaced.
    pub amount: NodeAmount,
    /// The time in which the amount is replaced; `None`: the rule's period.
    pub per: Option<Duration>,
    /// How nodes leave.
    pub leave: LeaveMode,
}

/// How a node leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum LeaveMode {
    /// Without notice, as if its machine lost power.
    #[default]
    Crash,
    /// After `job.on_stop`.
    Graceful,
    /// Without notice, but it still has its memory when it returns.
    Offline,
}

impl LeaveMode {
    fn suffix(self) -> &'static str {
        match self {
            LeaveMode::Crash => "",
            LeaveMode::Graceful => " gracefully",
            LeaveMode::Offline => " offline",
        }
    }
}

impl ChurnRule {
    /// A rule for the start of the run that no line of the script has.
    pub fn at_start(action: ChurnAction) -> ChurnRule {
        ChurnRule {
            when: RuleTime::At(Duration::ZERO),
            action,
            churn: None,
            group: None,
            span: SourceSpan::default(),
        }
    }

    /// The other rules set a parameter, or stop the nodes as the end of the run does too.
    pub fn changes_nodes(&self) -> bool {
        self.churn.is_some()
            || matches!(self.action, ChurnAction::Join(_) | ChurnAction::Leave(..) | ChurnAction::Sessions(_))
    }

    pub fn takes_nodes_offline(&self) -> bool {
        let leave = match &self.action {
            ChurnAction::Leave(_, leave) => Some(*leave),
            ChurnAction::Sessions(model) => Some(model.leave),
            _ => None,
        };
        [leave, self.churn.map(|rate| rate.leave)].contains(&Some(LeaveMode::Offline))
    }
}

impl fmt::Display for ChurnRule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let of = self.group.as_ref().map_or(String::new(), |group| format!(" of {}", quoted(group)));
        write!(f, "{} ", self.when)?;
        match self.action {
            ChurnAction::MaxPopulation(amount) => write!(f, "set max population to {amount}"),
            ChurnAction::ReplacementRatio(percent) => write!(f, "set replacement ratio to {percent}%"),
            ChurnAction::Join(amount) => write!(f, "join {amount}{of}"),
            ChurnAction::Leave(amount, leave) => write!(f, "leave {amount}{of}{}", leave.suffix()),
            ChurnAction::Const => f.write_str("const"),
            ChurnAction::Stop(leave) => write!(f, "stop{}", leave.suffix()),
            ChurnAction::Sessions(ref model) => {
                write!(f, "sessions{of} {}", model.sessions)?;
                model.downtimes.iter().try_for_each(|lengths| write!(f, " downtimes {lengths}"))?;
                f.write_str(model.leave.suffix())
            }
        }?;
        let Some(ChurnRate { amount, per, leave }) = self.churn else { return Ok(()) };
        write!(f, " churn {amount}{of}")?;
        per.iter().try_for_each(|per| write!(f, " per {}s", seconds_text(*per)))?;
        f.write_str(leave.suffix())
    }
}
