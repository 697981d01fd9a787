//! Single messages of a run for its page. Of a long run it keeps all messages of the beginning and of the end, and a sample
//! of the others.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use serde::Serialize;
use splay_simulator::Time;
use splay_simulator::causes::{Causes, PacketNumber};
use splay_simulator::dissect::calls::{Calls, Content};
use splay_simulator::observer::Packet;

use super::traffic::Traffic;

/// A page has all messages of a run up to this size. More would make it slow to open and to send.
const WHOLE: Size = Size { messages: 50_000, bytes: 4_000_000 };

/// Otherwise it has a sample of at most this size ...
const SAMPLE: Size = Size { messages: 20_000, bytes: 1_000_000 };

/// ... and the first or last messages, up to this size.
const WINDOW: Size = Size { messages: 10_000, bytes: 500_000 };

/// Longer arguments and results are cut: they are data, which no one reads.
const MAX_TEXT_CHARS: usize = 4_000;

/// Once messages are sampled, only this many of the latest receipts can still be causes.
const RECEIPTS_IN_SAMPLE: usize = 1 << 20;

/// Nanoseconds of virtual time in the unit of the page.
const MICROSECOND: Time = 1000;

/// Converts a virtual time to microseconds.
pub fn microseconds(at: Time) -> u64 {
    at / MICROSECOND
}

#[derive(Debug, Clone, Copy)]
struct Size {
    messages: usize,
    bytes: usize,
}

/// A message between two instances.
#[derive(Debug)]
struct Message {
    packet: PacketNumber,
    cause: Option<PacketNumber>,
    sent: u64,
    /// `None`: it is lost.
    arrives: Option<u64>,
    from: u32,
    to: u32,
    content: Content,
}

impl Message {
    /// Whether a sample of one in 2 ^ `level` has it. A call and its answer stay together.
    fn is_sampled(&self, level: u32) -> bool {
        let key = self.content.call.map_or(self.packet << 1, |call| u64::from(call) << 1 | 1);
        splay_simulator::recording::hash(&key.to_le_bytes()).trailing_zeros() >= level
    }
}

/// Messages in the order of sending, with the size of their texts.
#[derive(Debug, Default)]
struct MessageList {
    messages: VecDeque<Arc<Message>>,
    bytes: usize,
}

impl MessageList {
    fn push(&mut self, message: &Arc<Message>) {
        self.bytes += message.content.text.len();
        self.messages.push_back(message.clone());
    }

    fn exceeds(&self, size: Size) -> bool {
        self.messages.len() > size.messages || self.bytes > size.bytes
    }

    fn drop_first(&mut self) {
        self.bytes -= self.messages.pop_front().map_or(0, |message| message.content.text.len());
    }

    fn keep_sample(&mut self, level: u32) {
        self.messages.retain(|message| message.is_sampled(level));
        self.bytes = self.messages.iter().map(|message| message.content.text.len()).sum();
    }
}

#[derive(Debug, Default)]
pub struct Messages {
    sample: MessageList,
    /// The sample has one in 2 ^ `level` messages.
    level: u32,
    first: MessageList,
    last: MessageList,
    /// Packets of an explanation, which the page has in any case.
    pub wanted: BTreeSet<PacketNumber>,
    kept: MessageList,
    calls: Calls,
    pub causes: Causes,
    pub traffic: Traffic,
}

/// See `MessageColumns` in `data.js`.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Columns {
    pub sent: Vec<u64>,
    took: Vec<i64>,
    from: Vec<u32>,
    to: Vec<u32>,
    kind: Vec<u32>,
    text: Vec<u32>,
    call: Vec<i64>,
    cause: Vec<i64>,
    kinds: Vec<(String, bool)>,
    texts: Vec<String>,
    pub one_in: u64,
    pub whole: Option<(u64, u64)>,
    /// The index of each packet.
    #[serde(skip)]
    pub indices: HashMap<PacketNumber, usize>,
}

impl Messages {
    /// Adds a packet. Parts of streams are messages only if they are remote calls or have a kind; [`super::connections`] has the
    /// others.
    pub fn add(&mut self, packet: &Packet<'_>) {
        let origin = self.causes.packet(packet);
        // By then, the page says that it only has a sample, which seldom includes a message's cause anyway.
        if self.level > 0 {
            self.causes.keep_last_receipts(RECEIPTS_IN_SAMPLE);
        }
        if packet.from == 0 || packet.to == 0 {
            return;
        }
        let is_wanted = self.wanted.contains(&origin.number);
        let mut content = self.calls.content(packet);
        let (sent, is_counted) = (microseconds(packet.left), content.is_known || packet.connection.is_none());
        if is_counted {
            self.traffic.add(&content.function, sent, packet.arrives.is_none());
        }
        if let Some((at, _)) = content.text.char_indices().nth(MAX_TEXT_CHARS) {
            content.text = format!("{}… ({} bytes)", &content.text[..at], packet.bytes.len());
        }
        let (arrives, from, to) = (packet.arrives.map(microseconds), packet.from, packet.to);
        let message = Arc::new(Message {
            packet: origin.number,
            cause: origin.packet,
            sent,
            arrives,
            from,
            to,
            content,
        });
        if is_wanted {
            self.kept.push(&message);
        }
        if is_counted {
            self.keep(&message);
        }
    }

