//! Expands the churn rules of a script into a trace.
//!
//! * A percentage refers to the live nodes at the beginning of its rule.
//! * Nodes that join or leave in a period do so evenly spread over it.
//! * Churn of a period is split into up to 20 parts of at least 10 s and 2 %, so that it follows the population. In
//!   each part its share of the mean population leaves, and as many nodes join, at random instants. Overlapping churn
//!   adds up.
//! * At one instant options come first, then joins and leaves, then churn, then a stop.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use super::population::{NoJoin, NoLeave, Population, PopulationRules, SessionPeriod};
use super::rule_order::{OrderedRules, order_rules, priority};
use super::{ChurnTrace, MAX_EVENTS, NodeSession, forecast};
use crate::script::{
    ChurnAction, ChurnRate, ChurnRule, LeaveMode, NodeAmount, RuleTime, Script, SessionModel, SourceError,
    SourceSpan, seconds_text,
};
use crate::seed::{Purpose, Seed, SplitMix64};

/// Bound of the population, where the script sets none.
const DEFAULT_MAX_POPULATION: u64 = 10_000_000;

/// Churn of a period is split into parts, so that it follows the population. Bounds: number of parts, seconds
/// of a part, percentage that a part replaces.
const MAX_PARTS: f64 = 20.0;
const MIN_PART_SECONDS: f64 = 10.0;
const MIN_PART_PERCENT: f64 = 2.0;

/// Seed where neither the options nor the script set one.
pub(super) const DEFAULT_SEED: u64 = 1;

/// Options of [`expand()`].
#[derive(Debug, Clone, Default)]
pub struct ExpandOptions {
    /// Seed of the random choices; `None`: the script's seed, or 1.
    pub seed: Option<u64>,
    /// Where churn of two rules overlaps, only the rule that began last counts.
    pub latest_wins: bool,
    /// Correct contradictory rules with a warning, instead of an error.
    pub repair: bool,
    /// Skip leaves of an empty population with a warning, instead of an error.
    pub ignore_empty: bool,
    /// Shortest time between two sessions of a node.
    pub min_offline: Duration,
    /// Let new nodes join where no node has been offline for `min_offline`; otherwise that is an error.
    pub allow_creation: bool,
    /// Shortest session of a node.
    pub min_online: Duration,
    /// Replaces the seed's random numbers, to repeat the churn of a stored job.
    pub numbers: Option<SplitMix64>,
    /// The share of joiners that have left earlier, unless the script sets a ratio. Only a stored job has any.
    pub returning_share: f64,
    /// Refuse a script that evidently needs more nodes than this. The trace of one that passes may still have a few more.
    pub max_nodes: Option<u32>,
}

/// The result of [`expand()`].
#[derive(Debug, Clone, PartialEq)]
pub struct ExpandedScript {
    /// Starts and stops of each node, in the order of first starts.
    pub trace: ChurnTrace,
    /// Seed of the random choices.
    pub seed: u64,
    /// Corrections, and steps that were skipped.
    pub warnings: Vec<SourceError>,
    /// The first rule whose amount rounds to no nodes. Commands refuse it in a new run, but a stored run may have one.
    pub empty_rule: Option<SourceError>,
}

/// The result of [`expand_population`].
pub(super) struct ExpandedPopulation {
    /// Each node's sessions.
    pub lines: Vec<Vec<NodeSession>>,
    pub warnings: Vec<SourceError>,
    pub empty_rule: Option<SourceError>,
}

/// Executes the churn rules of a script on a population, and returns the trace.
pub fn expand(script: &Script, options: &ExpandOptions) -> Result<ExpandedScript, SourceError> {
    let seed = options.seed.or(script.seed).unwrap_or(DEFAULT_SEED);
    let ExpandedPopulation { lines, warnings, empty_rule } = expand_population(script, options, seed, false)?;
    Ok(ExpandedScript { trace: trace_of(lines, script)?, seed, warnings, empty_rule })
}

