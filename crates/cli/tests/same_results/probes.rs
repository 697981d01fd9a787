//! Runs the probes of `probes.lua` on both sides of 64 instances, and with both kinds of Lua states.

use crate::support::testbed::inside;
use crate::support::{Outcome, Workspace};

const SOURCE: &str = include_str!("probes.lua");

/// Probes that pass everywhere, without a warning.
const EVERYWHERE: &[&str] = &[
    "changed_libraries",
    "errors_of_raw_functions",
    "job_as_defaults",
    "job_assigned",
    "job_changed_list",
    "job_copied",
    "job_encoded",
    "job_foreach",
    "job_loaded",
    "job_next",
    "job_pairs",
    "job_rawget",
    "job_rawset",
    "job_with_defaults",
    "job_without_metatable",
    "metatables_of_sockets",
    "modules",
    "random_numbers",
    "replaced_random",
    "settings_of_libraries",
    "strict_globals",
    "string_methods",
];

/// The same, but they need functions that the sandbox lacks.
const OUTSIDE_THE_SANDBOX: &[&str] = &[
    "debug_job",
    "debug_string_methods",
    "ffi_anonymous_metatype",
    "ffi_same_declarations",
    "finaliser_at_the_end",
];

/// Probes that need separate states, each with a part of what a shared state says instead.
const SEPARATE: &[(&str, &str)] = &[
    ("compiler", "jit.on()"),
    ("debug_hook", "debug.sethook"),
    ("debug_metatable_of_numbers", "debug.setmetatable"),
    ("debug_metatable_of_strings", "debug.setmetatable"),
    ("debug_registry", "debug.getregistry"),
    ("ffi_finaliser", "ffi.gc"),
    ("ffi_metatype", "ffi.metatype"),
    ("ffi_other_declarations", "ffi.cdef"),
    ("memory", "collectgarbage(\"count\")"),
    ("memory_by_gcinfo", "gcinfo()"),
    ("metatable_of_files", "standard files"),
    ("stopped_collector", "cannot stop"),
    ("tuned_collector", "tune"),
    ("weak_tables", "skipped a collection"),
];

fn probe(name: &str, engine: &str, size: usize, options: &[&str]) -> Outcome {
    let workspace = Workspace::with(SOURCE);
    let mut command = workspace.splay(&[engine, "app.lua", "-n", &size.to_string(), "--for=20s"]);
    command.args(options).args(["--", name]);
    Outcome::of(command)
}

