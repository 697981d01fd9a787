//! Upgrades a real testbed of the preceding release in the order of docs/operating/upkeep.md, and counts every line and sample.
//!
//! The test builds that release from the repository's history, unless `SPLAY_OLD_PROGRAMS` names a folder with its three
//! programs. After each release, point [`PRECEDING`] at it.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use rustix::process::Signal;
use serde_json::{Value, json};

use crate::support::testbed::programs;
use crate::support::{Outcome, Running, Workspace, free_ports};

/// The preceding release, and its commit.
const PRECEDING: (&str, &str) = ("0.8.0", "157cf893");

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// Prints a line and records a sample in each step, ten times a second. The arguments are the instances' numbers of steps.
const COUNTING: &str = r#"
require "splay.base"
local measure = require "splay.measure"
events.run(function()
  for step = 1, tonumber(arg[job.position] or arg[1]) do
    print("line " .. step)
    measure.record("step", step)
    events.sleep(0.1)
  end
end)
"#;

/// Prints its site and its cores. Eight threads that each compute for half a second take as long as the cores allow.
const SETTINGS: &str = r#"
require "splay.base"
local cpu, groups = require "splay.cpu", require "splay.groups"
events.run(function()
  local began, left = misc.time(), 8
  for _ = 1, left do
    events.thread(function() cpu.spend(0.5) left = left - 1 end)
  end
  while left > 0 do events.sleep(0.01) end
  print(groups.site() .. " " .. math.floor(4 / (misc.time() - began) + 0.5))
end)
"#;

/// `None`: this checkout doesn't have the release's commit.
fn old_programs() -> Option<PathBuf> {
    if let Some(folder) = std::env::var_os("SPLAY_OLD_PROGRAMS") {
        return Some(folder.into());
    }
    let succeeds = |command: &mut Command| command.status().expect("the program is installed").success();
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("release-{}", PRECEDING.1));
    let (archive, unpacked) = (folder.with_extension("tar"), folder.join("unpacked"));
    if !unpacked.exists() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        if !succeeds(Command::new("git").current_dir(root).args(["archive", PRECEDING.1, "-o"]).arg(&archive))
        {
            splay_testing::skip("needs the repository's history, or SPLAY_OLD_PROGRAMS");
            return None;
        }
        tar::Archive::new(File::open(&archive).unwrap()).unpack(&folder).unwrap();
        // It pins a toolchain that needn't be installed.
        fs::remove_file(folder.join("rust-toolchain.toml")).unwrap();
        fs::rename(&archive, &unpacked).unwrap();
    }
    let mut cargo = Command::new(env!("CARGO"));
    cargo.current_dir(&folder).args(["build", "--locked", "--workspace", "--bins", "--target-dir", "target"]);
    assert!(succeeds(&mut cargo), "release {} doesn't build in {}", PRECEDING.0, folder.display());
    Some(folder.join("target/debug"))
}

/// A controller and three splayds with two seats each. Each method takes the folder of the programs to use.
struct Lab {
    workspace: Workspace,
    first_port: u16,
    processes: BTreeMap<String, Running>,
}

impl Lab {
    fn command(&self, folder: &Path, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = Command::new(folder.join(words.next().expect("a program")));
        command.args(words).current_dir(self.workspace.path()).env("XDG_CONFIG_HOME", self.workspace.path());
        command
    }

    fn run(&self, folder: &Path, line: &str) -> Outcome {
        let mut command = assert_cmd::Command::from_std(self.command(folder, line));
        command.timeout(Duration::from_secs(180));
        Outcome::of(command)
    }

    fn json(&self, folder: &Path, line: &str) -> Value {
        serde_json::from_str(&self.run(folder, &format!("{line} --json")).ended(0).out).expect("JSON")
    }

    fn start(&mut self, name: &str, folder: &Path, line: &str) {
        let log = File::create(self.workspace.path().join(format!("{name}.log"))).unwrap();
        let child = self.command(folder, line).stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        self.processes.insert(name.to_owned(), Running::new(child));
    }

