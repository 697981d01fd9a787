//! The options of a submitted job: from the header of the program, a TOML file and the command line. A later
//! source overrides an earlier one.

use std::path::Path;
use std::time::Duration;

use splay_common::failure::Failure;
use splay_files::SizeLimit;
use splay_model::ListType;
use splay_model::churn::ExpandOptions;
use splay_model::script::{Script, is_script_text, split_rules};
use splay_model::seed::Seed;
use splay_protocol::submission::Submission;
use splay_reporters::warnings;

use super::flags::SubmissionFlags;
use super::option_files::OptionFile;
use super::options::JobOptions;
use super::spec::{Submitter, Testbed, TestbedSpec, job_defaults};
use super::task::JobTask;
use crate::input::churn::{ExpandedChurn, Origin, interpret, read, read_text, warn};
use crate::input::groups::{check_pins, divide};
use crate::input::scenario::{Scenario, ScenarioSource, initial_instances};
use crate::input::topology::SiteSource;
use crate::spec::Common;

#[derive(Debug, Clone)]
pub struct JobRequest {
    pub submission: Submission,
    /// Names of the native libraries that the job needs.
    pub native: Vec<String>,
    pub scenario: Scenario,
    /// Describes the job for its results folder. It names no machines yet.
    pub spec: TestbedSpec,
}

impl JobRequest {
    /// Reads the files that the options name, and counts the nodes. `job` has the testbed's defaults.
    pub(super) fn new(
        task: &JobTask,
        options: JobOptions,
        mut job: Submission,
    ) -> Result<JobRequest, Failure> {
        options.apply(&mut job).map_err(Failure::Usage)?;
        let JobOptions { common, mut real, listed_arguments, native, .. } = options;
        let mut common = complete(Common { arguments: listed_arguments, ..common }, task, &job);
        real.links.resolve_for_sockets()?;
        job.topology = real.links.topology.take_if(|text| text.contains('\n'));
        let topology = real.links.topology.clone();
        let has_faults = common.faults.is_some() || real.links.loss().is_some();
        if task.runs.is_some() || !common.groups.is_empty() || topology.is_some() || has_faults {
            // The results record the seed, and it decides how many nodes a script has, so the controller must not draw another.
            common.seed.get_or_insert_with(|| rand::random::<u32>().into());
        }
        let seed = Seed::new(common.seed.unwrap_or(1));
        let mut sites = SiteSource { topology, seed, order: real.topology_places, most_live: None };

        let inline = common.churn.take_if(|churn| is_script_text(&churn.to_string_lossy()));
        let text = match &common.churn {
            Some(file) => Some(read(file)?),
            None => inline.map(|rules| split_rules(&rules.to_string_lossy())),
        };
        let churn_name = common.churn.clone().unwrap_or_else(|| "churn".into());
        let mut expanded = None;
        let mut initial = None;
        if let Some(text) = text {
            // Only `-n` adds nodes to a script. A header's `instances` describes the job without churn.
            if task.flags.has("size") {
                initial = initial_instances(Some(&churn_name), common.size);
            }
            let (text, churn) = complete_churn(&churn_name, text, initial, &common, &sites)?;
            job.churn = Some(text);
            job.instances = common.size;
            expanded = Some(churn);
        } else if common.churn_seed.is_some() {
            return Err(Failure::Usage("--churn-seed needs --churn".to_owned()));
        }
        let (nodes, groups) = divide(&common.groups, common.size, expanded.as_ref(), u32::MAX)?;
        check_pins(&groups, sites.topology.as_deref(), sites.order)?;
        if sites.topology.is_some() {
            sites.most_live = expanded.as_ref().and_then(ExpandedChurn::most_live);
        }
        common.size = initial.unwrap_or(1);
        common.churn_seed = expanded.as_ref().and_then(ExpandedChurn::seed);

        let scenario = read_faults(common.faults.as_deref())?.with_churn(&churn_name, expanded);
        scenario.check_real(true)?;
        let scenario = scenario.with_groups(&groups, nodes, &sites)?;

        let submitter = Submitter::Submit(Box::new(task.clone()));
        let mut spec = TestbedSpec::new(common, Testbed { machines: String::new(), real, submitter });
        spec.set_nodes(nodes, groups);
        spec.most_live = sites.most_live;
        Ok(JobRequest { submission: spec.submission(&scenario, job)?, native, scenario, spec })
    }

