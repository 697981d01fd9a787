//! A command reads one version of each file, and programs see the same paths on every machine.

use rustix::process::Signal;
use splay_model::seed::SplitMix64;

use crate::support::experiment::{column, experiment, says};
use crate::support::testbed::inside;
use crate::support::{Outcome, Running, Workspace, eventually, splay};

/// Lua code that waits until [`with_edits`] has saved its edits. Only the first run has to wait.
fn wait_for_edits(workspace: &Workspace) -> String {
    let folder = workspace.path().display();
    format!("os.execute 'cd {folder}; touch begun; until [ -e edited ]; do sleep 0.01; done'\n")
}

/// Runs `splay LINE` on one core, so that its runs follow each other, and changes files while the first one waits.
fn with_edits(workspace: &Workspace, line: &str, edits: &[(&str, &str)]) -> Outcome {
    std::thread::scope(|scope| {
        let command = scope.spawn(|| {
            let mut one = rustix::thread::CpuSet::new();
            one.set(rustix::thread::sched_getcpu());
            rustix::thread::sched_setaffinity(None, &one).unwrap();
            splay(workspace, line)
        });
        eventually("the first run", || workspace.path().join("begun").exists() || command.is_finished());
        for (name, text) in edits {
            workspace.write(name, text);
        }
        workspace.write("edited", "");
        command.join().unwrap()
    })
}