    fn stop(&mut self, name: &str) {
        let process = self.processes.remove(name).expect("it was started");
        process.signal(Signal::TERM);
        process.wait();
    }

    fn start_controller(&mut self, folder: &Path) {
        let line = format!("splay-controller serve --data data --listen 127.0.0.1:{}", self.first_port);
        self.start("controller", folder, &line);
        self.wait_until("the controller listens", || {
            self.workspace.read("controller.log").contains("listening on")
        });
    }

    fn start_splayd(&mut self, number: u16, folder: &Path) {
        let (name, first) = (format!("lab-{number}"), self.first_port + 20 * number);
        let line = format!(
            "splayd run --join @join --name {name} --data-directory {}/{name} --address 127.0.0.1 --max-instances 2 --ports {first}-{}",
            self.workspace.path().display(),
            first + 19
        );
        self.start(&name, folder, &line);
    }

    fn log_in(&self, folder: &Path) {
        let log = self.workspace.read("controller.log");
        let after = |text: &str| log.split_once(text).expect(text).1.split([' ', ',', '\n']).next().unwrap();
        let line = format!(
            "splay login {} -u admin --fingerprint {} --password-stdin",
            after("reached at "),
            after("sha256 ")
        );
        let mut command = assert_cmd::Command::from_std(self.command(folder, &line));
        command.write_stdin(after("user admin, password "));
        Outcome::of(command).ended(0);
    }

    fn submit(&self, folder: &Path, options: &str) -> String {
        self.run(folder, &format!("splay submit --detach --factor 1 {options}"))
            .ended(0)
            .out
            .trim()
            .to_owned()
    }

