//! A spec, its JSON form and its repeat command all describe the same run, today and in the files of earlier releases.

use std::collections::BTreeSet;
use std::fmt::Debug;

use clap::{Args, Command, FromArgMatches};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use splay_common::failure::Failure;
use splay_engines::job::flags::SubmissionFlags;
use splay_engines::job::request::collect_options;
use splay_engines::job::spec::TestbedSpec;
use splay_engines::job::task::JobTask;
use splay_engines::run::args::RunArgs;
use splay_engines::run::spec::{Local, LocalSpec};
use splay_engines::run::task::RunTask;
use splay_engines::sim::args::SimArgs;
use splay_engines::sim::spec::{SearchRules, Sim, SimSpec};
use splay_engines::spec::{Common, Engine, RunSpec};
use splay_lualib as _;
use splay_model::seed::SplitMix64;

/// Each row has the values of one flag. `--flag` alone is a switch.
type Samples = &'static [&'static [&'static str]];

const COMMON: Samples = &[
    &["--instances=4", "--instances=70"],
    &["--groups=a=2,b=1", "--groups=a=2,b=25%:up=50kbps", "--groups=a=2:nat:cores=8,b=1:cores=1"],
    &["--cores=1", "--cores=4"],
    &["--churn=at 0s join 80", "--churn=at 1s leave 25%"],
    &["--churn-seed=9"],
    &["--faults=at 1s crash node 1", "--faults=at 0s join 3"],
    &["--grace=0s", "--grace=1ms", "--grace=5s"],
    &["--list-type=head", "--list-type=random"],
    &["--list-size=0", "--list-size=3"],
    &["--seed=1", "--seed=18446744073709551615"],
    &["--for=1h", "--for=1.140000001s"],
    &["--check-time=1m"],
    &["--memory=20MiB", "--memory=64MB"],
    &["--plot=ring", "--plot=tree"],
    &["--sandbox"],
    &["--file=Cargo.toml"],
    &["--ports=1", "--ports=3"],
    &["--topology=regions", "--topology=-odd.gml"],
    &["--loss=10%"],
    &["--queue=7"],
    &["--queueing=fair", "--queueing=fifo"],
];

const SIM: Samples = &[
    &["--latency=20ms", "--latency=uniform(1ms,90ms) per pair"],
    &["--faults=at 0s twin {2}"],
    &["--jitter=1.23456ms"],
    &["--loss-burst=2.5"],
    &["--duplicate=0.2"],
    &["--bandwidth=100kbps"],
    &["--first-port=99"],
    &["--lua-states=auto", "--lua-states=shared", "--lua-states=separate"],
    &["--garbage=50%"],
    &["--cpu-model=off", "--cpu-model=resume=1.5us", "--cpu-model=send=2us,receive=3us,byte=0.007ns"],
    &["--jit", "--jit=off", "--jit=auto"],
    &["--schedule=found.schedule"],
    &["--judge-after=9s"],
    &["--excuse-deadlines"],
];

const LOCAL: Samples = &[
    &["--first-port=99", "--first-port=20000"],
    &["--workers=1", "--workers=3", "--workers=1024"],
    &["--jit=on", "--jit=off", "--jit=auto"],
    &["--slice=off", "--slice=500ms"],
    &["--latency=5ms"],
    &["--topology-places=ordered", "--topology-places=shuffled"],
    &["--public"],
];

fn parse<A: Args + FromArgMatches>(words: &[String]) -> Result<A, Failure> {
    let matches = A::augment_args(Command::new("splay").no_binary_name(true)).try_get_matches_from(words);
    matches
        .and_then(|matches| A::from_arg_matches(&matches))
        .map_err(|error| Failure::Usage(error.to_string()))
}

fn simulated(words: &[String]) -> Result<SimSpec, Failure> {
    SimSpec::simulated(&parse::<SimArgs>(words)?)
}

/// The spec that `splay run` has once it has drawn a seed, and before it looks at its machine.
fn for_any_machine(words: &[String]) -> Result<LocalSpec, Failure> {
    let mut task = RunTask::of(&parse::<RunArgs>(words)?);
    task.spec.common.seed.get_or_insert(5);
    task.resolve(false)?;
    Ok(task.spec)
}

fn local(words: &[String]) -> Result<LocalSpec, Failure> {
    let mut spec = for_any_machine(words)?;
    spec.engine.fill_defaults(spec.instances, spec.common.sandbox);
    Ok(spec)
}

/// The specs of random command lines that the engine accepts. Every sample is in at least one of them.
fn random_specs<E>(
    own: Samples,
    resolve: fn(&[String]) -> Result<RunSpec<E>, Failure>,
) -> Vec<(Vec<String>, RunSpec<E>)> {
    let rows = [COMMON, own].concat();
    let mut random = SplitMix64::new(1);
    let mut specs = Vec::new();
    for _ in 0..800 {
        let mut words = vec!["dir/app.lua".to_owned()];
        for row in &rows {
            if random.below(4) == 0 {
                words.push(row[random.below(row.len() as u32) as usize].to_owned());
            }
        }
        if random.below(2) == 0 {
            words.extend(["--", "-x", "it's", "", "--"].map(str::to_owned));
        }
        specs.extend(resolve(&words).map(|spec| (words, spec)));
    }
    for sample in rows.concat() {
        assert!(
            specs.iter().any(|(words, _)| words.iter().any(|word| word == sample)),
            "{sample} never works"
        );
    }
    specs
}

fn assert_round_trips<E: Engine + DeserializeOwned + PartialEq + Debug>(
    own: Samples,
    resolve: fn(&[String]) -> Result<RunSpec<E>, Failure>,
) {
    for (words, spec) in random_specs(own, resolve) {
        let repeat = spec.command_line();
        assert_eq!(resolve(&repeat[2..]).ok().as_ref(), Some(&spec), "{words:?} is repeated by {repeat:?}");
        let stored: RunSpec<E> = serde_json::from_str(&json!(spec).to_string()).unwrap();
        assert_eq!(stored, spec, "{words:?}");
    }
}

#[test]
fn a_simulation_survives_its_repeat_command_and_its_json_form() {
    assert_round_trips(SIM, simulated);
}

#[test]
fn a_local_run_survives_its_repeat_command_and_its_json_form() {
    assert_round_trips(LOCAL, local);
}

#[test]
fn a_child_process_resolves_a_local_run_as_the_command_would() {
    for (words, spec) in random_specs(LOCAL, for_any_machine) {
        let task = RunTask { spec: spec.clone(), ..RunTask::of(&parse(&words).unwrap()) };
        let arguments: Vec<String> = task.arguments().iter().map(|word| word.display().to_string()).collect();
        assert_eq!(for_any_machine(&arguments[1..]).unwrap(), spec, "{words:?}");
    }
}

#[test]
fn every_option_of_a_spec_has_samples() {
    let common = || Common::augment_args(Command::new("splay"));
    let sim = SearchRules::augment_args(Sim::augment_args(common()));
    for (command, own) in [(sim, SIM), (Local::augment_args(common()), LOCAL)] {
        let sampled: BTreeSet<&str> =
            COMMON.iter().chain(own).filter_map(|row| row[0][2..].split('=').next()).collect();
        for flag in command.get_arguments().filter_map(|flag| flag.get_long()) {
            assert!(sampled.contains(flag), "add a row for --{flag}");
        }
    }
}

fn split(line: &str) -> Vec<String> {
    line.split(' ').map(str::to_owned).collect()
}

#[test]
fn the_repeat_command_leaves_out_what_the_other_options_imply() {
    for (line, expected) in [
        ("app.lua --list-type head --list-size 3", "app.lua --list-type head --list-size 3"),
        ("app.lua --seed 1 --list-type head --latency 20ms --grace 5s --list-size 0", "app.lua"),
        ("app.lua -n 99 --sandbox --memory 20MiB --lua-states separate", "app.lua -n 99 --sandbox"),
        ("app.lua -n 99 --lua-states shared", "app.lua -n 99"),
        ("app.lua -n 99 --lua-states separate", "app.lua -n 99 --lua-states separate"),
    ] {
        assert_eq!(simulated(&split(line)).unwrap().command_line()[2..], split(expected), "{line}");
    }
    let run = local(&split("app.lua --seed 0 --jit on --workers 1 --first-port 20000")).unwrap();
    assert_eq!(run.command_line(), split("splay run app.lua --seed 0"));
}

#[test]
fn the_key_jit_is_true_only_if_the_compiler_is_forced_on() {
    for (flag, expected) in [
        ("--jit", json!([true, null])),
        ("--jit=auto", json!([false, null])),
        ("--jit=off", json!([false, true])),
    ] {
        let options = json!(simulated(&split(&format!("{flag} app.lua"))).unwrap());
        assert_eq!(json!([options["jit"], options["jit_off"]]), expected, "{flag}");
    }
}

/// The `options.json` of nine runs of release 0.6.0, which together have every key, without the two options that are gone.
fn released_options() -> impl Iterator<Item = (Vec<String>, Value)> {
    include_str!("0.6.0.jsonl").lines().map(|line| {
        let mut options = without(serde_json::from_str(line).unwrap(), &["seeding"]);
        if let Some(network) = options.get_mut("network").and_then(Value::as_object_mut) {
            network.remove("tcp");
        }
        let mut words: Vec<String> = serde_json::from_value(options["command_line"].clone()).unwrap();
        while let Some(at) = words.iter().position(|word| word == "--seeding" || word == "--tcp") {
            words.drain(at..at + 2);
        }
        for word in &mut words {
            match word.as_str() {
                "--port" => *word = "--first-port".to_owned(),
                "--runs" => *word = "--results".to_owned(),
                _ => {}
            }
        }
        (words, options)
    })
}

/// In a stored simulation, the port doesn't follow the seed.
fn simulated_on_one_port(words: &[String]) -> SimSpec {
    let mut words = words.to_vec();
    if !words.iter().any(|word| word.starts_with("--first-port")) {
        words.insert(1, "--first-port=20000".to_owned());
    }
    simulated(&words).unwrap()
}

fn without(mut options: Value, keys: &[&str]) -> Value {
    for key in keys {
        options.as_object_mut().unwrap().remove(*key).expect("the key is there");
    }
    options
}

/// The task of a `splay submit` command with the flags that the stored one has.
fn job_task(words: &[String]) -> JobTask {
    let flags = words[1..].join(" ").replace("--wait --results runs ", "").replace(" -- x", "");
    JobTask {
        app: words[0].clone().into(),
        flags: SubmissionFlags::try_from(split(&flags)).unwrap(),
        runs: Some("runs".into()),
        arguments: vec!["x".to_owned()],
        ..JobTask::default()
    }
}

#[test]
fn options_json_keeps_the_keys_and_values_of_release_0_6_0() {
    for (words, released) in released_options() {
        let mut ignored = vec!["version", "working_directory", "command_line"];
        let machines = released["machines"].as_str().map(str::to_owned);
        let today = match (words[1].as_str(), machines) {
            ("sim", _) => json!(SimSpec { has_default_limit: false, ..simulated_on_one_port(&words[2..]) }),
            ("run", None) => json!(local(&words[2..]).unwrap()),
            ("run", Some(machines)) => {
                let at = words.iter().position(|word| word == "--on").unwrap();
                let mut own = words.clone();
                let flags = own.drain(at..at + 4).collect();
                let today =
                    json!(TestbedSpec::on_machines(for_any_machine(&own[2..]).unwrap(), machines, flags));
                // They have never applied to other machines.
                ignored.extend(["first_port", "workers"]);
                assert!(today["first_port"].is_u64() && today["workers"].is_u64(), "{today}");
                today
            }
            (_, machines) => {
                let mut spec = collect_options(&job_task(&words[2..]), b"").unwrap().spec;
                spec.engine.machines = machines.unwrap();
                json!(spec)
            }
        };
        assert_eq!(without(today, &ignored), without(released, &ignored), "{words:?}");
    }
}

#[test]
fn a_simulation_that_release_0_6_0_stored_is_read_whole() {
    let stored = include_str!("0.6.0.jsonl").lines();
    for (line, (words, released)) in
        stored.zip(released_options()).filter(|(_, (words, _))| words[1] == "sim")
    {
        let spec: SimSpec = serde_json::from_str(line).unwrap();
        assert_eq!(without(json!(spec), &["command_line"]), without(released, &["command_line"]));
        let today = simulated_on_one_port(&words[2..]);
        assert_eq!((spec.common, spec.engine, spec.groups), (today.common, today.engine, today.groups));
    }
}

#[test]
fn a_job_is_repeated_with_its_own_kind_of_time_limit_and_the_seed_that_it_drew() {
    for flags in
        ["--for 5s --strict --label a --label b --longitude -7 --latitude 4 --distance 9", "--strict"]
    {
        let task =
            JobTask { app: "app.lua".into(), flags: split(flags).try_into().unwrap(), ..JobTask::default() };
        let first = collect_options(&JobTask { runs: Some("runs".into()), ..task.clone() }, b"").unwrap();
        let repeat = first.spec.command_line();
        let (repeated_flags, outputs) = repeat[3..].split_at(repeat.len() - 5);
        assert_eq!(outputs, ["--wait", "--results=runs"]);
        let again = JobTask { flags: repeated_flags.to_vec().try_into().unwrap(), ..task.clone() };
        assert_eq!(again.flags.ends_at_limit(), task.flags.ends_at_limit(), "{repeat:?}");
        assert_eq!(collect_options(&again, b"").unwrap().submission, first.submission, "{repeat:?}");
    }
}

#[test]
fn the_values_of_a_jobs_variables_are_on_no_command_line() {
    let flags = split("--env KEY=secret").try_into().unwrap();
    let task = JobTask { app: "app.lua".into(), flags, ..JobTask::default() };
    let repeat = collect_options(&task, b"").unwrap().spec.command_line();
    let words = format!("{repeat:?} {:?}", task.arguments());
    assert!(words.contains("KEY") && !words.contains("secret"), "{words}");
    assert_eq!(task.variable().1, r#"["KEY=secret"]"#);
}
