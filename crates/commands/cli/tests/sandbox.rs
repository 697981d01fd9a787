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
