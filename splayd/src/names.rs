//! `splayd names`: the process that looks up names for one jobd. Landlock's rules belong to files, not to their names. So
//! jobd loses `/etc/resolv.conf` when another file takes its place, as DHCP clients do it. This process runs no program
//! and may read all of `/etc` and use Unix sockets. It is confined like jobd otherwise, and ends when jobd does.

use std::collections::HashMap;
use std::io;
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use crossbeam_channel::{Receiver, Sender, bounded, unbounded};
use serde::{Deserialize, Serialize};
use splay_drivers::driver::{Query, Resolved};
use splay_drivers::real;

use crate::confine::{self, Confinement, UnixSockets};
use crate::pipe;

/// Names that are looked up at the same time. A name whose server does not answer takes many seconds.
const MAX_LOOKUPS: usize = 16;

/// Folders with the settings of the C library's name services, and their sockets.
const FOLDERS: [&str; 2] = ["/etc", "/run"];

/// Message from jobd: first the confinement, then questions.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum ToNames {
    Confine(Confinement),
    Ask(Question),
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Question {
    number: u64,
    /// Name, or an address if `reverse` is 1.
    text: String,
    reverse: u8,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Answer {
    number: u64,
    /// Reason why there is no answer; empty: there is one.
    error: String,
    name: String,
    aliases: Vec<String>,
    addresses: Vec<String>,
}

impl Question {
    fn new(number: u64, query: &Query) -> Question {
        let (text, reverse) = match query {
            Query::Addresses(name) => (name.clone(), 0),
            Query::Name(address) => (address.to_string(), 1),
        };
        Question { number, text, reverse }
    }

    fn answer(self) -> Answer {
        let query = match (self.reverse, self.text.parse()) {
            (1, Ok(address)) => Query::Name(address),
            _ => Query::Addresses(self.text),
        };
        let (resolved, error) = match real::look_up(&query) {
            Ok(resolved) => (resolved, String::new()),
            Err(error) => {
                (Resolved { name: String::new(), aliases: Vec::new(), addresses: Vec::new() }, error)
            }
        };
        let addresses = resolved.addresses.iter().map(IpAddr::to_string).collect();
        Answer { number: self.number, error, name: resolved.name, aliases: resolved.aliases, addresses }
    }
}

impl Answer {
    fn result(self) -> Result<Resolved, String> {
        if !self.error.is_empty() {
            return Err(self.error);
        }
        let addresses = self.addresses.iter().filter_map(|text| text.parse().ok()).collect();
        Ok(Resolved { name: self.name, aliases: self.aliases, addresses })
    }
}

/// Runs the process.
pub fn main() -> io::Result<()> {
    let mut input = io::stdin().lock();
    let Some(ToNames::Confine(confinement)) = pipe::read(&mut input)? else { return Ok(()) };
    confine::enter(&confinement)?;
    let (ask, questions) = unbounded();
    let mut threads = 0;
    while let Some(ToNames::Ask(question)) = pipe::read(&mut input)? {
        let _ = ask.send(question);
        if threads < MAX_LOOKUPS {
            let questions: Receiver<Question> = questions.clone();
            std::thread::Builder::new().name("lookup".to_owned()).spawn(move || answer_all(&questions))?;
            threads += 1;
        }
    }
    // Jobd has ended. Nobody waits for the look-ups that still run.
    std::process::exit(0)
}

fn answer_all(questions: &Receiver<Question>) {
    for question in questions {
        if pipe::write(&mut io::stdout().lock(), &question.answer()).is_err()
            || io::Write::flush(&mut io::stdout()).is_err()
        {
            std::process::exit(0);
        }
    }
}

/// The process, started and not yet in use.
#[derive(Debug)]
pub struct NamesProcess {
    process: Child,
    input: ChildStdin,
    output: ChildStdout,
}

/// Folder that `/etc/resolv.conf` links to, if it is elsewhere.
fn linked_folder() -> Option<PathBuf> {
    let file = std::fs::canonicalize("/etc/resolv.conf").ok()?;
    file.parent().filter(|folder| *folder != Path::new("/")).map(Path::to_owned)
}

impl NamesProcess {
    /// Starts the process for a jobd that has this confinement and has not applied it yet.
    pub fn start(jobd: &Confinement) -> io::Result<NamesProcess> {
        let mut process = Command::new("/proc/self/exe")
            .arg0("splayd")
            .arg("names")
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()?;
        let mut input = process.stdin.take().expect("it is piped");
        let output = process.stdout.take().expect("it is piped");
        let confinement = Confinement {
            parent: std::process::id(),
            read: FOLDERS.iter().map(PathBuf::from).chain(linked_folder()).collect(),
            write: Vec::new(),
            ports: Vec::new(),
            unix_sockets: UnixSockets::All,
            native: None,
            ..jobd.clone()
        };
        pipe::write(&mut input, &ToNames::Confine(confinement))?;
        Ok(NamesProcess { process, input, output })
    }

    /// Makes all drivers of this process ask for names there. If the process ends, they ask the machine themselves.
    pub fn serve(self) -> io::Result<()> {
        let NamesProcess { process, input, mut output } = self;
        let waiting: Arc<Mutex<HashMap<u64, Sender<Answer>>>> = Arc::default();
        let asked = waiting.clone();
        std::thread::Builder::new().name("names".to_owned()).spawn(move || {
            // Dropping the child would not end it, but its exit status does not matter.
            let _process = process;
            while let Ok(Some(answer)) = pipe::read::<Answer>(&mut output) {
                let sender = asked.lock().unwrap_or_else(PoisonError::into_inner).remove(&answer.number);
                if let Some(sender) = sender {
                    let _ = sender.send(answer);
                }
            }
            asked.lock().unwrap_or_else(PoisonError::into_inner).clear();
        })?;
        let (input, next) = (Mutex::new(input), AtomicU64::new(1));
        real::set_name_service(Box::new(move |query| {
            let number = next.fetch_add(1, Ordering::Relaxed);
            let (sender, answer) = bounded(1);
            waiting.lock().unwrap_or_else(PoisonError::into_inner).insert(number, sender);
            let question = ToNames::Ask(Question::new(number, query));
            let sent = pipe::write(&mut *input.lock().unwrap_or_else(PoisonError::into_inner), &question);
            if sent.is_err() {
                waiting.lock().unwrap_or_else(PoisonError::into_inner).remove(&number);
                return None;
            }
            answer.recv().ok().map(Answer::result)
        }));
        Ok(())
    }
}