pub(super) fn trace_of(lines: Vec<Vec<NodeSession>>, script: &Script) -> Result<ChurnTrace, SourceError> {
    const PROBLEM: &str =
        "no node ever starts; add a `join` rule, or give -n and pass the script with --churn";
    ChurnTrace::new(lines).ok_or_else(|| match script.churn.iter().max_by_key(|rule| rule.when.start()) {
        Some(last) => last.span.error(PROBLEM),
        None => SourceError::at(1, "", 0, 0, PROBLEM),
    })
}

/// With `is_group`, the script's maximum population is the size of a group,
/// whose members are the only nodes.
pub(super) fn expand_population(
    script: &Script,
    options: &ExpandOptions,
    seed: u64,
    is_group: bool,
) -> Result<ExpandedPopulation, SourceError> {
    if let Some((rule, name)) = script.churn.iter().find_map(|rule| Some((rule, rule.group.as_ref()?))) {
        return Err(rule.span.error(format!("the job has no group `{name}`: see --groups")));
    }
    let OrderedRules { rules, warnings } = order_rules(script, options)?;
    // Nodes only keep their memory in order to return with it.
    let has_offline = rules.iter().any(ChurnRule::takes_nodes_offline);
    let bounds = PopulationRules {
        max_population: DEFAULT_MAX_POPULATION,
        replacement_ratio: if has_offline { 0.0 } else { 1.0 - options.returning_share },
        min_offline: options.min_offline,
        allow_creation: options.allow_creation,
        min_online: options.min_online,
        is_group,
    };
    forecast::check_size(&rules, &bounds, options.max_nodes)?;
    let numbers = options.numbers.clone().unwrap_or_else(|| Seed::new(seed).stream(Purpose::Churn));
    let population = Population::new(bounds, numbers);
    let mut run = Expander {
        options,
        population,
        tasks: BinaryHeap::new(),
        sequence: 0,
        churns: Vec::new(),
        events: 0,
        has_replacement_ratio: false,
        warnings,
        warned_of: Vec::new(),
        empty_rule: None,
    };
    for rule in &rules {
        run.plan(rule);
    }
    while let Some(Reverse(entry)) = run.tasks.pop() {
        run.run_task(entry)?;
    }
    let has_sessions = rules.iter().any(|rule| matches!(rule.action, ChurnAction::Sessions(_)));
    if let Some(churn) = run.churns.iter().find(|churn| churn.rest > 0.0 && !churn.has_replaced) {
        let problem =
            "this churn replaces less than one node in its whole period; raise it, or use more nodes";
        run.empty_rule.get_or_insert(churn.span.error(problem));
    }
    let lines = run.population.into_lines(is_group && has_sessions);
    Ok(ExpandedPopulation { lines, warnings: run.warnings, empty_rule: run.empty_rule })
}

/// A step at a time.
#[derive(Debug)]
enum Task<'a> {
    Rule(&'a ChurnRule),
    /// One node joins; the index is that of its churn, if the rule has churn.
    Join(&'a SourceSpan, Option<usize>),
    Leave(&'a SourceSpan, LeaveMode, Option<usize>),
    /// A part of a churn period begins.
    Part {
        churn: usize,
        from: Duration,
        to: Duration,
        amount: NodeAmount,
    },
}

#[derive(Debug)]
struct PlannedTask<'a> {
    at: Duration,
    priority: u8,
    sequence: u64,
    task: Task<'a>,
}

impl PlannedTask<'_> {
    fn key(&self) -> (Duration, u8, u64) {
        (self.at, self.priority, self.sequence)
    }
}

impl PartialEq for PlannedTask<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for PlannedTask<'_> {}

impl PartialOrd for PlannedTask<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for PlannedTask<'_> {
    fn cmp(&self, other: &Self) -> std::cmp::Ordering {
        self.key().cmp(&other.key())
    }
}

