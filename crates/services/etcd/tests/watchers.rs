//! Answers to watchers, byte for byte. Their connections stay usable afterwards.

mod support;

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use support::{ask, ours};

const WAIT: &str = "GET /v2/keys/k?wait=true HTTP/1.1\r\nHost: x\r\n\r\n";

fn connect(address: &str) -> TcpStream {
    let stream = TcpStream::connect(address).unwrap();
    stream.set_read_timeout(Some(Duration::from_secs(20))).unwrap();
    stream
}

/// Reads until the received bytes end with `end`.
fn until(stream: &mut TcpStream, end: &str) -> String {
    let (mut have, mut byte) = (Vec::new(), [0]);
    while !have.ends_with(end.as_bytes()) {
        stream.read_exact(&mut byte).unwrap();
        have.push(byte[0]);
    }
    String::from_utf8(have).unwrap()
}

fn wait(stream: &mut TcpStream) {
    stream.write_all(WAIT.as_bytes()).unwrap();
    assert!(until(stream, "\r\n\r\n").starts_with("HTTP/1.1 200 OK\r\n"));
}

/// The event in an answer of one chunk.
fn reported(stream: &mut TcpStream) -> String {
    let length = usize::from_str_radix(until(stream, "\r\n").trim(), 16).unwrap();
    let mut event = vec![0; length];
    stream.read_exact(&mut event).unwrap();
    assert_eq!(until(stream, "0\r\n\r\n"), "\r\n0\r\n\r\n");
    String::from_utf8(event).unwrap()
}

#[test]
fn a_connection_goes_on_after_each_event() {
    let ours = ours();
    let mut stream = connect(&ours.address);
    for round in 0..200 {
        // Some events are too long for one write.
        let value = format!("{round}-{}", "x".repeat(if round % 10 == 9 { 300_000 } else { round }));
        wait(&mut stream);
        if round % 3 == 0 {
            // The client sends the next request before it reads the answer to this one.
            stream.write_all(b"GET /version HTTP/1.1\r\nHost: x\r\n\r\n").unwrap();
        }
        ask(&ours.address, "PUT", "/v2/keys/k", Some(&format!("value={value}")));
        assert!(reported(&mut stream).contains(&format!("\"value\":\"{value}\"")));
        if round % 3 == 0 {
            assert!(until(&mut stream, "}").starts_with("HTTP/1.1 200 OK\r\n"));
        }
    }
}

#[test]
#[ignore = "full tier: slow"]
fn a_thousand_watchers_get_the_same_event() {
    let ours = ours();
    let mut streams: Vec<_> = (0..1000).map(|_| connect(&ours.address)).collect();
    for round in ["one", "two"] {
        streams.iter_mut().for_each(wait);
        // A hundred clients close their connections before the event.
        streams.truncate(streams.len() - 100);
        ask(&ours.address, "PUT", "/v2/keys/k", Some(&format!("value={round}")));
        let events: Vec<_> = streams.iter_mut().map(reported).collect();
        assert!(events[0].contains(round) && events.iter().all(|event| *event == events[0]));
    }
}

/// HTTP/1.0 has no chunks: the end of the connection ends the body.
#[test]
fn an_old_client_gets_the_event_alone() {
    let ours = ours();
    let mut stream = connect(&ours.address);
    stream.write_all(WAIT.replace("1.1", "1.0").as_bytes()).unwrap();
    until(&mut stream, "\r\n\r\n");
    ask(&ours.address, "PUT", "/v2/keys/k", Some("value=now"));
    let mut event = String::new();
    stream.read_to_string(&mut event).unwrap();
    assert!(event.starts_with("{\"action\":\"set\"") && event.trim_end().ends_with("}}"), "{event}");
}
