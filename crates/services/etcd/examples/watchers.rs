//! Measures the time from a change of a key until the last of many watchers has its whole answer: `watchers
//! HOST:PORT [COUNT [PID]]`. PID is the server, whose CPU time is printed too. The connections stay
//! open until then, as those of clients that continue to watch.
//!
//! `watchers --bare THREADS` is a server for comparison. It knows no key, no protocol and no other client,
//! and only calls `send` for each watcher in turn.
#![allow(clippy::print_stdout, clippy::print_stderr)]

use std::fs;
use std::io::{Error, ErrorKind, Read, Result, Write};
use std::net::{TcpListener, TcpStream};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use rustix::event::epoll;

/// Number of measurements. All are printed.
const ROUNDS: u32 = 7;

/// End of an answer's header, and end of an answer in chunks.
const HEAD_ENDS: &[u8] = b"\r\n\r\n";
const BODY_ENDS: &[u8] = b"0\r\n\r\n";

fn request(address: &str, head: &str) -> Result<TcpStream> {
    let mut stream = TcpStream::connect(address)?;
    stream.write_all(format!("{head} HTTP/1.1\r\nHost: {address}\r\n\r\n").as_bytes())?;
    Ok(stream)
}

/// Reads until the received bytes end with `end`.
fn until(stream: &mut TcpStream, end: &[u8]) -> Result<Vec<u8>> {
    let mut have = Vec::new();
    while !have.ends_with(end) {
        let mut piece = [0; 2048];
        match stream.read(&mut piece)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            count => have.extend_from_slice(&piece[..count]),
        }
    }
    Ok(have)
}

/// CPU time of all threads of a process, including the time that the kernel spends for them.
fn processor_time(process: Option<&str>) -> Result<Duration> {
    let mut nanoseconds = 0;
    for thread in fs::read_dir(format!("/proc/{}/task", process.unwrap_or("self")))? {
        let times = fs::read_to_string(thread?.path().join("schedstat"))?;
        nanoseconds += times.split(' ').next().and_then(|time| time.parse::<u64>().ok()).unwrap_or_default();
    }
    Ok(Duration::from_nanos(nanoseconds))
}

/// The time until all watchers had the event, and the server's CPU time for it.
fn measure(address: &str, count: usize, process: Option<&str>) -> Result<(Duration, Duration)> {
    let poll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
    let mut watching = Vec::with_capacity(count);
    for position in 0..count {
        let mut stream = request(address, "GET /v2/keys/watched?wait=true")?;
        // The header arrives when the watcher is registered.
        until(&mut stream, HEAD_ENDS)?;
        epoll::add(&poll, &stream, epoll::EventData::new_u64(position as u64), epoll::EventFlags::IN)?;
        watching.push(stream);
    }
    std::thread::sleep(Duration::from_millis(300));
    let before = processor_time(process)?;
    let start = Instant::now();
    let mut writer = request(address, "PUT /v2/keys/watched?value=now")?;
    let (mut reported, mut events) = (0, Vec::with_capacity(1024));
    let mut piece = [0; 2048];
    while reported < count {
        epoll::wait(&poll, rustix::buffer::spare_capacity(&mut events), None)?;
        for event in events.drain(..) {
            let length = watching[event.data.u64() as usize].read(&mut piece)?;
            if length == 0 {
                return Err(Error::other("a watcher was hung up on"));
            }
            reported += usize::from(piece[..length].ends_with(BODY_ENDS));
        }
    }
    let time = start.elapsed();
    writer.read_exact(&mut piece[..1])?;
    // The measurement includes work that the server postpones.
    std::thread::sleep(Duration::from_millis(300));
    Ok((time, processor_time(process)? - before))
}

/// Serves the requests above and no others.
fn serve_bare(threads: usize) -> Result<()> {
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("{}", listener.local_addr()?);
    let event =
        r#"{"action":"set","node":{"key":"/watched","value":"now","modifiedIndex":5,"createdIndex":5}}"#;
    let answer = format!("{:x}\r\n{event}\r\n0\r\n\r\n", event.len());
    let (mut watchers, mut reported) = (Vec::new(), Vec::new());
    loop {
        let mut stream = listener.accept()?.0;
        stream.set_nodelay(true)?;
        if until(&mut stream, HEAD_ENDS)?.starts_with(b"GET") {
            stream.write_all(b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n")?;
            watchers.push(stream);
            reported.clear();
            continue;
        }
        std::thread::scope(|scope| {
            for share in watchers.chunks(watchers.len().div_ceil(threads).max(1)) {
                scope.spawn(|| share.iter().for_each(|mut watcher| drop(watcher.write(answer.as_bytes()))));
            }
        });
        reported = std::mem::take(&mut watchers);
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{}")?;
    }
}

fn run(words: &[&str]) -> Result<()> {
    splay_etcd::server::raise_descriptor_limit();
    let number =
        |word: &&str| word.parse().map_err(|_| Error::other("usage: watchers HOST:PORT [COUNT [PID]]"));
    if let ["--bare", threads] = words {
        return serve_bare(number(threads)?);
    }
    let address = words.first().copied().unwrap_or_default();
    let count = words.get(1).map_or(Ok(10_000), number)?;
    let mut rounds = Vec::new();
    for _ in 0..ROUNDS {
        rounds.push(measure(address, count, words.get(2).copied())?);
    }
    rounds.sort_unstable();
    let list = |times: Vec<Duration>| {
        let shown: Vec<_> = times.iter().map(|time| format!("{:.0}", time.as_secs_f64() * 1e3)).collect();
        shown.join(" ")
    };
    print!("{count} watchers told after, in ms: {}", list(rounds.iter().map(|round| round.0).collect()));
    if words.len() > 2 {
        print!("; the server's CPU time: {}", list(rounds.iter().map(|round| round.1).collect()));
    }
    println!();
    Ok(())
}

fn main() -> ExitCode {
    let words: Vec<String> = std::env::args().skip(1).collect();
    match run(&words.iter().map(String::as_str).collect::<Vec<_>>()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("watchers: {error}");
            ExitCode::FAILURE
        }
    }
}
