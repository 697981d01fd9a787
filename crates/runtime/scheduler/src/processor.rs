//! The modelled processor of one instance: every cost waits here for one of its cores. Pure data.
//!
//! There are two kinds of work. A thread waits for a *spend*, which is a call of `cpu.spend`. Spends get free cores in the order
//! of their calls, so they form the queue of a textbook. A *charge* is a cost that can't suspend its thread, such as a signature
//! or a message: half of a handler would then be visible to other threads and to global checks. The thread runs on at once, and its
//! output is held until the core has caught up.
//!
//! The charges of one *turn*, from the resumption of a thread to its next wait, follow each other on one core. Turns on different
//! cores overlap, but each has seen the state that the earlier ones left. So output is released in the order of the charges, and a
//! spend begins only after the charges before it:
//!
//! ```text
//! core 1   |--- turn A ---|            A's output leaves at 3
//! core 2       |- B -|                 B's work ends at 2, and its output follows A's
//! time     0   1     2    3
//! ```
//!
//! A turn can also depend on an unfinished one, which has created or woken its thread. It still runs at once, so that the cores
//! don't change the order of threads, but its charges are scheduled after the other turn's.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use crate::threads::ThreadId;

/// Dependent turns put the instance's clock ahead, so only this many can wait for each core. It lets chains of a few threads
/// keep all cores busy.
const MAX_QUEUED_TURNS_PER_CORE: usize = 2;

/// Counts the spends of a processor.
pub type SpendNumber = u64;

/// What a charge pays for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cost {
    Signature,
    /// Resuming a thread, or sending or receiving a message.
    Overhead,
    /// It blocks the whole instance. Its time is no CPU time, and doesn't depend on the processor's speed.
    DiskAccess,
}

/// Work that has ended.
#[derive(Debug, PartialEq)]
pub enum Done<T> {
    /// With the time of its end.
    Spend(ThreadId, Duration),
    /// With the output that has waited for it.
    Charge(Vec<T>),
}

struct Charge {
    /// With its number. `None`: the core idles until another turn has ended.
    cost: Option<(Cost, u64)>,
    /// The time that it still needs, at the present speed.
    left: Duration,
    /// It's the first of a turn, and hasn't reached the front of its lane.
    is_queued_turn: bool,
}

impl Charge {
    fn is_for(&self, wanted: Cost) -> bool {
        self.cost.is_some_and(|(cost, _)| cost == wanted)
    }
}

/// The charges that occupy one core. It's never empty.
#[derive(Default)]
struct Lane {
    charges: VecDeque<Charge>,
    left: Duration,
}

impl Lane {
    fn push(&mut self, charge: Charge) {
        self.left += charge.left;
        self.charges.push_back(charge);
    }
}

struct Spend {
    number: SpendNumber,
    thread: ThreadId,
    left: Duration,
    /// The number of charges before it.
    after: u64,
    has_begun: bool,
}

struct Hold<T> {
    is_done: bool,
    output: Vec<T>,
}

/// `T` is a piece of output. Call [`Processor::advance`] before any change, so that the change applies from the present on.
pub struct Processor<T> {
    cores: usize,
    lanes: Vec<Lane>,
    /// The lane of the present turn, once that has a charge.
    turn: Option<usize>,
    /// The earliest time for the present turn's charges.
    turn_ready_at: Duration,
    queued_turns: usize,
    /// One for each charge whose output hasn't been released.
    holds: VecDeque<Hold<T>>,
    /// The number of charges before these.
    released: u64,
    /// Unfinished charges for [`Cost::DiskAccess`].
    accesses: usize,
    spends: VecDeque<Spend>,
    last_spend: SpendNumber,
    /// The time up to which the work is counted.
    counted_until: Duration,
    pub is_paused: bool,
}

impl<T> Processor<T> {
    pub fn new(cores: usize) -> Self {
        assert!(cores > 0, "a processor has a core");
        Processor {
            cores,
            lanes: Vec::new(),
            turn: None,
            turn_ready_at: Duration::ZERO,
            queued_turns: 0,
            holds: VecDeque::new(),
            released: 0,
            accesses: 0,
            spends: VecDeque::new(),
            last_spend: 0,
            counted_until: Duration::ZERO,
            is_paused: false,
        }
    }

    pub fn spend(&mut self, left: Duration, thread: ThreadId) -> SpendNumber {
        self.last_spend += 1;
        let after = self.released + self.holds.len() as u64;
        self.spends.push_back(Spend { number: self.last_spend, thread, left, after, has_begun: false });
        self.last_spend
    }

    /// Removes a spend, unless it has ended.
    pub fn cancel(&mut self, number: SpendNumber) {
        if let Ok(index) = self.spends.binary_search_by_key(&number, |spend| spend.number) {
            self.spends.remove(index);
        }
    }

