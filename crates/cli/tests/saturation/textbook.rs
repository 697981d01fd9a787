//! A naive store-and-forward network, as a reference. Each step searches everything for the earliest thing to do.

#[derive(Debug, Clone, Copy)]
pub enum Step {
    Link(usize),
    Wait(f64),
    /// Drops the packet between these two times.
    Cut(f64, f64),
}

pub struct Packet {
    pub burst: usize,
    pub flow: (usize, usize),
    pub bytes: f64,
    pub at: f64,
    pub steps: std::vec::IntoIter<Step>,
}

#[derive(Default)]
struct Link {
    sending: Option<Packet>,
    /// The packet with the lowest number goes next.
    waiting: Vec<(f64, Packet)>,
    served: f64,
}

/// Returns the burst and the time of each packet that arrives. Fair queueing is self-clocked (Golestani, 1994).
pub fn arrivals(rates: &[f64], is_fifo: bool, queue: usize, mut moving: Vec<Packet>) -> Vec<(usize, f64)> {
    let (mut links, mut arrived) = (Vec::from_iter(rates.iter().map(|_| Link::default())), Vec::new());
    loop {
        let sending =
            links.iter().map(|link| link.sending.as_ref().map_or(f64::INFINITY, |packet| packet.at));
        let times = sending.chain(moving.iter().map(|packet| packet.at));
        let (index, now) = times.enumerate().min_by(|a, b| a.1.total_cmp(&b.1)).unwrap();
        if now.is_infinite() {
            return arrived;
        }
        let mut packet = match links.get_mut(index) {
            Some(link) => link.sending.take().unwrap(),
            None => moving.remove(index - rates.len()),
        };
        match packet.steps.next() {
            None => arrived.push((packet.burst, now)),
            Some(Step::Cut(from, to)) => moving.extend((!(from..to).contains(&now)).then_some(packet)),
            Some(Step::Wait(seconds)) => moving.push(Packet { at: now + seconds, ..packet }),
            Some(Step::Link(number)) => {
                let link = &mut links[number];
                let ahead = Vec::from_iter(
                    link.waiting.iter().filter(|(_, other)| is_fifo || other.flow == packet.flow),
                );
                let bytes: f64 =
                    ahead.iter().map(|(_, other)| other).chain(&link.sending).map(|other| other.bytes).sum();
                let has_room = if is_fifo { bytes < 1500.0 * queue as f64 } else { ahead.len() < queue };
                let turn = ahead.last().map_or(link.served, |(turn, _)| *turn) + packet.bytes;
                link.waiting.extend(has_room.then_some((turn, packet)));
            }
        }
        for (link, rate) in links.iter_mut().zip(rates).filter(|(link, _)| link.sending.is_none()) {
            if let Some(next) =
                (0..link.waiting.len()).min_by(|a, b| link.waiting[*a].0.total_cmp(&link.waiting[*b].0))
            {
                let (turn, packet) = link.waiting.remove(next);
                (link.served, link.sending) =
                    (turn, Some(Packet { at: now + 8.0 * packet.bytes / rate, ..packet }));
            }
        }
    }
}
