//! Runs a job as a source of reports: submits it, [follows](crate::testbed::follower) it into a results folder, and kills it when the
//! run has to stop. `splay run --on` and `splay submit --results` both do this.

use std::ops::ControlFlow;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use splay_common::failure::{Failure, STATUS_INSTANCE_FAILED, print_status};
use splay_common::interrupt::Interrupt;
use splay_common::program_files::module_files;
use splay_engines::input::run_args::{OutputArgs, ResultsArgs};
use splay_engines::input::scenario::Scenario;
use splay_engines::job::spec::TestbedSpec;
use splay_engines::report::draw::draw;
use splay_engines::report::run_folder::RunFolder;
use splay_engines::run::place_instances;
use splay_files::code;
use splay_model::departure::{Cause, Departure, DepartureKind};
use splay_model::host::HOSTS_FILE;
use splay_protocol::api::{Job, JobState, Kill, Submit, Submitted};
use splay_protocol::job_reports::ReportKind;
use splay_protocol::session::Ending;
use splay_report::event::{Event, EventKind, StopCause};
use splay_reporters::RunSink;
use splay_reporters::conditions::Conditions;
use splay_reporters::job_checks::end_of;
use splay_reporters::machines::MAX_CLOCK_ERROR;
use splay_reporters::results::Results;
use splay_reporters::run_state::JobOutcome;
use splay_reporters::summary::instances;
use splay_reporters::warnings::{note, remark, tell, warn};

use super::files::FileUses;
use super::results;
use crate::testbed::client::{Client, is_temporary, retry};
use crate::testbed::follow::JobUpdate;
use crate::testbed::follower::{Followed, Follower, Observer, Streams};
use crate::testbed::outcome::{goes_on_text, state_text};
use crate::testbed::up::Testbed;
use crate::testbed::{fetch_job, fetched};

/// Two working clocks disagree about a duration by less than this fraction.
const MAX_DRIFT: f64 = 0.001;

/// A job to run, and where its results go.
pub struct JobRun<'a> {
    pub submit: &'a Submit,
    pub spec: &'a TestbedSpec,
    pub scenario: &'a Scenario,
    pub results: &'a ResultsArgs,
    pub output: &'a OutputArgs,
    pub interrupt: &'a Interrupt,
    /// False: the job outlives an interrupted command.
    pub kill_on_exit: bool,
}

impl JobRun<'_> {
    /// Returns the exit status. `testbed` is the testbed's processes, if this command has to keep them running.
    pub fn execute(&self, client: Client, testbed: Option<&mut Testbed>) -> Result<u8, Failure> {
        let spec = self.spec;
        code::await_other_machines();
        let mut folder = RunFolder::create(self.results, spec, self.scenario.churn.as_ref())?;
        place_instances(spec, &spec.engine.real, &mut folder)?;
        let mut sink = folder.sink(self.results, self.output, spec)?;
        let follower =
            Follower::new(&self.submit.submission, spec.instances, spec.seed(), self.scenario, &mut sink)?;
        let Submitted { id, .. } = client.send("POST", "/jobs", self.submit)?;
        if testbed.is_none() && !self.output.quiet {
            print_status(&format!("job {id} submitted (seed {})", spec.seed()));
        }
        let scratch = match &testbed {
            Some(testbed) => Some(testbed.folder.path.clone()),
            None => std::env::var_os(fetched::SCRATCH_VARIABLE).map(PathBuf::from),
        };
        let client = Arc::new(client);
        let mut job = FollowedJob {
            run: self,
            client: client.clone(),
            id: id.clone(),
            testbed,
            mishaps: Vec::new(),
            sink,
            is_killed: false,
            conditions: Conditions::default(),
            files: FileUses::default(),
            scratch,
        };
        let streams = Streams { reports: true, lines: false };
        let Followed::ToEnd { outcome, .. } = follower.follow(&client, &id, streams, &mut job)? else {
            return Err(Failure::Interrupted);
        };
        let finished = job.finish(outcome, &folder.results);
        let status =
            finished.inspect_err(|failure| fetched::keep_if_unsaved(job.scratch.as_deref(), failure))?;
        let drawn = draw(folder.results.folder(), &spec.common.plot);
        Ok(if status == 0 { drawn } else { status })
    }
}

struct FollowedJob<'a> {
    run: &'a JobRun<'a>,
    client: Arc<Client>,
    id: String,
    testbed: Option<&'a mut Testbed>,
    /// Those that this command has seen itself.
    mishaps: Vec<String>,
    sink: RunSink,
    /// The controller has answered the request to kill the job.
    is_killed: bool,
    conditions: Conditions,
    files: FileUses,
    /// The testbed's folder, if it goes when this command or its sweep ends.
    scratch: Option<PathBuf>,
}