    /// Lets the next charge take a core of its own, but not before `ready_at`.
    pub fn begin_turn(&mut self, ready_at: Duration) {
        (self.turn, self.turn_ready_at) = (None, ready_at);
    }

    /// The time at which the present turn's charges end, if another core could run a turn before that.
    pub fn turn_end(&self) -> Option<Duration> {
        let end = self.turn.map_or(self.turn_ready_at, |index| self.counted_until + self.lanes[index].left);
        (self.cores > 1 && end > self.counted_until).then_some(end)
    }

    /// Adds a charge to the present turn. Returns the time until it ends.
    pub fn charge(&mut self, cost: Cost, left: Duration) -> Duration {
        let index = self.turn.unwrap_or_else(|| self.choose_lane());
        let lane = &mut self.lanes[index];
        let is_queued_turn = self.turn.replace(index).is_none() && !lane.charges.is_empty();
        let number = self.released + self.holds.len() as u64;
        lane.push(Charge { cost: Some((cost, number)), left, is_queued_turn });
        self.holds.push_back(Hold { is_done: false, output: Vec::new() });
        self.queued_turns += usize::from(is_queued_turn);
        self.accesses += usize::from(cost == Cost::DiskAccess);
        lane.left
    }

    /// Finds the core on which the present turn can begin first, and that idles least until then.
    fn choose_lane(&mut self) -> usize {
        let wait = self.turn_ready_at.saturating_sub(self.counted_until);
        let free_core = (self.lanes.is_empty() || !self.blocks_threads()).then_some(Duration::ZERO);
        let choices = self.lanes.iter().map(|lane| lane.left).chain(free_core).enumerate();
        let best = choices.min_by_key(|&(_, left)| (left.max(wait), Reverse(left)));
        let (index, left) = best.expect("a processor has a core");
        if index == self.lanes.len() {
            self.lanes.push(Lane::default());
        }
        if left < wait {
            self.lanes[index].push(Charge { cost: None, left: wait - left, is_queued_turn: false });
        }
        index
    }

    /// Keeps output until all charges so far have ended.
    pub fn hold(&mut self, output: T) {
        self.holds.back_mut().expect("only a charge holds output").output.push(output);
    }

    pub fn holds_output(&self) -> bool {
        !self.holds.is_empty()
    }

    /// Whether charges leave no core for another turn. A turn goes before the spends that haven't begun.
    pub fn blocks_threads(&self) -> bool {
        let begun = self.spends.iter().take_while(|spend| spend.has_begun).count();
        self.accesses > 0
            || self.queued_turns >= MAX_QUEUED_TURNS_PER_CORE * self.cores
            || !self.lanes.is_empty() && self.lanes.len() + begun >= self.cores
    }

    /// Whether nothing else can begin before [`Processor::next_end`].
    pub fn is_full(&self) -> bool {
        self.blocks_threads() || self.lanes.len() + self.running_spends().count() == self.cores
    }

    pub fn waits_for_disk(&self) -> bool {
        self.accesses > 0
    }

    /// The time that the unfinished charges for a cost still need.
    pub fn left_of(&self, cost: Cost) -> Duration {
        let charges = self.lanes.iter().flat_map(|lane| &lane.charges);
        charges.filter(|charge| charge.is_for(cost)).map(|charge| charge.left).sum()
    }

    fn running_spends(&self) -> impl Iterator<Item = &Spend> {
        let first = self.spends.iter().take(self.cores - self.lanes.len());
        first.take_while(|spend| spend.after <= self.released)
    }

    /// For each busy core, the time that its work still needs, and whether that is CPU time.
    fn running(&self) -> impl Iterator<Item = (Duration, bool)> {
        let charges = self.lanes.iter().map(|lane| &lane.charges[0]);
        let charges =
            charges.map(|charge| (charge.left, charge.cost.is_some() && !charge.is_for(Cost::DiskAccess)));
        charges.chain(self.running_spends().map(|spend| (spend.left, true)))
    }

    /// The time at which the next piece of work ends, unless the processor is paused.
    pub fn next_end(&self) -> Option<Duration> {
        self.running().map(|(left, _)| self.counted_until + left).min()
    }

    /// The CPU time that the running work has taken since the last [`Processor::advance`].
    pub fn uncounted(&self, now: Duration) -> Duration {
        let passed = if self.is_paused { Duration::ZERO } else { now.saturating_sub(self.counted_until) };
        self.running().filter(|(_, is_cpu)| *is_cpu).map(|(left, _)| left.min(passed)).sum()
    }

    /// Works until `now`, or until something is done. Returns the CPU time of that work, and what is done.
    pub fn advance(&mut self, now: Duration) -> (Duration, Option<Done<T>>) {
        let mut cpu = Duration::ZERO;
        loop {
            if let Some(done) = self.take_done() {
                return (cpu, Some(done));
            }
            let Some(end) = self.next_end().filter(|_| !self.is_paused) else {
                self.counted_until = self.counted_until.max(now);
                return (cpu, None);
            };
            if now <= self.counted_until {
                return (cpu, None);
            }
            let until = end.min(now);
            cpu += self.uncounted(until);
            self.work(until - self.counted_until);
        }
    }

