//! Counts dropped packets by cause, in the same way on every engine.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DropCause {
    /// Random loss, or a fault such as a partition.
    Loss,
    /// A link's queue was full.
    Queue,
    /// The same for a TCP segment, or a part of a layer's large message. All other causes count datagrams.
    TcpQueue,
    SendBuffer,
    ReceiveBuffer,
    /// A testbed's rate limit.
    RateLimit,
    Nat,
    /// The port was closed, or the host was down.
    Unreachable,
}

impl DropCause {
    pub const ALL: [DropCause; 8] = [
        DropCause::Loss,
        DropCause::Queue,
        DropCause::TcpQueue,
        DropCause::SendBuffer,
        DropCause::ReceiveBuffer,
        DropCause::RateLimit,
        DropCause::Nat,
        DropCause::Unreachable,
    ];

    /// The cause for a datagram that has found a link's queue full.
    pub fn of_full_queue(datagram: &[u8]) -> DropCause {
        if crate::transfer::is_transfer(datagram) { DropCause::TcpQueue } else { DropCause::Queue }
    }

    pub fn name(self) -> &'static str {
        match self {
            DropCause::Loss => "loss",
            DropCause::Queue => "queue",
            DropCause::TcpQueue => "tcp_queue",
            DropCause::SendBuffer => "send_buffer",
            DropCause::ReceiveBuffer => "receive_buffer",
            DropCause::RateLimit => "rate_limit",
            DropCause::Nat => "nat",
            DropCause::Unreachable => "unreachable",
        }
    }

    /// The name of the count, both in experiments and in a worker's traffic report. No kind of message contains a colon.
    pub fn metric(self) -> String {
        format!("drops:{}", self.name())
    }

    pub fn of_metric(metric: &str) -> Option<DropCause> {
        let name = metric.strip_prefix("drops:")?;
        DropCause::ALL.into_iter().find(|cause| cause.name() == name)
    }

    /// What a run says when one of SPLAY's own limits is the cause. A rate limit reports itself.
    pub fn warning(self) -> Option<&'static str> {
        Some(match self {
            DropCause::Queue => {
                "a link's queue overflowed and dropped datagrams (see drops.csv); set its length with --queue, unless the \
                 topology sets it"
            }
            DropCause::TcpQueue => {
                "a link's queue overflowed, so TCP or a layer had to retransmit (see drops.csv); set its length with --queue, \
                 unless the topology sets it"
            }
            DropCause::SendBuffer => {
                "a socket's send backlog overflowed and dropped datagrams (see drops.csv); send no faster than the real \
                 network can carry, or use a reliable link"
            }
            DropCause::ReceiveBuffer => {
                "a socket's receive buffer overflowed and dropped datagrams (see drops.csv); a program's own sockets can raise \
                 `recv-buffer-size`, up to Linux's net.core.rmem_max"
            }
            DropCause::Loss | DropCause::RateLimit | DropCause::Nat | DropCause::Unreachable => return None,
        })
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Drops([u64; DropCause::ALL.len()]);

impl Drops {
    pub fn add(&mut self, cause: DropCause, packets: u64) {
        self.0[cause as usize] += packets;
    }

    /// The causes that have occurred, with their counts.
    pub fn iter(self) -> impl Iterator<Item = (DropCause, u64)> {
        DropCause::ALL.into_iter().zip(self.0).filter(|(_, packets)| *packets > 0)
    }
}