impl Observer for FollowedJob<'_> {
    fn publish(&mut self, event: Event) {
        self.sink.publish(&event);
    }

    fn lose_reports(&mut self, failure: Failure) -> Result<(), Failure> {
        Err(failure)
    }

    fn update(&mut self, update: &JobUpdate) -> Result<ControlFlow<()>, Failure> {
        match update {
            JobUpdate::Report(report) => self.add_report(&report.what),
            JobUpdate::ControllerLost(why) => print_status(&format!("{why}; retrying")),
            _ => {}
        }
        Ok(ControlFlow::Continue(()))
    }

    fn tick(&mut self, now: Option<Duration>) -> Result<ControlFlow<()>, Failure> {
        let interrupted = self.is_interrupted()?.then_some(StopCause::Interrupted);
        let Some(now) = now else {
            if interrupted.is_none() {
                return Ok(ControlFlow::Continue(()));
            }
            self.kill();
            return Ok(ControlFlow::Break(()));
        };
        if let Some(cause) = self.sink.wanted_stop().or(interrupted) {
            self.sink.stop(cause, now);
            // A job that stops at its time limit keeps its grace time.
            if self.sink.state().cause() != Some(StopCause::TimeLimit) {
                self.kill();
            }
        }
        self.sink.tick(now);
        self.sink.caught_up();
        self.tend_testbed(now)?;
        Ok(ControlFlow::Continue(()))
    }

    fn show_delivery(&mut self, text: &str) {
        match self.sink.bar() {
            _ if self.run.output.quiet => {}
            Some(bar) => bar.suspend(|| print_status(text)),
            None => print_status(text),
        }
    }
}