    #[track_caller]
    fn wait_until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let give_up = Instant::now() + Duration::from_secs(180);
        while !holds() {
            assert!(
                Instant::now() < give_up,
                "never happened: {what}\n{}",
                self.workspace.read("controller.log")
            );
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    /// By instance, the lines that it printed and the texts of its samples.
    fn output(&self, folder: &Path, job: &str) -> BTreeMap<u64, [Vec<String>; 2]> {
        let mut output: BTreeMap<u64, [Vec<String>; 2]> = BTreeMap::new();
        for line in
            self.run(folder, &format!("splay logs {job} --follow --kind out --json")).ended(0).out.lines()
        {
            let line: Value = serde_json::from_str(line).expect("JSON");
            let own = output.entry(line["position"].as_u64().unwrap()).or_default();
            own[usize::from(line["is_sample"] == true)].push(line["text"].as_str().unwrap().to_owned());
        }
        output
    }
}

/// The output of [`COUNTING`], given the number of steps of each instance.
fn counted(steps: &[u32]) -> BTreeMap<u64, [Vec<String>; 2]> {
    let texts = |steps: u32| {
        ["line", "measured step"].map(|text| (1..=steps).map(|step| format!("{text} {step}")).collect())
    };
    (1..).zip(steps.iter().copied().map(texts)).collect()
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn an_upgrade_loses_no_job_line_or_sample() {
        let Some(old) = &old_programs() else { return };
        let new = &programs().parent().expect("in a folder").to_owned();
        let mut lab =
            Lab { workspace: Workspace::new(), first_port: free_ports(80), processes: BTreeMap::new() };
        lab.workspace.write("counting.lua", COUNTING);
        lab.workspace.write("settings.lua", SETTINGS);
        lab.workspace.write("late.trace", "0\n0\n0\n45\n");
        lab.workspace.write("sites.csv", ",Paris,Tokyo,Lima\nParis,0,5,5\nTokyo,5,0,5\nLima,5,5,0\n");

        lab.start_controller(old);
        lab.log_in(old);
        let token = lab.run(old, "splay-controller token create --data data --uses 4").ended(0).out;
        lab.workspace
            .write("join", token.split_whitespace().find(|word| word.starts_with("splay-join:")).unwrap());
        for number in 1..=3 {
            lab.start_splayd(number, old);
        }
        lab.wait_until("three splayds", || {
            lab.json(old, "splay nodes --online").as_array().unwrap().len() == 3
        });
        for (line, advice) in [
            ("splayd join @join --data-directory early", "upgrade the controller"),
            ("splay submit counting.lua", "submit jobs with the controller's release"),
        ] {
            let outcome = lab.run(new, line);
            assert!(outcome.err.contains(advice), "{outcome:#?}");
        }

        // The fourth instance of the running job needs an order from the new controller.
        let running = lab
            .submit(old, "counting.lua --churn late.trace --splayd lab-1 --splayd lab-2 -- 600 600 600 50");
        let spooled = lab.submit(old, "counting.lua -n 2 --splayd lab-3 -- 150");
        let queued = lab.submit(
            old,
            "settings.lua --groups replicas=4:cores=2@Lima+Tokyo,clients=2@Paris --cores 4 --topology sites.csv \
             --queue 30 --queueing fifo --check-time 2.5s",
        );
        let job = |lab: &Lab, folder: &Path, id: &str| lab.json(folder, &format!("splay job {id}"));
        lab.wait_until("two jobs run", || {
            job(&lab, old, &running)["running"] == 3 && job(&lab, old, &spooled)["running"] == 2
        });
        assert_eq!(job(&lab, old, &queued)["state"], "queued");

        // One job ends while there is no controller, and only the successor of its splayd can deliver its reports.
        lab.stop("controller");
        let ledger = format!("lab-3/jobs/{spooled}/ledger");
        lab.wait_until("a job ends in the spool", || lab.workspace.read(&ledger).contains("done"));
        lab.stop("lab-3");
        lab.start_controller(new);
        assert_eq!(
            job(&lab, new, &running)["churn"]["done"],
            3,
            "the last start has to come after the upgrade"
        );
        assert_eq!(job(&lab, new, &spooled)["state"], "running");
        lab.start_splayd(3, new);
        let outcome = lab.run(old, "splay submit counting.lua");
        assert!(outcome.err.contains("submit jobs with the controller's release"), "{outcome:#?}");
        lab.wait_until("the old splayds report usage", || {
            job(&lab, new, &running)["members"][0]["current_usage"].is_object()
        });

        lab.wait_until("the running job ends", || job(&lab, new, &running)["state"] == "ended");
        lab.wait_until("the queued job waits for the upgrade", || {
            job(&lab, new, &queued)["why"].to_string().contains("2 have yet to be upgraded")
        });
        for number in [1, 2] {
            lab.run(new, &format!("splay node lab-{number} --drain --wait")).ended(0);
            lab.stop(&format!("lab-{number}"));
            lab.start_splayd(number, new);
            lab.run(new, &format!("splay node lab-{number} --undrain")).ended(0);
        }
        lab.wait_until("the queued job ends", || job(&lab, new, &queued)["state"] == "ended");

        for (id, instances, release) in
            [(&running, 4, PRECEDING.0), (&spooled, 2, PRECEDING.0), (&queued, 6, RELEASE)]
        {
            let job = job(&lab, new, id);
            let found = json!([job["state"], job["finished"], job["failed"], job["releases"]]);
            assert_eq!(found, json!(["ended", instances, 0, [release]]), "{job:#}");
        }
        assert_eq!(lab.output(new, &running), counted(&[600, 600, 600, 50]));
        assert_eq!(lab.output(new, &spooled), counted(&[150, 150]));
        let printed = Vec::from_iter(lab.output(new, &queued).into_values().flatten().flatten());
        assert_eq!(printed, ["Lima 2", "Tokyo 2", "Lima 2", "Tokyo 2", "Paris 4", "Paris 4"]);
        let submission = &job(&lab, new, &queued)["submission"];
        let found = json!([
            submission["emulation"]["queue"],
            submission["emulation"]["queueing"],
            submission["check_time"]
        ]);
        assert_eq!(found, json!([30, "fifo", 2.5]));
    }
}