    /// Refuses a [mistaken request](crate::spec::RunSpec::check_request).
    pub fn check(&self) -> Result<(), Failure> {
        self.spec.common.check_lists()?;
        // The controller says what is wrong with a topology that can't be read.
        let limits_bandwidth = |text: &str| {
            splay_import::topology::parse(text).map_or(true, |topology| topology.limits_bandwidth())
        };
        let has_bandwidth = || Ok(self.submission.topology.as_deref().is_some_and(limits_bandwidth));
        self.spec.check_request(&self.scenario, self.submission.emulation.queues(), has_bandwidth)
    }
}

/// Reads all sources. `source` is the program's text. The arguments from behind `--` replace those of other sources.
pub fn collect_options(task: &JobTask, source: &[u8]) -> Result<JobRequest, Failure> {
    let JobTask { app, config, flags, .. } = task;
    let defaults = if flags.values.has_own_testbed { job_defaults() } else { Submission::default() };
    let mut options = JobOptions { etcd: defaults.etcd, ..SubmissionFlags::default().values.job };
    OptionFile { path: app, options: &mut options }.read_header(source)?;
    // In the headers of the original SPLAY, a size alone means a head list.
    if options.common.list_size.is_some() {
        options.common.list_type.get_or_insert(ListType::Head);
    }
    if let Some(path) = config {
        OptionFile { path, options: &mut options }.read_toml(&read_text(path, SizeLimit::SETTINGS)?)?;
    }
    flags.apply(&mut options);
    JobRequest::new(task, options, defaults)
}

/// Fills in what the task and the testbed's defaults say.
fn complete(mut common: Common, task: &JobTask, defaults: &Submission) -> Common {
    common.app.clone_from(&task.app);
    common.data_files.clone_from(&task.files);
    if !task.arguments.is_empty() {
        common.arguments.clone_from(&task.arguments);
    }
    common.sandbox = true;
    common.time_limit.get_or_insert(Duration::from_secs_f64(defaults.max_time));
    common.max_memory_bytes.get_or_insert(defaults.limits.max_memory_bytes);
    common.ports.take_if(|ports| *ports == 1);
    // A short list without a type is refused later.
    if common.check_lists().is_ok() {
        common.fill_defaults();
    }
    common
}

fn read_faults(path: Option<&Path>) -> Result<Scenario, Failure> {
    let scenario = Scenario::load(&ScenarioSource { faults: path, ..ScenarioSource::default() })?;
    match (path, &scenario.churn) {
        (Some(path), Some(_)) => {
            Err(Failure::Usage(format!("{}: pass churn rules with --churn", path.display())))
        }
        _ => Ok(scenario),
    }
}

/// Checks churn, so that an error names its line, and writes the nodes of `-n` into a script. The controller takes the
/// nodes from the churn alone.
fn complete_churn(
    file: &Path,
    text: String,
    initial: Option<u32>,
    common: &Common,
    sites: &SiteSource,
) -> Result<(String, ExpandedChurn), Failure> {
    let script = Script::parse_for_job(&text).unwrap_or_default();
    let seed = common.churn_seed.or(script.seed).unwrap_or(sites.seed.number);
    let settings = ExpandOptions { seed: Some(seed), ..ExpandOptions::default() };
    let expanded = interpret(&text, initial, &common.groups, sites, &settings);
    let expanded = expanded.map_err(|error| Failure::Source { path: file.to_owned(), error })?;
    warn(file, &expanded.warnings);
    let needs_groups = || {
        !interpret(&text, initial, &[], &SiteSource::default(), &settings)
            .is_ok_and(|plain| plain.trace == expanded.trace)
    };
    match (initial, &expanded.origin) {
        // The controller knows neither groups nor `--churn-seed`. It refuses a script with faults.
        (_, Origin::Script { .. })
            if (common.churn_seed.is_some() || needs_groups()) && script.faults.is_empty() =>
        {
            return Ok((expanded.trace.to_string(), expanded));
        }
        (Some(nodes), Origin::Script { .. }) => return Ok((format!("at 0s join {nodes}\n{text}"), expanded)),
        (Some(_), Origin::Trace) => {
            warnings::note(&format!("{}: a trace has its own nodes, so -n has no effect", file.display()));
        }
        (None, _) => {}
    }
    Ok((text, expanded))
}

