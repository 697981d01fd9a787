//! Tests the client against real etcd clusters on loopback. `SPLAY_ETCD_SEED=N` tries another workload.

use std::net::TcpStream;
use std::process::{Child, Command, Stdio};

use super::{get, patterns_work};
use crate::support::{Workspace, eventually, free_ports};

/// A member that is killed when dropped.
struct Member {
    child: Child,
    address: String,
}

impl Drop for Member {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts a cluster and waits until it's healthy. Reports a skipped test if etcd isn't installed.
fn start_cluster(workspace: &Workspace, size: u16, options: &[&str]) -> Option<Vec<Member>> {
    if !std::path::Path::new("/usr/bin/etcd").exists() {
        splay_testing::skip("needs etcd-server");
        return None;
    }
    let first = free_ports(2 * size);
    let peer_url = |n: u16| format!("http://127.0.0.1:{}", first + size + n);
    let peers: Vec<String> = (0..size).map(|n| format!("m{n}={}", peer_url(n))).collect();
    let mut members = Vec::new();
    for n in 0..size {
        let address = format!("127.0.0.1:{}", first + n);
        let (client, peer) = (format!("http://{address}"), peer_url(n));
        let child = Command::new("/usr/bin/etcd")
            .current_dir(workspace.path())
            .args(["--name", &format!("m{n}"), "--initial-cluster", &peers.join(",")])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer])
            .args(options)
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .expect("it is installed");
        members.push(Member { child, address });
    }
    for Member { address, .. } in &members {
        eventually("etcd is healthy", || {
            TcpStream::connect(address).is_ok() && get(address, "/health").0 == 200
        });
    }
    Some(members)
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn the_patterns_work_with_etcd() {
    let workspace = Workspace::new();
    let Some(members) = start_cluster(&workspace, 3, &["--enable-v2"]) else { return };
    patterns_work(&members[0].address);
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn clients_stay_linearizable_while_a_member_is_killed() {
    let seeds = std::env::var("SPLAY_ETCD_SEED").map_or(vec!["1".into(), "2".into()], |seed| vec![seed]);
    for seed in seeds {
        println!("to repeat this workload, set SPLAY_ETCD_SEED={seed}");
        let workspace = Workspace::with(include_str!("clients.lua"));
        let Some(members) = start_cluster(&workspace, 3, &["--enable-v2"]) else { return };
        let mut words = vec!["--".to_owned(), seed];
        for member in &members {
            words.extend([format!("http://{}", member.address), member.child.id().to_string()]);
        }
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let outcome = workspace.run(1, &words).ended(0);
        assert_eq!(outcome.lines(), ["killed a member", "all clients finished"]);
        assert_eq!(workspace.summary()["checks"][0]["state"], "held", "{}", workspace.summary());
    }
}

#[test]
#[ignore = "full tier: needs other programs, or root"]
fn a_server_without_the_v2_api_is_an_error() {
    let workspace = Workspace::with(
        r#"require "splay.base"
        local patterns = require "splay.etcd.patterns"
        events.run(function()
          local client = require("splay.etcd").new { host = arg[1], peer = arg[1] }
          print(client:get "/k")
          print(patterns.counter(client, "/k"):add())
          print(patterns.lock(client, "/k"):acquire())
          print(patterns.barrier(client, "/k", 2))
          print(patterns.registry(client, "/k"):members())
        end)"#,
    );
    let Some(members) = start_cluster(&workspace, 1, &[]) else { return };
    let outcome = workspace.lua(&["app.lua", &format!("http://{}", members[0].address)], "").ended(0);
    let error = "nil\tthe server doesn't offer etcd's v2 API; start etcd with --enable-v2\n";
    assert_eq!(outcome.out, error.repeat(5));
}