    fn keep(&mut self, message: &Arc<Message>) {
        if !self.first.exceeds(WINDOW) {
            self.first.push(message);
        }
        self.last.push(message);
        while self.last.exceeds(WINDOW) {
            self.last.drop_first();
        }
        if message.is_sampled(self.level) {
            self.sample.push(message);
        }
        // The retransmissions of one call are all in a sample, or none of them.
        while self.sample.exceeds(if self.level == 0 { WHOLE } else { SAMPLE }) && self.level < u64::BITS - 1
        {
            self.level += 1;
            self.sample.keep_sample(self.level);
        }
    }

    /// Returns the messages of the page as columns. `at_end`: the end of the run matters more than its beginning.
    pub fn columns(&self, at_end: bool) -> Columns {
        let window = if at_end { &self.last.messages } else { &self.first.messages };
        // Other messages of the window's outermost microsecond may be missing.
        let whole = window.front().zip(window.back()).filter(|_| self.level > 0).map(|(first, last)| {
            if at_end { (first.sent + 1, last.sent) } else { (0, last.sent.saturating_sub(1)) }
        });
        let chosen = self.sample.messages.iter().chain(window).chain(&self.kept.messages);
        // Queues of limited links send some of them later.
        let chosen: BTreeMap<_, _> =
            chosen.map(|message| ((message.sent, message.packet), message)).collect();
        let indices = chosen.values().map(|message| message.packet).zip(0..).collect();
        let mut columns = Columns { one_in: 1 << self.level, whole, indices, ..Columns::default() };
        let (mut kinds, mut texts, mut last) = (HashMap::new(), HashMap::new(), 0);
        for (message, index) in chosen.into_values().zip(0..) {
            let Content { function, is_answer, text, call, .. } = &message.content;
            let distance = |cause| columns.indices.get(&cause).map_or(-1, |&earlier| index - earlier as i64);
            columns.cause.push(message.cause.map_or(0, distance));
            columns.sent.push(message.sent - std::mem::replace(&mut last, message.sent));
            columns.took.push(message.arrives.map_or(-1, |arrives| (arrives - message.sent) as i64));
            columns.from.push(message.from);
            columns.to.push(message.to);
            columns.kind.push(number_of((function.clone(), *is_answer), &mut kinds, &mut columns.kinds));
            columns.text.push(number_of(text.clone(), &mut texts, &mut columns.texts));
            columns.call.push(call.map_or(-1, i64::from));
        }
        columns
    }
}

/// Returns the index of a value in a list, to which it is added if it is new.
fn number_of<T: Clone + Eq + std::hash::Hash>(
    value: T,
    known: &mut HashMap<T, u32>,
    list: &mut Vec<T>,
) -> u32 {
    *known.entry(value).or_insert_with_key(|value| {
        list.push(value.clone());
        list.len() as u32 - 1
    })
}

#[cfg(test)]
mod tests {
    use splay_simulator::observer::ConnectionId;

    use super::*;

    fn packet(left: Time, bytes: &[u8]) -> Packet<'_> {
        Packet {
            left,
            from: 1,
            to: 2,
            arrives: Some(left + 20_000_000),
            faulted: false,
            connection: None,
            bytes,
        }
    }

    #[test]
    fn answers_belong_to_their_calls() {
        let mut messages = Messages::default();
        messages.add(&packet(1_000_000, b"d4:calll4:votei3ee3:key2:ab4:type4:calle"));
        messages.add(&Packet { from: 2, to: 1, ..packet(2_000_000, b"d4:calllte3:key2:ab5:replyte") });
        messages.add(&Packet { arrives: None, ..packet(3_000_000, b"hello world") });
        // Other parts of streams are no messages.
        messages.add(&Packet {
            connection: Some(ConnectionId::of_ports(80, 32768)),
            ..packet(4_000_000, b"HTTP/1.1 200 OK")
        });
        let columns = messages.columns(false);
        assert_eq!(columns.sent, [1000, 1000, 1000]);
        assert_eq!(columns.took, [20_000, 20_000, -1]);
        assert_eq!(columns.call, [0, 0, -1]);
        assert_eq!(columns.kinds, [("vote".into(), false), ("vote".into(), true), ("hello".into(), false)]);
        assert_eq!(columns.texts, ["3", "true", "\"hello world\""]);
        assert_eq!((columns.one_in, columns.whole, messages.traffic.total()), (1, None, 3));
    }

    #[test]
    fn a_sample_covers_the_whole_run() {
        const COUNT: u64 = 120_000;
        let mut messages =
            Messages { wanted: BTreeSet::from([60_001, 60_002, 60_003]), ..Messages::default() };
        (0..COUNT).for_each(|n| messages.add(&packet(n * 1000, b"x")));
        let (early, late) = (messages.columns(false), messages.columns(true));
        assert_eq!(
            (early.one_in, early.whole, late.whole),
            (8, Some((0, 9_999)), Some((110_001, COUNT - 1)))
        );
        assert!(messages.wanted.iter().all(|packet| early.indices.contains_key(packet)));
        for tenth in 1..10 {
            let count = early.indices.keys().filter(|&packet| packet / (COUNT / 10) == tenth).count();
            assert!((1_350..1_650).contains(&count), "{tenth}: {count}");
        }
    }
}