#[cfg(test)]
mod tests {
    use std::path::PathBuf;

    use super::*;

    fn parse(words: &[&str]) -> Result<SubmissionFlags, clap::Error> {
        Vec::from_iter(words.iter().map(|word| word.to_string())).try_into()
    }

    fn task(app: impl Into<PathBuf>, words: &[&str]) -> JobTask {
        let flags = parse(words).unwrap();
        JobTask { app: app.into(), flags, ..JobTask::default() }
    }

    #[test]
    fn a_sweep_on_its_own_testbed_has_the_limits_of_a_single_run_there() {
        let limits = |words| collect_options(&task("a.lua", words), b"").unwrap().submission.limits;
        let own = limits(&["--own-testbed"]);
        assert_eq!(own, job_defaults().limits);
        assert!(own.max_send_bytes > limits(&[]).max_send_bytes);
        assert_eq!(limits(&["--own-testbed", "--memory", "1MiB"]).max_memory_bytes, 1 << 20);
    }

    #[test]
    fn a_mistaken_job_is_refused() {
        let old_header = "BEGIN SPLAY RESOURCES RESERVATION\nlist_size 3\nEND SPLAY RESOURCES RESERVATION";
        for (source, words, is_refused) in [
            ("", &["--list-size=3"][..], true),
            ("", &["--list-size=3", "--list-type=head"], false),
            (old_header, &[], false),
            ("", &["--for=30s", "--faults=at 1m crash 1"], true),
            ("", &["-n=4", "--for=30s", "--churn=at 1m leave 1"], true),
            ("", &["-n=4", "--churn=at 1m leave 1%"], true),
            ("", &["-n=4", "--groups=a=1%"], true),
            ("", &["--queue=5", "--latency=5ms"], true),
            ("", &["--queue=5", "--topology=star:bandwidth=1Mbps"], false),
        ] {
            let request = collect_options(&task("a.lua", words), source.as_bytes()).unwrap();
            assert_eq!(request.check().is_err(), is_refused, "{source} {words:?}");
        }
    }

    #[test]
    fn later_places_win() {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("job.toml");
        std::fs::write(&config, "factor = 2\nmax_time = 60\nchurn = \"day.trace\"\n").unwrap();
        std::fs::write(folder.path().join("day.trace"), "0 10\n5\n").unwrap();
        let source = b"--[[ BEGIN SPLAY RESOURCES RESERVATION\ninstances 5\nfactor 3\nlabels a b\nEND SPLAY RESOURCES RESERVATION ]]";
        let task = task(
            "x/ring.lua",
            &[
                "-n",
                "7",
                "--label",
                "gpu",
                "--env",
                "A=1,2",
                "--env",
                "B=3",
                "--strict",
                "--longitude",
                "-7",
                "--latitude",
                "4",
                "--distance",
                "9",
            ],
        );
        let submission =
            collect_options(&JobTask { config: Some(config), arguments: vec!["-v".into()], ..task }, source)
                .unwrap()
                .submission;
        assert_eq!(
            (submission.instances, submission.factor, submission.max_time, submission.strict),
            (7, 2.0, 60.0, true)
        );
        assert_eq!((submission.name.as_str(), submission.filters.labels), ("ring", vec!["gpu".to_owned()]));
        assert_eq!(
            (submission.environment["A"].as_str(), submission.environment["B"].as_str()),
            ("1,2", "3")
        );
        assert_eq!(
            (submission.arguments, submission.churn),
            (vec!["-v".to_owned()], Some("0 10\n5\n".to_owned()))
        );
        assert_eq!(submission.filters.near.unwrap().longitude, -7.0);
    }