/// Asserts that each probe passes on all instances without a warning, in each of the runs.
#[track_caller]
fn assert_pass(names: &[&str], runs: &[(&str, usize, &[&str])]) {
    let mut faults = Vec::new();
    for name in names {
        for &(engine, size, options) in runs {
            let outcome = probe(name, engine, size, options);
            let lines = outcome.lines();
            if outcome.status != Some(0) || lines != vec!["ok"; size] || outcome.err.contains("warning") {
                let wrong = lines.iter().find(|line| **line != "ok");
                faults
                    .push(format!("{name}, {engine} -n {size} {options:?}: {wrong:?}\n{:.300}", outcome.err));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}", faults.join("\n"));
}

#[test]
#[ignore = "full tier: slow"]
fn every_probe_is_listed() {
    let mut defined = Vec::new();
    for line in SOURCE.lines() {
        defined.extend(line.strip_prefix("function probes.").and_then(|rest| rest.split('(').next()));
    }
    let mut listed = [EVERYWHERE, OUTSIDE_THE_SANDBOX].concat();
    listed.extend(SEPARATE.iter().map(|(name, _)| *name));
    defined.sort_unstable();
    listed.sort_unstable();
    assert_eq!(defined, listed);
}

#[test]
#[ignore = "full tier: slow"]
fn with_long_lists_in_separate_states() {
    assert_pass(&["job_with_defaults"], &[("sim", 257, &["--lua-states=separate"])]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn on_real_sockets() {
    assert_pass(&[EVERYWHERE, OUTSIDE_THE_SANDBOX].concat(), &[("run", 3, &[]), ("run", 65, &[])]);
    assert_pass(EVERYWHERE, &[("run", 3, &["--sandbox"])]);
}

#[test]
#[ignore = "full tier: runs in real time"]
fn on_a_testbed() {
    let workspace = Workspace::with(SOURCE);
    let names = ["job_copied", "job_encoded", "job_rawget", "job_with_defaults", "job_without_metatable"];
    let script =
        format!("for name in {}; do splay submit app.lua -n 2 --wait -- $name; done", names.join(" "));
    let outcome = inside(&workspace, 1, &script).ended(0);
    let passed = outcome.out.lines().filter(|line| line.ends_with(" ok")).count();
    assert_eq!(passed, 2 * names.len(), "{}", outcome.out);
}

#[test]
#[ignore = "full tier: slow"]
fn a_shared_state_names_the_remedy_for_what_it_cannot_do() {
    for (name, expected) in SEPARATE {
        assert_pass(&[name], &[("sim", 64, &[]), ("sim", 65, &["--lua-states=separate"])]);
        for (size, options) in [(65, &[][..]), (2, &["--lua-states=shared"])] {
            let outcome = probe(name, "sim", size, options);
            let is_explanation = |line: &str| {
                line.contains("app.lua:")
                    && line.contains(expected)
                    && line.ends_with("use --lua-states separate")
            };
            let said = format!("{}{}", outcome.out, outcome.err);
            assert!(said.lines().any(is_explanation), "{name}, -n {size}: {:.600}", outcome.err);
        }
    }
}

/// With the same setting, one more node costs an instance one more entry of its list, and nothing else.
#[test]
#[ignore = "full tier: slow"]
fn memory_has_no_step_at_65_instances() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        events.run(function()
          events.sleep(0.01)
          collectgarbage()
          if job.position == 1 then print(collectgarbage "count", collectgarbage("setpause", 200)) end
        end)"#,
    );
    for [engine, option] in
        [["sim", "--lua-states=separate"], ["sim", "--sandbox"], ["run", "--jit=on"], ["run", "--jit=off"]]
    {
        let [before, after] = ["64", "65"].map(|size| {
            let outcome = Outcome::of(workspace.splay(&[engine, "app.lua", option, "-n", size])).ended(0);
            let (kilobytes, pause) = outcome.lines()[0].split_once('\t').unwrap();
            (kilobytes.parse::<f64>().unwrap(), pause.to_owned())
        });
        assert!((after.0 - before.0).abs() < 1.0 && after.1 == before.1, "{option}: {before:?}, {after:?}");
    }
}

#[test]
#[ignore = "full tier: slow"]
fn the_choice_of_lua_states_is_recorded_and_repeated() {
    let workspace = Workspace::with("for name in pairs(_G) do print(name) end");
    let mut outputs = Vec::new();
    for (size, mode) in [("3", "shared"), ("3", "separate"), ("65", "separate")] {
        let words = ["sim", "app.lua", "-n", size, "--lua-states", mode, "--record=run.rec"];
        outputs.push(Outcome::of(workspace.splay(&words)).ended(0).out);
        let options: serde_json::Value = serde_json::from_str(&workspace.result("options.json")).unwrap();
        assert_eq!(options["lua_states"], mode);
        let is_default = (size, mode) == ("3", "separate");
        assert_eq!(
            options["command_line"].to_string().contains(&format!(r#""--lua-states","{mode}""#)),
            !is_default
        );
        Outcome::of(workspace.splay(&["replay", "run.rec"])).ended(0);
    }
    // The globals come in another order, so a replay with the other mode would fail.
    assert_ne!(outputs[0], outputs[1]);
}

#[test]
fn errors_of_wrapped_functions_and_the_order_of_job_are_equal_in_both_kinds_of_state() {
    let workspace = Workspace::with(
        r#"for name in ("pairs next table.foreach rawget rawset setmetatable getmetatable debug.setmetatable "
               .. "debug.getmetatable newproxy io.input io.output"):gmatch "%S+" do
             for _, arguments in ipairs { "", "nil", "true", "{}", "{}, true", "'no/such/file'" } do
               print(name, arguments, pcall(loadstring(name .. "(" .. arguments .. ")", "=call")))
             end
           end
           for name in pairs(job) do print(name) end"#,
    );
    for seed in ["1", "5", "9"] {
        let output = |mode| {
            Outcome::of(workspace.splay(&["sim", "app.lua", "--seed", seed, "--lua-states", mode]))
                .ended(0)
                .out
        };
        let separate = output("separate");
        assert!(separate.contains("call:1: bad argument #1 to 'pairs' (value expected)"), "{separate}");
        assert_eq!(separate, output("shared"), "seed {seed}");
    }
}

mod long {
    use super::*;

    #[test]
    #[ignore = "long tier"]
    fn in_simulations() {
        assert_pass(
            &[EVERYWHERE, OUTSIDE_THE_SANDBOX].concat(),
            &[
                ("sim", 64, &[]),
                ("sim", 65, &[]),
                ("sim", 65, &["--jit"]),
                ("sim", 1, &["--lua-states=shared"]),
                ("sim", 3, &["--lua-states=shared"]),
            ],
        );
        assert_pass(EVERYWHERE, &[("sim", 65, &["--sandbox"])]);
    }
}