/// The state of a rule with churn.
#[derive(Debug)]
struct ChurnState<'a> {
    span: &'a SourceSpan,
    leave: LeaveMode,
    /// Fraction of a node that the next part replaces.
    rest: f64,
    has_replaced: bool,
    joins_left: u64,
    leaves_left: u64,
    /// Joins that became leaves because the population was full, less leaves that became joins because it was
    /// empty. As many later steps are exchanged back.
    exchanged: i64,
}

struct Expander<'a> {
    options: &'a ExpandOptions,
    population: Population,
    tasks: BinaryHeap<Reverse<PlannedTask<'a>>>,
    sequence: u64,
    churns: Vec<ChurnState<'a>>,
    events: u64,
    /// The script has set the ratio. Until then, the nodes of a `sessions` rule return after their downtimes.
    has_replacement_ratio: bool,
    warnings: Vec<SourceError>,
    /// Line and warning, so that a rule warns once.
    warned_of: Vec<(u32, &'static str)>,
    empty_rule: Option<SourceError>,
}

impl<'a> Expander<'a> {
    fn push(&mut self, at: Duration, priority: u8, task: Task<'a>) {
        self.tasks.push(Reverse(PlannedTask { at, priority, sequence: self.sequence, task }));
        self.sequence += 1;
    }

    fn warn(&mut self, span: &SourceSpan, what: &'static str) {
        if !self.warned_of.contains(&(span.line, what)) {
            self.warned_of.push((span.line, what));
            self.warnings.push(span.error(what));
        }
    }

    fn plan(&mut self, rule: &'a ChurnRule) {
        match (&rule.churn, rule.when) {
            (Some(churn), RuleTime::During(from, to)) => self.plan_churn(&rule.span, churn, from, to),
            _ => self.push(rule.when.start(), priority(&rule.action), Task::Rule(rule)),
        }
    }

    fn plan_churn(&mut self, span: &'a SourceSpan, churn: &ChurnRate, from: Duration, to: Duration) {
        let length = (to - from).as_secs_f64();
        let times = churn.per.map_or(1.0, |per| length / per.as_secs_f64());
        let mut parts = (length / MIN_PART_SECONDS).floor().min(MAX_PARTS);
        if let NodeAmount::Percent(percent) = churn.amount {
            parts = parts.min((percent * times / MIN_PART_PERCENT).floor());
        }
        let parts = parts.max(1.0);
        let share = times / parts;
        let amount = match churn.amount {
            NodeAmount::Nodes(nodes) => NodeAmount::Nodes(nodes * share),
            NodeAmount::Percent(percent) => NodeAmount::Percent(percent * share),
        };
        let index = self.churns.len();
        let leave = churn.leave;
        self.churns.push(ChurnState {
            span,
            leave,
            rest: 0.0,
            has_replaced: false,
            joins_left: 0,
            leaves_left: 0,
            exchanged: 0,
        });
        let edge = |part: u32| {
            let seconds = from.as_secs_f64() + length * f64::from(part) / parts;
            Duration::from_millis((seconds * 1e3).round() as u64).clamp(from, to)
        };
        for part in 0..parts as u32 {
            let (from, to) = (edge(part), edge(part + 1));
            self.push(from, 2, Task::Part { churn: index, from, to, amount });
        }
    }

    fn run_task(&mut self, entry: PlannedTask<'a>) -> Result<(), SourceError> {
        let now = entry.at;
        match entry.task {
            Task::Rule(rule) => self.begin(rule, now),
            Task::Join(span, None) => self.join(span, now),
            Task::Leave(span, leave, None) => self.leave(span, now, leave),
            Task::Join(_, Some(churn)) => self.replace_one(churn, true, now),
            Task::Leave(_, _, Some(churn)) => self.replace_one(churn, false, now),
            Task::Part { churn, from, to, amount } => self.begin_part(churn, from, to, amount),
        }
    }