    #[test]
    fn a_flag_with_its_default_value_still_overrides_the_header() {
        let source = b"BEGIN SPLAY RESOURCES RESERVATION\ninstances 5\ngrace_time 9\nslice 2s\nEND SPLAY RESOURCES RESERVATION";
        let job = |words| {
            let job = collect_options(&task("a.lua", words), source).unwrap().submission;
            (job.instances, job.grace_time, job.limits.slice_milliseconds)
        };
        assert_eq!(job(&[]), (5, 9.0, 2000));
        assert_eq!(job(&["-n1", "--grace=5s", "--slice=10s"]), (1, 5.0, 10_000));
    }

    #[test]
    fn a_later_source_can_turn_a_switch_off_and_empty_a_list() {
        let folder = tempfile::tempdir().unwrap();
        let config = folder.path().join("job.toml");
        let text =
            "strict = false\netcd = false\nprivate = false\nlabels = []\nlatency = '5ms'\nenv = { B = 2 }";
        std::fs::write(&config, text).unwrap();
        let source = b"BEGIN SPLAY RESOURCES RESERVATION\nstrict yes\nprivate yes\nlabels a\ntopology absent.csv\nenv A=1\n\
                       END SPLAY RESOURCES RESERVATION";
        let task = JobTask { config: Some(config), ..task("a.lua", &["--own-testbed"]) };
        let job = collect_options(&task, source).unwrap().submission;
        assert_eq!((job.strict, job.etcd, job.private), (false, false, Some(false)));
        assert!(job.filters.labels.is_empty() && job.topology.is_some());
        assert_eq!(Vec::from_iter(job.environment.keys()), ["A", "B"]);
    }