/// The last line of instance 1 in each seed.
fn last_lines(workspace: &Workspace) -> Vec<String> {
    let seeds: Vec<serde_json::Value> = serde_json::from_str(&workspace.result("seeds.json")).unwrap();
    seeds.iter().map(|seed| seed["last_line"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn all_seeds_read_the_first_version_of_every_kind_of_file() {
    let workspace = Workspace::new();
    let program = format!(
        "require 'splay.base'
         local seen = {{ require 'module', dofile 'plain.lua', io.open('data.txt'):read(), tostring(io.open 'late.txt'),
           tostring((pcall(require, 'late'))) }}
         {}
         events.run(function() events.sleep(2) print(table.concat(seen, ' ')) end)",
        wait_for_edits(&workspace)
    );
    let first = [
        ("app.lua", &program[..]),
        ("module.lua", "return 1"),
        ("plain.lua", "return 2"),
        ("data.txt", "3"),
        ("f.faults", "at 1s crash {2}"),
        ("net.csv", "from,to,latency_ms\na,b,30\n"),
    ];
    for (name, text) in first {
        workspace.write(name, text);
    }
    let edits = [
        ("app.lua", "print 'edited'"),
        ("module.lua", "return 10"),
        ("plain.lua", "return 20"),
        ("data.txt", "30"),
        ("f.faults", "at 1s crash {1}"),
        ("net.csv", "no topology"),
        ("late.txt", ""),
        ("late.lua", ""),
    ];
    let line = "sim app.lua -n 2 --seeds 1-3 --faults f.faults --topology net.csv";
    let outcome = with_edits(&workspace, line, &edits).ended(0);
    assert_eq!(last_lines(&workspace), ["1 2 3 nil false"; 3]);
    for (name, _) in first {
        says(&outcome, &format!("{name} changed"));
    }
}

#[test]
fn a_hunt_saves_the_files_that_failed() {
    let workspace = Workspace::new();
    let program = format!(
        "require 'splay.base'
         local check, messages = require 'splay.check', require 'splay.messages'
         local most, seen, is_safe = tonumber(io.open('most.txt'):read()), {{}}, true
         if job.position == 2 then {} end
         function messages.on.item(_, id)
           seen[id] = (seen[id] or 0) + 1
           is_safe = is_safe and seen[id] <= most
         end
         check.always('at most once', function() return is_safe end)
         events.run(function()
           for n = 1, 20 do events.sleep(0.1) messages.broadcast(job.nodes, 'item', n .. '/' .. job.position) end
         end)",
        wait_for_edits(&workspace)
    );
    workspace.write("app.lua", &program);
    workspace.write("most.txt", "1");
    let edits = [("app.lua", "print 'fixed'"), ("most.txt", "99")];
    let hunt = with_edits(&workspace, "hunt app.lua -n 2 --for 3s --count 20 --kinds duplicate", &edits);
    says(&hunt.ended(1), "app.lua changed while this command ran");
    assert_eq!(workspace.result("program/app.lua"), program);
    says(&splay(&workspace, "replay --saved runs/app/latest/found.rec").ended(0), "violates `at most once`");
}

#[test]
fn a_sweep_keeps_its_data_and_the_next_one_measures_the_edit() {
    let workspace = Workspace::new();
    let program = format!(
        "require 'splay.base' local weight = tonumber(io.open('weight.txt'):read())
         {} events.run(function() require 'splay.measure'('weight', weight) end)",
        wait_for_edits(&workspace)
    );
    workspace.write("app.lua", &program);
    workspace.write("weight.txt", "3");
    workspace.write("e.toml", "app = 'app.lua'\ninstances = 1\nseeds = '1-3'\n");
    let sweep = with_edits(&workspace, "experiment run e.toml -j 1", &[("weight.txt", "5")]).ended(0);
    says(&sweep, "weight.txt changed during the sweep");
    assert_eq!(column(&workspace, "weight"), ["3"; 3]);
    experiment(&workspace, &["run", "e.toml"]).ended(0);
    assert_eq!(column(&workspace, "weight"), ["5"; 3]);
}

#[test]
fn a_program_sees_its_own_writes_and_those_of_its_shell_commands() {
    let workspace = Workspace::with(
        "local function read(path) local file = io.open(path) return file and file:read() or 'none' end
         local own, number = arg[1] .. '/own.txt', tostring(math.random(1e9))
         read(own)
         local file = io.open(own, 'w') file:write(number) file:close()
         read 'made.txt'
         os.execute('sh make.sh ' .. number)
         local made = read 'made.txt'
         os.execute 'sh clean.sh'
         print(read(own) == number, made == number, read 'made.txt')",
    );
    workspace.write("own.txt", "old");
    workspace.write("make.sh", "echo $1 >made.txt; touch begun");
    workspace.write("clean.sh", "rm made.txt");
    let line = format!("sim app.lua --seeds 1-3 -- {}", workspace.path().display());
    let outcome = with_edits(&workspace, &line, &[]).ended(0);
    assert_eq!(last_lines(&workspace), ["true\ttrue\tnone"; 3]);
    assert!(!outcome.err.contains("changed"), "{outcome:#?}");
}

/// Commands that put other content at `data/now.txt`. Most leave the times of that content alone.
const REPLACEMENTS: [&str; 8] = [
    "ln -sf ../old/N/now.txt data/now.txt",
    "ln -f old/N/now.txt data/now.txt",
    "rm -f data/now.txt; cp -p old/N/now.txt data",
    "rm -f data/now.txt",
    "mv data gone-N; mv old/N data",
    "mv data gone-N; ln -s old/N data",
    "echo N >data/now.txt; touch -r app.lua data/now.txt",
    "true",
];

/// The reference is `splay lua`, which has no snapshot.
#[test]
#[ignore = "full tier: slow"]
fn a_program_sees_whatever_its_shell_commands_put_in_place() {
    const STEPS: u64 = 6;
    for seed in 1..=20 {
        let mut random = SplitMix64::new(seed);
        let mut program = "local seen = {}
            local function read() local file = io.open 'data/now.txt' seen[#seen + 1] = file and file:read() or '-' end\n"
            .to_owned();
        let workspaces = [Workspace::new(), Workspace::new()];
        for step in 0..STEPS {
            let command = REPLACEMENTS[random.next_u64() as usize % REPLACEMENTS.len()];
            for workspace in &workspaces {
                std::fs::create_dir_all(workspace.path().join(format!("old/{step}"))).unwrap();
                workspace.write(&format!("old/{step}/now.txt"), &format!("old {step}"));
                workspace.write(&format!("{step}.sh"), &command.replace('N', &step.to_string()));
            }
            // Half of the programs read the file before their first command.
            if step == 0 && seed % 2 == 0 {
                program.push_str("read()\n");
            }
            let call =
                ["os.execute('sh N.sh')", "io.popen('sh N.sh'):close()"][random.next_u64() as usize % 2];
            program.push_str(&format!("{} read()\n", call.replace('N', &step.to_string())));
        }
        program.push_str("print(table.concat(seen, ', '))");
        for workspace in &workspaces {
            std::fs::create_dir(workspace.path().join("data")).unwrap();
            workspace.write("data/now.txt", "first");
            workspace.write("app.lua", &program);
        }
        let expected = splay(&workspaces[0], "lua app.lua").ended(0).out;
        let simulated = splay(&workspaces[1], "sim app.lua").ended(0);
        assert_eq!(simulated.lines(), [expected.trim_end()], "seed {seed}");
    }
}

#[test]
fn a_run_sees_the_work_that_its_command_has_left_to_an_earlier_run() {
    for call in ["os.execute 'sh make.sh'", "io.popen 'sh make.sh':close()"] {
        // The first run doesn't read the result, and the later ones' command has nothing to do.
        let workspace = Workspace::with(&format!(
            "local is_first = io.open('now.txt'):read() and io.popen('ls made 2>&-'):read '*a' == ''
             {call}
             print(is_first or io.open('now.txt'):read())"
        ));
        workspace.write("now.txt", "light");
        workspace.write("heavy.txt", "heavy");
        workspace.write("make.sh", "[ -e made ] || ln -sf heavy.txt now.txt; touch made");
        with_edits(&workspace, "sim app.lua --seeds 1-3", &[]).ended(0);
        assert_eq!(last_lines(&workspace), ["true", "heavy", "heavy"]);
    }
}

#[test]
fn a_module_is_the_work_of_a_command_that_names_it() {
    for (command, loaded) in [("cp new.lua part.lua", "2"), ("sh make.sh", "1")] {
        let workspace = Workspace::with(&format!(
            "require 'part' package.loaded.part = nil os.execute '{command}' print((require 'part'))"
        ));
        workspace.write("part.lua", "return 1");
        workspace.write("new.lua", "return 2");
        workspace.write("make.sh", "cp new.lua part.lua");
        let outcome = splay(&workspace, "sim app.lua").ended(0);
        assert_eq!(outcome.lines(), [loaded]);
        says(&outcome, "warning: part.lua changed");
    }
}

#[test]
fn a_command_can_write_a_module_that_has_not_been_read() {
    let workspace = Workspace::with("os.execute 'sh make.sh' print((require 'part'))");
    workspace.write("part.lua", "return 1");
    workspace.write("make.sh", "echo return 2 >part.lua");
    assert_eq!(splay(&workspace, "sim app.lua").ended(0).lines(), ["2"]);
}

#[test]
fn a_sweep_keeps_the_runs_that_switch_a_link() {
    let workspace = Workspace::with(
        "require 'splay.base'
         os.execute('sh switch.sh ' .. arg[1])
         events.run(function() require 'splay.measure'('weight', tonumber(io.open('now.txt'):read())) end)",
    );
    workspace.write("light", "1");
    workspace.write("heavy", "9");
    workspace.write("switch.sh", "ln -sf ${1#*=} now.txt");
    workspace.write(
        "e.toml",
        "app = 'app.lua'\ninstances = 1\nseeds = '1-2'\n[arguments]\nload = ['light', 'heavy']\n",
    );
    experiment(&workspace, &["run", "e.toml", "-j", "1"]).ended(0);
    assert_eq!(column(&workspace, "load"), ["light", "heavy", "light", "heavy"]);
    assert_eq!(column(&workspace, "weight"), ["1", "9", "1", "9"]);
}

#[test]
fn a_recording_contains_a_file_that_a_command_named_first() {
    let workspace = Workspace::with("os.execute 'test -e data.txt' print(io.open('data.txt'):read())");
    workspace.write("data.txt", "7");
    splay(&workspace, "sim app.lua --record r.rec").ended(0);
    std::fs::remove_file(workspace.path().join("data.txt")).unwrap();
    says(&splay(&workspace, "replay r.rec").ended(0), "as recorded");
}

#[test]
#[ignore = "full tier: runs in real time"]
fn all_jobs_of_a_sweep_get_the_same_files() {
    let workspace = Workspace::new();
    let sums = [("data/edited", "read 'edited'", "1"), ("data", "read 'edited' + read 'deep/removed'", "11")];
    for (sent, expression, sum) in sums {
        let program = format!(
            "require 'splay.base'
             local function read(name) return tonumber(io.open('data/' .. name):read()) end
             events.run(function() require 'splay.measure'('sum', {expression}) events.exit() end)"
        );
        workspace.write("app.lua", &program);
        workspace.write(
            "e.toml",
            &format!("app = 'app.lua'\nengine = 'testbed'\ninstances = 1\nseeds = '1-3'\nfile = '{sent}'\n"),
        );
        let script = "rm -rf runs data; mkdir -p data/deep; echo 1 >data/edited; echo 10 >data/deep/removed
            splay experiment run e.toml -j 1 & sweep=$!
            until splay jobs | grep -qE 'running|ended'; do kill -0 $sweep; sleep 0.02; done
            echo 2 >data/edited; rm -r data/deep
            wait $sweep";
        says(&inside(&workspace, 1, script).ended(0), "data/edited changed during the sweep");
        assert_eq!(column(&workspace, "sum"), [sum; 3]);
    }
}

#[test]
fn a_run_says_when_it_has_read_two_versions() {
    let workspace = Workspace::with("print(io.open('data.txt'):read()) os.execute 'sh update.sh'");
    workspace.write("data.txt", "1");
    workspace.write("update.sh", "echo 22 >data.txt");
    let outcome = splay(&workspace, "sim app.lua -n 2").ended(0);
    assert_eq!(outcome.lines(), ["1", "22"]);
    says(&outcome, "warning: data.txt changed after the program had started a shell command");
}

#[test]
fn a_change_to_a_file_that_is_too_large_to_copy_is_an_error() {
    let workspace = Workspace::new();
    workspace.write("app.lua", &format!("io.open('image'):read(1) {}", wait_for_edits(&workspace)));
    std::fs::File::create(workspace.path().join("image")).unwrap().set_len(1 << 30).unwrap();
    let outcome = with_edits(&workspace, "sim app.lua --seeds 1-2", &[("image", "other")]).ended(3);
    says(&outcome, "too large to copy");
}

#[test]
fn the_interpreter_reads_files_as_they_are() {
    let workspace = Workspace::new();
    let wait = wait_for_edits(&workspace);
    workspace.write(
        "app.lua",
        &format!("print((require 'a')) {wait} package.loaded.a = nil print((require 'a'))"),
    );
    workspace.write("a.lua", "return 1");
    assert_eq!(with_edits(&workspace, "lua app.lua", &[("a.lua", "return 2")]).ended(0).out, "1\n2\n");
}

#[test]
fn a_program_from_a_pipe_reaches_every_seed_and_the_recording() {
    let workspace = Workspace::new();
    let piped = |words: &[&str]| {
        let mut command = workspace.splay(&[&["sim", "/dev/stdin"], words].concat());
        command.write_stdin("print 'from the pipe'");
        Outcome::of(command).ended(0)
    };
    assert_eq!(piped(&["--seeds", "1-2"]).out.matches("from the pipe").count(), 2);
    piped(&["--record", "r.rec"]);
    says(&splay(&workspace, "replay r.rec").ended(0), "as recorded");
}

#[test]
fn a_command_removes_its_snapshot() {
    let (workspace, temporary) = (Workspace::with("require 'chord'"), Workspace::new());
    for line in ["sim app.lua --record r.rec", "sim app.lua --seeds 1-2", "replay r.rec"] {
        let mut command = workspace.splay(&line.split(' ').collect::<Vec<_>>());
        command.env("TMPDIR", temporary.path());
        Outcome::of(command).ended(0);
        assert_eq!(std::fs::read_dir(temporary.path()).unwrap().count(), 0, "{line}");
    }
}

#[test]
fn a_hangup_leaves_no_copies() {
    let program = "require 'splay.base'
        require 'splay.check'.always('true', function() return true end)
        os.execute 'touch begun'
        events.run(function() while true do events.sleep(0.001) end end)";
    let lines = [
        "sim app.lua --for 1000h",
        "sim app.lua --for 1000h --seeds 1-2",
        "hunt app.lua -n 1 --for 1000h",
        "run app.lua",
    ];
    for line in lines {
        // The shared temporary folder has the copies of killed processes, whose numbers get reused.
        let (workspace, temporary) = (Workspace::with(program), Workspace::new());
        let mut command = workspace.background(&line.split(' ').collect::<Vec<_>>());
        let running = Running::new(command.env("TMPDIR", temporary.path()).spawn().unwrap());
        let has_copies = || {
            let mut entries = std::fs::read_dir(temporary.path()).unwrap().flatten();
            entries.any(|entry| entry.file_name().to_string_lossy().starts_with("splay-files-"))
        };
        eventually("the program starts", || workspace.path().join("begun").exists());
        assert!(has_copies(), "{line}");
        running.signal(Signal::HUP);
        let outcome = running.wait();
        assert!(outcome.status != Some(0) && !has_copies(), "{line}: {outcome:#?}");
    }
}

#[test]
fn a_bundled_application_has_the_same_recording_for_every_user() {
    let workspace = Workspace::new();
    let record_as = |user: &str| {
        let mut command = workspace.splay(&["sim", "swarm", "-n", "6", "--record", "r.rec"]);
        command.env("HOME", workspace.path().join(user)).env_remove("XDG_CACHE_HOME");
        Outcome::of(command).ended(0);
        std::fs::read(workspace.path().join("r.rec")).unwrap()
    };
    assert!(record_as("al") == record_as("someone.with.a.much.longer.name"));
}

#[test]
fn verify_shows_a_program_its_original_paths() {
    let program = "require 'splay.base'
        print(arg[0], package.path, debug.getinfo(1).source, debug.getinfo(require 'lib.part').source)
        print(select(2, pcall(require 'lib.part')), select(2, pcall(require, 'absent')))
        print(io.open(arg[0]:gsub('app.lua$', 'data.txt') .. ''):read())
        events.run(function() require 'splay.measure'('one', 1) end)";
    for is_absolute in [false, true] {
        let (author, reviewer) = (Workspace::new(), Workspace::new());
        std::fs::create_dir_all(author.path().join("study/lib")).unwrap();
        author.write("study/app.lua", program);
        author.write("study/lib/part.lua", "return function() error 'here' end");
        author.write("study/data.txt", "7");
        author.write("study/e.toml", "app = 'app.lua'\ninstances = 1\nseeds = '1-2'\n");
        let file = if is_absolute { author.path().join("study/e.toml") } else { "study/e.toml".into() };
        let archive = reviewer.path().join("e.tar.gz");
        experiment(&author, &["run", file.to_str().unwrap()]).ended(0);
        experiment(&author, &["pack", file.to_str().unwrap(), "-o", archive.to_str().unwrap()]).ended(0);
        drop(author);
        says(&experiment(&reviewer, &["verify", "e.tar.gz"]).ended(0), "every recording is the same");
    }
}