    fn begin(&mut self, rule: &'a ChurnRule, now: Duration) -> Result<(), SourceError> {
        let span = &rule.span;
        let live = self.population.live();
        match rule.action {
            ChurnAction::MaxPopulation(amount) => {
                let most = self.nodes(span, amount)?;
                if most < live {
                    return Err(
                        span.error(format!("{live} nodes are live at {}s already", seconds_text(now)))
                    );
                }
                self.population.rules().max_population = most;
            }
            ChurnAction::ReplacementRatio(percent) => {
                self.population.rules().replacement_ratio = percent / 100.0;
                self.has_replacement_ratio = true;
            }
            ChurnAction::Join(amount) => {
                let count = self.nodes(span, amount)?;
                self.spread(rule, count, || Task::Join(span, None))?;
            }
            ChurnAction::Leave(amount, leave) => {
                let count = self.nodes(span, amount)?;
                self.spread(rule, count, || Task::Leave(span, leave, None))?;
            }
            ChurnAction::Const => {}
            ChurnAction::Stop(leave) => self.population.stop(now, leave),
            ChurnAction::Sessions(ref model) => self.play_sessions(rule, model)?,
        }
        Ok(())
    }

    fn play_sessions(&mut self, rule: &ChurnRule, model: &SessionModel) -> Result<(), SourceError> {
        if !(self.options.min_online.is_zero() && self.options.min_offline.is_zero()) {
            return Err(rule.span.error("--min-online and --min-offline would distort these distributions"));
        }
        let rules = self.population.rules();
        let period = SessionPeriod {
            model,
            from: rule.when.start(),
            to: rule.when.last(),
            new_share: if self.has_replacement_ratio && !rules.is_group {
                rules.replacement_ratio
            } else {
                0.0
            },
            max_events: MAX_EVENTS - self.events,
        };
        let events = self.population.play_sessions(&period).map_err(|problem| rule.span.error(problem))?;
        self.count_events(&rule.span, events)
    }

    /// Converts an amount into a number of nodes.
    fn nodes(&mut self, span: &SourceSpan, amount: NodeAmount) -> Result<u64, SourceError> {
        match amount {
            NodeAmount::Nodes(nodes) if nodes.fract() != 0.0 => {
                Err(span.error(format!("{nodes} is not a whole number of nodes")))
            }
            NodeAmount::Nodes(nodes) => Ok(nodes as u64),
            NodeAmount::Percent(percent) => {
                let live = self.population.live();
                let nodes = (percent / 100.0 * live as f64).round() as u64;
                if nodes == 0 && percent > 0.0 {
                    let problem = format!(
                        "{percent}% of the {live} live nodes rounds to none; give a number of nodes instead"
                    );
                    self.empty_rule.get_or_insert(span.error(problem));
                }
                Ok(nodes)
            }
        }
    }

    fn count_events(&mut self, span: &SourceSpan, more: u64) -> Result<(), SourceError> {
        self.events = self.events.saturating_add(more);
        if self.events > MAX_EVENTS {
            return Err(forecast::too_many_events(span));
        }
        Ok(())
    }

    /// Plans `count` tasks at the rule's instant, or evenly spread over its period.
    fn spread(
        &mut self,
        rule: &'a ChurnRule,
        count: u64,
        task: impl Fn() -> Task<'a>,
    ) -> Result<(), SourceError> {
        self.count_events(&rule.span, count)?;
        for index in 0..count {
            let at = match rule.when {
                RuleTime::At(at) => at,
                RuleTime::During(from, to) => {
                    // Each task is in the middle of its share of the period, so that a rule that begins at
                    // the end finds all done.
                    let share = (to - from).as_secs_f64() * (index as f64 + 0.5) / count as f64;
                    from + Duration::from_micros((share * 1e3).floor() as u64 * 1000)
                }
            };
            self.push(at, 1, task());
        }
        Ok(())
    }

    fn join(&mut self, span: &SourceSpan, now: Duration) -> Result<(), SourceError> {
        let at = seconds_text(now);
        self.population.join(now).map_err(|why| match why {
            NoJoin::Full => {
                let most = self.population.rules().max_population;
                span.error(format!("no node can join at {at}s: there are {most} nodes, the maximum"))
            }
            NoJoin::TooEarly => span.error(format!(
                "no node can join at {at}s: none has been offline for {}s, and new nodes are not allowed",
                seconds_text(self.options.min_offline)
            )),
        })
    }

