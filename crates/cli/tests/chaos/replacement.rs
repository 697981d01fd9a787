//! Kills a jobd under churn: its instances start again as the schedule requires.

use splay_protocol::api::{InstanceState, Job, JobEventKind, JobState};

use crate::audit;
use crate::testbed::{Plan, Testbed};

#[test]
fn instances_of_a_killed_worker_come_back_under_churn() {
    let mut testbed = Testbed::start(&Plan::here(1, 3));
    testbed.write("numbered.lua", audit::APP);
    testbed.write("churn.trace", "0\n0\n0 1\n");
    let words = ["numbered.lua", "--detach", "--factor", "1", "--churn", "churn.trace", "--", "100000", "1"];
    let id = testbed.submit(&words);
    let up = |job: &Job| job.members.iter().filter(|member| member.state == InstanceState::Running).count();
    let look = |testbed: &Testbed| testbed.json::<Job>(&["job", &id]);
    testbed.wait("two are left", |testbed| {
        let job = look(testbed);
        job.churn.as_ref().is_some_and(|churn| churn.done == 4) && up(&job) == 2
    });
    assert!(testbed.kill_jobd(0));
    testbed.wait("they are back", |testbed| {
        let job = look(testbed);
        job.churn.as_ref().and_then(|churn| churn.replacements).is_some_and(|took| took.count == 2)
            && up(&job) == 2
    });
    testbed.text(&["kill", &id]);
    let job = testbed.over(&id);
    assert_eq!(job.summary.state, JobState::Killed);
    let again = job.history.iter().filter(|event| {
        matches!(&event.what, JobEventKind::Moved { from, to, .. } if from == "splayd-1" && to == "splayd-1")
    });
    assert_eq!(again.count(), 3, "{:#?}", job.history);
    assert_eq!(audit::starts(&job).into_values().collect::<Vec<_>>(), [2, 2, 1]);
    testbed.is_clean();
}