    /// Lets time pass, but not beyond the next end.
    fn work(&mut self, time: Duration) {
        let running = self.running_spends().count();
        for spend in self.spends.iter_mut().take(running) {
            spend.left -= time;
            spend.has_begun = true;
        }
        for lane in &mut self.lanes {
            lane.charges[0].left -= time;
            lane.left -= time;
        }
        self.counted_until += time;
        self.begin_turn(Duration::ZERO);
    }

    fn take_done(&mut self) -> Option<Done<T>> {
        for lane in &mut self.lanes {
            while let Some(charge) = lane.charges.pop_front_if(|charge| charge.left.is_zero()) {
                if let Some((cost, number)) = charge.cost {
                    self.holds[(number - self.released) as usize].is_done = true;
                    self.accesses -= usize::from(cost == Cost::DiskAccess);
                }
                if let Some(next) = lane.charges.front_mut() {
                    self.queued_turns -= usize::from(std::mem::take(&mut next.is_queued_turn));
                }
                self.turn = None;
            }
        }
        self.lanes.retain(|lane| !lane.charges.is_empty());
        if let Some(hold) = self.holds.pop_front_if(|hold| hold.is_done) {
            self.released += 1;
            return Some(Done::Charge(hold.output));
        }
        let index = self.running_spends().position(|spend| spend.left.is_zero())?;
        self.spends.remove(index).map(|spend| Done::Spend(spend.thread, self.counted_until))
    }

    /// Multiplies the CPU time that the unfinished work needs.
    pub fn stretch(&mut self, factor: f64) {
        for spend in &mut self.spends {
            spend.left = spend.left.mul_f64(factor);
        }
        for lane in &mut self.lanes {
            for charge in lane.charges.iter_mut().filter(|charge| !charge.is_for(Cost::DiskAccess)) {
                charge.left = charge.left.mul_f64(factor);
            }
            lane.left = lane.charges.iter().map(|charge| charge.left).sum();
        }
    }

    /// Gives up all work, and returns the output that was held.
    pub fn abandon(&mut self) -> Vec<T> {
        let holds = std::mem::replace(self, Processor::new(self.cores)).holds;
        holds.into_iter().flat_map(|hold| hold.output).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: Duration = Duration::from_millis(1);

    fn thread(index: u64) -> ThreadId {
        ThreadId::from_bits(0x1000_0000_0000_0000 + index).unwrap()
    }

    /// What is done at which millisecond, and the total CPU time.
    fn run(processor: &mut Processor<char>) -> (Vec<(u128, Done<char>)>, Duration) {
        let (mut all, mut total) = (Vec::new(), Duration::ZERO);
        while let Some(end) = processor.next_end() {
            loop {
                let (cpu, done) = processor.advance(end);
                total += cpu;
                let Some(done) = done else { break };
                all.push((end.as_millis(), done));
            }
        }
        (all, total)
    }

    #[test]
    fn turns_overlap_but_release_their_output_in_order() {
        let mut processor = Processor::new(2);
        for (output, work, end) in [('a', 3, 3), ('b', 1, 1), ('c', 4, 5)] {
            processor.begin_turn(Duration::ZERO);
            assert_eq!(processor.charge(Cost::Signature, work * MS), end * MS);
            processor.hold(output);
        }
        processor.spend(MS, thread(1));
        let charge = |end, output| (end, Done::Charge(vec![output]));
        let spend = (6, Done::Spend(thread(1), 6 * MS));
        assert_eq!(
            run(&mut processor),
            (vec![charge(3, 'a'), charge(3, 'b'), charge(5, 'c'), spend], 9 * MS)
        );
    }

    #[test]
    fn dependent_turns_follow_their_cause_and_overlap_each_other() {
        let mut processor = Processor::new(4);
        processor.charge(Cost::Overhead, 2 * MS);
        let end = processor.turn_end().unwrap();
        for _ in 0..3 {
            processor.begin_turn(end);
            assert_eq!(processor.charge(Cost::Overhead, MS), 3 * MS);
        }
        assert!(!processor.is_full(), "the first of them has taken the core of its cause");
        assert_eq!(run(&mut processor).1, 5 * MS);
        assert_eq!(processor.queued_turns, 0);
    }

    #[test]
    fn a_disk_access_blocks_all_cores_and_is_no_cpu_time() {
        let mut processor = Processor::new(4);
        processor.charge(Cost::DiskAccess, 2 * MS);
        processor.charge(Cost::Overhead, MS);
        assert!(processor.blocks_threads() && processor.is_full());
        processor.stretch(10.0);
        let (done, cpu) = run(&mut processor);
        assert_eq!((done[0].0, done[1].0, cpu), (2, 12, 10 * MS));
    }
}