    fn leave(&mut self, span: &SourceSpan, now: Duration, leave: LeaveMode) -> Result<(), SourceError> {
        let Err(why) = self.population.leave(now, leave) else { return Ok(()) };
        if self.options.ignore_empty {
            self.warn(span, "some leaves are skipped: no live node can leave");
            return Ok(());
        }
        let at = seconds_text(now);
        Err(span.error(match why {
            NoLeave::Empty => format!("no node can leave at {at}s: none is live"),
            NoLeave::TooEarly => {
                let least = seconds_text(self.options.min_online);
                format!("no node can leave at {at}s: none has been live for {least}s")
            }
        }))
    }

    fn begin_part(
        &mut self,
        churn: usize,
        from: Duration,
        to: Duration,
        amount: NodeAmount,
    ) -> Result<(), SourceError> {
        let amount = match amount {
            NodeAmount::Nodes(nodes) => nodes,
            NodeAmount::Percent(percent) => percent / 100.0 * self.mean_population(from, to),
        };
        let turnover = &mut self.churns[churn];
        let span = turnover.span;
        // The sum of the parts is slightly below the amount, from rounding.
        let count = (amount + turnover.rest + 1e-6).floor();
        turnover.rest += amount - count;
        let count = count as u64;
        turnover.has_replaced |= count > 0;
        turnover.joins_left += count;
        turnover.leaves_left += count;
        let leave = turnover.leave;
        self.count_events(span, 2 * count)?;
        for _ in 0..count {
            let (out, back) = (self.population.instant(from, to), self.population.instant(from, to));
            self.push(out, 2, Task::Leave(span, leave, Some(churn)));
            self.push(back, 2, Task::Join(span, Some(churn)));
        }
        Ok(())
    }

    /// Returns the mean population of a coming period, as far as the plan shows it.
    fn mean_population(&self, from: Duration, to: Duration) -> f64 {
        let length = (to - from).as_secs_f64().max(1e-6);
        let change: f64 = self
            .tasks
            .iter()
            .filter(|Reverse(entry)| entry.at < to)
            .map(|Reverse(entry)| {
                let weight = (to - entry.at).as_secs_f64() / length;
                match entry.task {
                    Task::Join(_, None) => weight,
                    Task::Leave(_, _, None) => -weight,
                    _ => 0.0,
                }
            })
            .sum();
        (self.population.live() as f64 + change).max(0.0)
    }

    /// Lets one node of churn join or leave. If it cannot, the opposite happens, and a later step is
    /// exchanged back.
    fn replace_one(&mut self, churn: usize, mut joins: bool, now: Duration) -> Result<(), SourceError> {
        let turnover = &mut self.churns[churn];
        let (span, leave) = (turnover.span, turnover.leave);
        *if joins { &mut turnover.joins_left } else { &mut turnover.leaves_left } -= 1;
        if turnover.exchanged > 0 && !joins {
            turnover.exchanged -= 1;
            joins = true;
        } else if turnover.exchanged < 0 && joins {
            turnover.exchanged += 1;
            joins = false;
        }
        if joins && self.population.join(now).is_err() {
            let turnover = &mut self.churns[churn];
            // Only leaves that are not exchanged yet can become joins.
            if turnover.leaves_left as i64 > turnover.exchanged.max(0)
                && self.population.leave(now, leave).is_ok()
            {
                turnover.exchanged += 1;
            } else {
                self.warn(span, "some churn is skipped: no node can join");
            }
        } else if !joins && self.population.leave(now, leave).is_err() {
            let turnover = &mut self.churns[churn];
            if turnover.joins_left as i64 > (-turnover.exchanged).max(0) && self.population.join(now).is_ok()
            {
                turnover.exchanged -= 1;
            } else {
                self.warn(span, "some churn is skipped: no node can leave");
            }
        }
        Ok(())
    }
}
