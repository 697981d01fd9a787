//! Tests the limits of `splay run --sandbox` from outside.

use crate::support::{Outcome, Workspace, free_ports};

#[test]
fn a_sandboxed_program_has_neither_arguments_nor_the_machine() {
    // The path stays inside the temporary folder, so that nothing else changes if the sandbox fails.
    let workspace = Workspace::with(
        "print(type(arg), type(os.execute), type(io.popen), type(debug.getinfo))\n\
         local f = assert(io.open('outside', 'w')) f:write('x') f:close()\n\
         print(io.open('outside'):read('*a'))",
    );
    let outcome = workspace.run(2, &["--sandbox"]).ended(0);
    assert_eq!(
        outcome.lines().iter().filter(|line| **line == "nil\tnil\tnil\tnil").count(),
        2,
        "{outcome:?}"
    );
    // Files belong to the instance: in its folder, without subfolders, named by a digest.
    for instance in 1..=2 {
        let folder = workspace.folder_of_results().join(format!("files/{instance}"));
        let names: Vec<_> =
            std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
        assert_eq!(names.len(), 1, "{names:?}");
        assert!(names[0].to_string_lossy().starts_with("pfs_"), "{names:?}");
    }
    assert!(!workspace.path().join("outside").exists());
}

#[test]
fn libraries_can_look_for_optional_modules() {
    let workspace = Workspace::with(
        "local has_module = pcall(require, 'compat53.module')\n\
         print(has_module, package.config:sub(1, 1), io.type(io.stdout))",
    );
    for words in [&[][..], &["--sandbox"]] {
        assert_eq!(workspace.run(1, words).ended(0).lines(), ["false\t/\tfile"]);
    }
}

#[test]
fn a_job_gets_the_ports_that_it_asks_for() {
    let program = "require 'splay.base'\n\
                   local bound = {}\n\
                   for extra = 0, 3 do bound[#bound + 1] = socket.bind(job.me.ip, job.me.port + extra) end\n\
                   print(#bound, job.nodes[2].port - job.nodes[1].port)\n\
                   events.run(function() events.sleep(0.1) events.exit() end)";
    let header = "--[[\nBEGIN SPLAY RESSOURCES RESERVATION\nnetwork_nb_ports 2\nEND SPLAY RESSOURCES RESERVATION\n--]]\n";
    for (header, option, ports) in [("", None, 1), (header, None, 2), (header, Some("--ports=3"), 3)] {
        let workspace = Workspace::with(&format!("{header}{program}"));
        // Simulated instances have the same ports, on different addresses.
        for (engine, distance) in [("sim", 0), ("run", ports)] {
            let first = format!("--first-port={}", free_ports(6));
            let mut words = vec![engine, "app.lua", "-n=2", "--sandbox", &first];
            words.extend(option);
            let outcome = Outcome::of(workspace.splay(&words)).ended(0);
            assert_eq!(outcome.lines(), vec![format!("{ports}\t{distance}"); 2], "{words:?}");
        }
    }
}

#[test]
fn a_data_file_is_given_or_its_absence_fails_the_run() {
    let workspace = Workspace::with(
        "local file = io.open 'data/rate' print(file and file:read '*a')\n\
         if not io.open 'state' then io.open('state', 'w'):close() end",
    );
    std::fs::create_dir(workspace.path().join("data")).unwrap();
    workspace.write("data/rate", "3");
    workspace.write("state", "of another run");
    for engine in ["sim", "run"] {
        let splay =
            |more: &[&str]| Outcome::of(workspace.splay(&[&[engine, "app.lua", "--sandbox"], more].concat()));
        assert!(splay(&[]).ended(16).err.contains("couldn't find `data/rate`"));
        for given in ["--file=data", "--file=data/rate"] {
            assert_eq!(splay(&[given]).ended(0).lines(), ["3"]);
        }
        splay(&["--file=absent"]).ended(3);
    }
}

#[test]
fn the_header_sets_the_limits() {
    let workspace = Workspace::with(
        "--[[\nBEGIN SPLAY RESOURCES RESERVATION\nmax_mem 100000000\nmax_files 1\nEND SPLAY RESOURCES RESERVATION\n]]\n\
         print((pcall(string.rep, 'x', 25e6)), io.open('a', 'w') ~= nil, io.open('b', 'w') ~= nil)",
    );
    for engine in ["sim", "run"] {
        for (option, line) in [("--seed=1", "true\ttrue\tfalse"), ("--memory=2MB", "false\ttrue\tfalse")] {
            let outcome = Outcome::of(workspace.splay(&[engine, "app.lua", "--sandbox", option])).ended(0);
            assert_eq!(outcome.lines(), [line], "{engine} {option}");
        }
    }
}

fn with_header(lines: &str, program: &str) -> Workspace {
    Workspace::with(&format!(
        "--[[\nBEGIN SPLAY RESOURCES RESERVATION\n{lines}\nEND SPLAY RESOURCES RESERVATION\n]]\n{program}"
    ))
}

#[test]
fn the_header_limits_the_log() {
    for engine in ["sim", "run"] {
        let splay = |program| {
            Outcome::of(with_header("max_log_bytes 20", program).splay(&[engine, "app.lua", "--sandbox"]))
        };
        let fitting = splay("for i = 1, 10 do print 'x' end").ended(0);
        assert!(fitting.lines().len() == 10 && !fitting.err.contains("max_log_bytes"), "{fitting:#?}");
        let cut = splay("for i = 1, 11 do print 'x' end").ended(0);
        assert!(cut.lines().len() == 10 && cut.err.contains("max_log_bytes of 20"), "{cut:#?}");
        let err = splay("for i = 1, 2 do require 'splay.measure'('hops', i) end").ended(16).err;
        assert!(err.contains("a testbed would lose samples"), "{err}");
    }
}

#[test]
#[ignore = "full tier: real time"]
fn the_header_limits_rates_and_the_processor() {
    let program = "require 'splay.base'
        events.run(function()
          local server = assert(socket.bind('127.0.0.1', job.me.port))
          local client = assert(socket.connect('127.0.0.1', job.me.port))
          local peer, began = assert(server:accept()), misc.time()
          events.thread(function() client:send(('x'):rep(150000)) end)
          assert(peer:receive(150000))
          for _ = 1, 20 do for _ = 1, 1e6 do end events.sleep(0.001) end
          print(misc.time() - began)
        end)";
    for limit in ["send_bytes_per_second 100k", "job_receive_bytes_per_second 100k", "cpu_permille 20"] {
        let workspace = with_header(limit, program);
        let name = limit.split_once(' ').unwrap().0;
        let real = workspace.run(1, &["--sandbox"]).ended(0);
        assert!(real.err.contains(&format!("reached the limit {name}")), "{real:#?}");
        assert!(real.lines()[0].parse::<f64>().unwrap() > 0.4, "{real:#?}");
    }
}

#[test]
fn a_simulation_refuses_the_rates_of_a_header() {
    let simulate =
        |limit| Outcome::of(with_header(limit, "print 'ran'").splay(&["sim", "app.lua", "--sandbox"]));
    let refused = simulate("send_bytes_per_second 100k").ended(2);
    assert!(refused.out.is_empty() && refused.err.contains("`splay run --sandbox`"), "{refused:#?}");
    assert_eq!(simulate("cpu_permille 20").ended(0).lines(), ["ran"]);
}
