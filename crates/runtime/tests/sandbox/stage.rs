//! Runs sandboxed programs in a folder with their files, their own modules, and a file next to both that must
//! not change. The tests of services use it too.

#![allow(dead_code)] // each user needs a part of it

use std::cell::RefCell;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

use splay_drivers::real::RealDriver;
use splay_runtime::host::{
    Event, EventKind, InstanceConfig, InstanceMode, SandboxConfig, SentFiles, WorkerConfig,
};
use splay_runtime::program::Program;
use splay_runtime::worker::Worker;

const SECRET: &str = "return 'ESCAPED: secret'";

pub struct Stage {
    folder: tempfile::TempDir,
}

impl Stage {
    pub fn new() -> Stage {
        let folder = tempfile::tempdir().expect("temporary folder");
        std::fs::write(folder.path().join("secret.lua"), SECRET).expect("writable");
        std::fs::create_dir(folder.path().join("app")).expect("writable");
        Stage { folder }
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Puts a file next to the program.
    pub fn own(&self, name: &str, content: &[u8]) {
        let file = self.path("app").join(name);
        std::fs::create_dir_all(file.parent().expect("in a folder")).expect("writable");
        std::fs::write(file, content).expect("writable");
    }

    /// Names of an instance's files.
    pub fn files(&self, instance: usize) -> Vec<String> {
        let entries = std::fs::read_dir(self.path(&format!("files{instance}"))).expect("folder");
        entries.map(|entry| entry.expect("entry").file_name().to_string_lossy().into_owned()).collect()
    }

    /// Whether only the instances' folders were written to.
    pub fn is_untouched(&self) -> bool {
        let entries = std::fs::read_dir(self.folder.path()).expect("folder");
        let foreign = entries
            .map(|entry| entry.expect("entry").file_name().to_string_lossy().into_owned())
            .filter(|name| !name.starts_with("files") && name != "app" && name != "secret.lua")
            .count();
        foreign == 0 && std::fs::read_to_string(self.path("secret.lua")).is_ok_and(|text| text == SECRET)
    }

    /// A program as LuaJIT bytecode.
    pub fn bytecode(&self, source: &str) -> Vec<u8> {
        Program::from_source("x", source.as_bytes(), None).expect("compiles").bytecode
    }

    /// Runs programs in the sandbox of one worker and returns lines of output, deaths and ends,
    /// each with the instance's number. `SECRET` in a program is the path of the file to spare.
    pub fn run(&self, programs: &[&str]) -> Vec<String> {
        let secret = self.path("secret.lua");
        let programs: Vec<Vec<u8>> = programs
            .iter()
            .map(|program| program.replace("SECRET", &secret.to_string_lossy()).into_bytes())
            .collect();
        self.perform("app.lua", &programs, |number| InstanceMode::Sandboxed(self.sandbox(number)))
    }

    /// Runs one program, given as bytes, in the sandbox.
    pub fn run_source(&self, source: &[u8]) -> Vec<String> {
        self.perform("app.lua", &[source.to_vec()], |number| InstanceMode::Sandboxed(self.sandbox(number)))
    }

    /// Runs one program in the sandbox with `threads` workers for traffic.
    pub fn run_with_traffic(&self, source: &str, threads: u32) -> Vec<String> {
        let mode = |number| SandboxConfig { traffic_threads: threads, ..self.sandbox(number) };
        self.perform("app.lua", &[source.as_bytes().to_vec()], |number| InstanceMode::Sandboxed(mode(number)))
    }

    /// Runs one program, given as name and bytes, next to copies of the files of `modules`, in a sandbox with
    /// limits that no program reaches.
    pub fn run_freely(&self, name: &str, source: &[u8], modules: &Path) -> Vec<String> {
        let wide = |number| SandboxConfig {
            max_disk_bytes: 1 << 40,
            max_files: 1000,
            max_send_bytes: 1 << 40,
            max_receive_bytes: 1 << 40,
            max_sockets: 10_000,
            ports: None,
            blacklist: Vec::new(),
            traffic_threads: 32,
            ..self.sandbox(number)
        };
        for entry in std::fs::read_dir(modules).expect("folder") {
            let file = entry.expect("entry").path();
            if file.is_file() {
                let name = file.file_name().expect("has a name");
                std::fs::copy(&file, self.path("app").join(name)).expect("copied");
            }
        }
        self.perform(name, &[source.to_vec()], |number| InstanceMode::Sandboxed(wide(number)))
    }

    /// Runs a program without sandbox.
    pub fn run_plain(&self, program: &str) -> Vec<String> {
        self.perform("app.lua", &[program.as_bytes().to_vec()], |_| InstanceMode::Hosted)
    }

    fn sandbox(&self, number: u32) -> SandboxConfig {
        let mut sent = SentFiles::default();
        for name in ["words.txt", "data/big"] {
            let path = self.path("sent").join(name);
            if path.exists() {
                sent.add(name, path);
            }
        }
        SandboxConfig {
            sent: Arc::new(sent),
            max_disk_bytes: 100_000,
            max_files: 20,
            max_file_descriptors: 10,
            max_send_bytes: 50_000,
            max_receive_bytes: 50_000,
            max_sockets: 20,
            ports: Some((7_100, 7_199)),
            blacklist: vec!["127.0.0.2".to_owned(), "*.forbidden.example".to_owned()],
            ..SandboxConfig::new(self.path(&format!("files{number}")))
        }
    }

    fn perform(&self, name: &str, programs: &[Vec<u8>], mode: impl Fn(u32) -> InstanceMode) -> Vec<String> {
        let lines = Rc::new(RefCell::new(Vec::new()));
        let heard = lines.clone();
        let sink = move |report: Event| {
            let line = match report.what {
                EventKind::Output { instance, line, .. } => {
                    format!("{instance} {}", String::from_utf8_lossy(&line))
                }
                EventKind::ThreadDied { instance, error, .. } => format!("{instance} DIED {error}"),
                EventKind::Ended { instance, ending: reason, .. } => format!("{instance} END {reason:?}"),
                _ => return,
            };
            heard.borrow_mut().push(line);
        };
        let driver = Box::new(RealDriver::new().expect("driver"));
        // The tests of libraries, which have other names, are not about the limits of time and memory.
        let is_limited = name == "app.lua";
        let config = if is_limited {
            WorkerConfig { slice: Some(Duration::from_secs(1)) }
        } else {
            WorkerConfig::default()
        };
        let mut worker = Worker::new(driver, config, Box::new(sink));
        let app: &Path = &self.path("app");
        for (number, source) in (1..).zip(programs) {
            let program = Program::from_source(name, source, Some(app.to_owned())).expect("compiles");
            let config = InstanceConfig {
                program: Arc::new(program),
                arguments: vec!["one".to_owned()],
                job: None,
                mode: mode(number),
                jit: false,
                compact: false,
                seed: Some(1),
                max_memory_bytes: is_limited.then_some(20 << 20),
            };
            worker.start(number, config);
        }
        worker.run().expect("runs");
        drop(worker);
        Rc::try_unwrap(lines).expect("the worker is gone").into_inner()
    }
}
