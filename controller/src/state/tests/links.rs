//! Tests the links of an emulated network that several splayds use.

use splay_model::topology::LinkLoad;
use splay_protocol::session::LinkLoads;

use super::*;

fn load(link: u32, greedy: u32) -> LinkLoad {
    LinkLoad { link, greedy, modest_bytes_per_second: 0 }
}

impl Simulation {
    fn uses(&mut self, splayd: &str, loads: &[LinkLoad]) {
        let report = LinkLoads { job: "j".into(), loads: loads.to_vec() };
        self.apply(Input::Links(splayd.into(), report));
    }

    /// Returns the link totals that were sent since the last call.
    fn sums(&mut self) -> Vec<(String, Vec<LinkLoad>)> {
        let messages = std::mem::take(&mut self.messages);
        let sums = |(splayd, message)| match message {
            ToSplayd::Links(sums) => Some((splayd, sums.loads)),
            _ => None,
        };
        messages.into_iter().filter_map(sums).collect()
    }
}

#[test]
fn splayds_get_the_totals_of_shared_links() {
    let mut sim = Simulation::new(3, 1);
    sim.submit("j", Submission { factor: 1.0, ..ask(3) });
    sim.sleep(5.0);
    sim.sums();
    sim.uses("s1", &[load(1, 1), load(2, 1)]);
    assert_eq!(sim.sums(), [], "no other splayd uses these links");
    sim.uses("s2", &[load(2, 2), load(3, 1)]);
    let all = |sums: &[LinkLoad]| ["s1", "s2", "s3"].map(|splayd| (splayd.to_owned(), sums.to_vec()));
    assert_eq!(sim.sums(), all(&[load(2, 3)]));
    sim.uses("s3", &[load(3, 1)]);
    assert_eq!(sim.sums(), [], "too soon");
    sim.sleep(0.25);
    sim.uses("s1", &[load(1, 1), load(2, 1)]);
    assert_eq!(sim.sums(), all(&[load(2, 3), load(3, 2)]));
    // A splayd without new reports no longer counts.
    sim.sleep(3.0);
    sim.uses("s1", &[load(2, 1)]);
    assert_eq!(sim.sums(), all(&[]));
    sim.sleep(1.0);
    sim.uses("s1", &[load(2, 1)]);
    assert_eq!(sim.sums(), []);
}

#[test]
fn loads_from_other_splayds_are_ignored() {
    let mut sim = Simulation::new(3, 2);
    sim.submit("j", Submission { factor: 1.0, ..ask(2) });
    sim.sleep(5.0);
    let hosts: Vec<String> = sim.state.jobs()["j"].hosts.keys().cloned().collect();
    let other = ["s1", "s2", "s3"].into_iter().find(|id| !hosts.iter().any(|host| host == id)).unwrap();
    sim.sums();
    sim.uses(other, &[load(1, 1)]);
    sim.uses(&hosts[0], &[load(1, 1)]);
    sim.uses("s1", &[]);
    assert_eq!(sim.sums(), []);
}