impl FollowedJob<'_> {
    /// Keeps the processes of the command's own testbed running, and stops the job before its machines are taken away.
    fn tend_testbed(&mut self, now: Duration) -> Result<(), Failure> {
        let Some(testbed) = &mut self.testbed else { return Ok(()) };
        testbed.restart_ended()?;
        let is_out_of_time = testbed.time_left() == Some(Duration::ZERO);
        if is_out_of_time && self.sink.stop(StopCause::TimeLimit, now) {
            let text = format!(
                "the run was stopped after {} s, ahead of the allocation's time limit",
                now.as_secs()
            );
            self.mishaps.push(text.clone());
            self.sink.depart(Departure::flaw(Cause::Machine, text));
        }
        if is_out_of_time || testbed.splayd_count() == 0 {
            self.kill();
        }
        Ok(())
    }

    fn add_report(&mut self, report: &ReportKind) {
        if let ReportKind::Loaded { module } = report {
            // `require "a"` and `require "a.init"` can load the same file.
            let files = module_files(module);
            code::confirm(|file| {
                file.module.iter().flat_map(|name| module_files(name)).any(|name| files.contains(&name))
            });
        }
        self.conditions.add(report);
        self.files.add(report);
    }

    /// Whether the user wants the job stopped. Fails if they only want this command to end.
    fn is_interrupted(&self) -> Result<bool, Failure> {
        let is_requested = self.run.interrupt.is_requested();
        if is_requested && !self.run.kill_on_exit {
            print_status(&goes_on_text(&self.id));
            return Err(Failure::Interrupted);
        }
        Ok(is_requested)
    }

    /// Asks the controller to kill the job, unless it has already answered that request.
    fn kill(&mut self) {
        if self.is_killed {
            return;
        }
        let kill = Kill { grace_time: Some(0.0), ..Kill::default() };
        let answer = self.client.send_empty("POST", &format!("/jobs/{}/kill", self.id), Some(&kill));
        // The controller refuses to kill a job that has just ended.
        self.is_killed = !answer.is_err_and(|failure| is_temporary(&failure));
    }

    /// Reports the ways in which the machines have made the run differ from its plan.
    fn add_conditions(
        &mut self,
        job: &Job,
        outcome: &mut JobOutcome,
        folder: &Results,
    ) -> Result<(), Failure> {
        (outcome.clocks, outcome.outages) = (self.conditions.clocks(job), self.conditions.outages());
        if let Some(text) = self.files.unsent(&self.run.spec.common.app, self.run.submit) {
            self.sink.depart(Departure::flaw(Cause::Request, text));
        }
        for text in self.conditions.disturbances() {
            self.sink.depart(Departure::flaw(Cause::Machine, &text));
            outcome.mishaps.push(text);
        }
        let violation = self.sink.state().check_results().violations().first();
        if let Some(text) = violation.and_then(|violation| self.conditions.silence_before(violation.at))
            && outcome.mishaps.is_empty()
        {
            let departure =
                Departure::warning(Cause::Machine, format!("{text}, shortly before the violation"));
            tell(&departure.of_kind(DepartureKind::Disturbance));
            outcome.mishaps.push(text);
        }
        for text in self.conditions.warnings() {
            tell(&Departure::warning(Cause::Machine, text));
        }
        if let Some(text) = self.files.left_behind() {
            warn(&text);
        }
        if let Some(text) = self.files.unfetched() {
            note(&text);
        }
        folder.write_json(HOSTS_FILE, &self.conditions.hosts())?;
        if self.run.submit.submission.faults.is_some() {
            folder.write_with("faults.csv", |file| self.conditions.write_faults(file))?;
        }
        Ok(())
    }

    /// The controller can declare the time limit after the instances have ended: their reports may have been held up, or its
    /// clock may be fast.
    fn correct_end(&mut self, job: &Job, outcome: &mut JobOutcome) {
        let Some(seconds) = job.duration() else { return };
        let is_early = seconds + MAX_CLOCK_ERROR.as_secs_f64() < job.submission.max_time;
        let departures = self.sink.state().departures().all();
        let is_incomplete =
            departures.iter().any(|departure| departure.kind == DepartureKind::MissingResults);
        if !is_early || !job.summary.is_at_time_limit() || is_incomplete {
            return;
        }
        let was_stopped = job.members.iter().any(|member| member.ending == Some(Ending::Stopped));
        if was_stopped && seconds < job.submission.max_time * (1.0 - MAX_DRIFT) {
            let text = format!(
                "the run was stopped after only {seconds:.1} s, because the controller's clock ran ahead"
            );
            outcome.mishaps.push(text.clone());
            self.sink.depart(Departure::flaw(Cause::Machine, text));
        }
        // Churn or faults can leave a run without instances until its limit.
        if was_stopped || job.churn.is_none() && job.submission.faults.is_none() {
            outcome.early_end = Duration::try_from_secs_f64(seconds).ok();
        }
    }

    /// Fetches what only the controller has, writes the summary, and returns the exit status.
    fn finish(&mut self, mut outcome: JobOutcome, folder: &Results) -> Result<u8, Failure> {
        // The job has ended by itself before the next tick could stop it.
        if let Some(cause) = self.sink.wanted_stop() {
            self.sink.stop(cause, self.sink.state().latest());
        }
        outcome.mishaps.append(&mut self.mishaps);
        let mut testbed = self.testbed.take();
        let mut revive = || testbed.as_deref_mut().map_or(Ok(()), Testbed::restart_ended);
        let job = retry(|| revive().and_then(|()| fetch_job(&self.client, &self.id)))?;
        outcome.end = Some(end_of(&job, &self.conditions));
        let kinds = job.messages.clone().into_iter().collect();
        self.sink.publish(&Event { at: self.sink.state().latest(), what: EventKind::Counted { kinds } });
        self.sink.caught_up();
        if !job.summary.private && job.messages.keys().any(|kind| kind.contains("rpc")) {
            remark("in a public job, byte counts include 24 bytes of authentication for each call and ping");
        }
        self.add_conditions(&job, &mut outcome, folder)?;
        outcome.machines.extend(job.members.iter().map(|member| member.splayd_name.clone()));
        let unfinished = self.sink.state().unfinished().len();
        if unfinished > 0 {
            self.lack(format!("the job's history lacks the end of {}", instances(unfinished as u32)));
        }
        let fetch = || revive().and_then(|()| results::fetch(&self.client, &job, self.run.spec, folder));
        let mut is_saved = false;
        let failure = match retry(fetch) {
            Ok(saved) => {
                is_saved = saved.has_all_files;
                for text in saved.missing {
                    self.lack(text);
                }
                None
            }
            Err(failure) => {
                fetched::keep_if_unsaved(self.scratch.as_deref(), &failure);
                Some(failure)
            }
        };
        self.correct_end(&job, &mut outcome);
        let job = &job.summary;
        let is_cut_short = job.state != JobState::Ended && self.sink.state().cause().is_none();
        let cut_short =
            is_cut_short.then(|| Failure::Testbed(format!("job {}: {}", state_text(job.state), job.why)));
        outcome.status = match cut_short.as_ref().or(failure.as_ref()) {
            Some(failure) => failure.status(),
            // A full log can lack the report of an error.
            None if job.has_failures() => STATUS_INSTANCE_FAILED,
            None => 0,
        };
        for failure in cut_short.iter().chain(&failure) {
            self.lack(failure.to_string());
        }
        let status = self.sink.finish_job(outcome)?;
        if is_saved {
            fetched::confirm_all(&self.client, &self.id);
        }
        Ok(status)
    }

    /// Records why the results are incomplete.
    fn lack(&mut self, why: String) {
        self.sink.depart(Departure::flaw(Cause::Unknown, why).of_kind(DepartureKind::MissingResults));
    }
}
