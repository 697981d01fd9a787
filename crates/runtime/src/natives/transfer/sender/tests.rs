use splay_drivers::driver::SocketId;

use super::*;
use crate::vm::reporting::kinds::Kind;

#[test]
fn nothing_is_left_of_idle_or_dead_peers() {
    let (mut sender, route) = (Sender::new(1), (SocketId(0), Kind::URPC_CALL));
    let [alive, dead] = [1, 2].map(|port| SocketAddr::from(([10, 0, 0, 1], port)));
    for to in [alive, dead] {
        sender.start(
            0,
            Order { to, route, label: "k".into(), digest: 7, payload: [0; 3000].into(), confirmed_at: None },
        );
    }
    sender.on_receipt(1_000_000, sender.find(alive, 7).unwrap(), &Receipt::COMPLETE);
    let mut now = 0;
    while let Some(due) = sender.next_timer() {
        sender.on_timer(due);
        now = due;
    }
    assert_eq!(now, 90_000_000_000);
    assert!(sender.peers.is_empty() && sender.receivers.is_empty() && sender.by_digest.is_empty());
}