    #[test]
    fn every_option_changes_the_job_and_survives_the_way_to_a_child_process() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("script");
        std::fs::write(&script, "at 1s loss 10%\n").unwrap();
        let job = |flags: SubmissionFlags| {
            let request = collect_options(&JobTask { flags, ..task("a.lua", &[]) }, b"");
            request.map(|request| (request.submission, request.native)).map_err(|error| error.to_string())
        };
        let plain = job(parse(&["--seed=1"]).unwrap());
        for &(key, flag) in crate::job::option_files::keys().iter().filter(|(key, _)| *key != "seed") {
            let values = ["7", "0.5", "random", "shuffled", "fifo", "ch", "a=1", "1"];
            let values = match key {
                "churn" => &["at 0s join 3"],
                "faults" => &[script.to_str().unwrap()],
                "topology" => &["star:latency=7ms"],
                "latency" => &["7ms"],
                "loss" => &["7%"],
                "scheduled_at" => &["2126-03-01T18:30:00Z"],
                _ => &values[..],
            };
            let parsed = values.iter().find_map(|value| {
                let mut words = crate::job::flags::flag_words(flag.get_id().as_str(), &[value.to_string()]);
                words.push("--seed=1".to_owned());
                SubmissionFlags::try_from(words).ok()
            });
            let flags = parsed.expect(key);
            assert_ne!(job(flags.clone()), plain, "{key}");
            let sent = serde_json::from_value(serde_json::json!(flags)).unwrap();
            assert_eq!(job(sent), job(flags), "{key}");
        }
    }

    #[test]
    fn a_script_of_churn_finds_the_nodes_of_the_option() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("storm.churn");
        let churn = |header: &str, script: &str, words: &[&str]| {
            std::fs::write(&file, script).unwrap();
            let source = format!(
                "--[[ BEGIN SPLAY RESOURCES RESERVATION\n{header}\nEND SPLAY RESOURCES RESERVATION ]]"
            );
            let task = task("a.lua", &[words, &["--churn", file.to_str().unwrap()]].concat());
            collect_options(&task, source.as_bytes()).map(|job| job.submission.churn.unwrap())
        };
        let storm = "seed 3\nfrom 1s to 2s const churn 30%\n";
        let sent = churn("", storm, &["-n", "8"]).unwrap();
        let trace = |text, initial| {
            interpret(text, initial, &[], &SiteSource::default(), &ExpandOptions::default()).unwrap().trace
        };
        assert_eq!(
            trace(&sent, None),
            trace(storm, Some(8)),
            "the controller expands it as `splay sim` does"
        );
        assert_eq!(churn("instances 5", "at 0s join 3\n", &[]).unwrap(), "at 0s join 3\n");
        let error = churn("", "at 1s leave 1\nat 2s jion 1\n", &["-n", "8"]).unwrap_err().to_string();
        assert!(error.contains("storm.churn:2:"), "{error}");
    }

    #[test]
    fn a_topology_goes_as_text() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("net.csv"), "from,to,rtt\na,b,10\n").unwrap();
        std::fs::write(folder.path().join("bad.csv"), "0,5\n5,x\n").unwrap();
        let app = folder.path().join("app.lua");
        let header = |file: &str| {
            format!(
                "--[[ BEGIN SPLAY RESOURCES RESERVATION\ntopology {file}\nEND SPLAY RESOURCES RESERVATION ]]"
            )
        };
        let ask = |source: &str, words: &[&str]| collect_options(&task(&app, words), source.as_bytes());
        let submission = ask(&header("net.csv"), &["-n", "2"]).unwrap().submission;
        assert_eq!(submission.topology.as_deref(), Some("0,5\n5,0\n"));
        let error = ask(&header("bad.csv"), &[]).unwrap_err();
        assert!(error.to_string().contains("bad.csv:2: "), "{error}");
        assert_eq!(error.status(), 4);
        // The command line overrides the header, and the number of instances determines a generated topology.
        let words = ["-n", "4", "--topology", "star:latency=7ms", "--topology-places", "shuffled"];
        let submission = ask(&header("bad.csv"), &words).unwrap().submission;
        let made = splay_model::topology::Topology::parse(&submission.topology.unwrap()).unwrap();
        assert_eq!(made.sites(), 4);
        assert_eq!(submission.topology_places, splay_model::topology::PlaceOrder::Shuffled);
    }

    #[test]
    fn mistakes_name_their_place() {
        let wrong = |source: &str, words: &[&str]| {
            let error = collect_options(&task("a.lua", words), source.as_bytes()).unwrap_err();
            (error.status(), error.to_string())
        };
        for (flag, value, problem) in [
            ("--instances", "0", "must be at least 1"),
            ("--memory", "x", "`x` is not a size such as 1000000, 512k, 64MB or 1GiB"),
            ("--at", "never", "`never`"),
            ("--at", "2020-01-01", "`2020-01-01` is in the past"),
            ("--host", "192.0.2.0/24", "is no mask such as 192.0.2.*"),
            ("--country", "eu", "`eu` is no country: write europe"),
            ("--country", "Switzerland", "neither a country code such as ch"),
            ("--topology-places", "any", "auto, ordered, shuffled"),
        ] {
            let error = parse(&[flag, value]).unwrap_err();
            let text = error.to_string();
            assert!(error.exit_code() == 2 && text.contains(flag) && text.contains(problem), "{text}");
        }
        let header =
            "-- BEGIN SPLAY RESOURCES RESERVATION\n-- instnaces 3\n-- END SPLAY RESOURCES RESERVATION";
        assert_eq!(
            wrong(header, &[]),
            (4, "a.lua:2: unknown key `instnaces` (did you mean `instances`?)".to_owned())
        );
        assert_eq!(wrong("", &["--churn", "no.trace"]).0, 3);
        assert_eq!(wrong("", &["--topology", "no.xml"]).0, 3);
    }
}
