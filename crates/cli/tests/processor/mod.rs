//! Tests the processor model: its laws on generated scenarios, queueing theory, and the settings for cores and costs.

mod laws;
mod queueing;
mod settings;

use serde::Deserialize;

use crate::support::{Outcome, Workspace, without_prefix};

const TRANSPORTS: [&str; 7] = ["datagrams", "links", "rpc", "urpc", "rpcq", "layer", "layer calls"];

/// The settings of `requests.lua`.
#[derive(Debug, Clone, Copy, Default)]
struct Requests {
    transport: &'static str,
    /// Per node.
    clients: u32,
    /// Per client.
    requests: u32,
    payload_bytes: u32,
    spend_seconds: f64,
    sign_seconds: f64,
    /// Three nodes call each other. Otherwise, all the others call node 1.
    is_symmetric: bool,
}

/// What a node has done, by its own count.
#[derive(Debug, Deserialize)]
struct Tally {
    resumes: f64,
    sends: f64,
    receives: f64,
    /// Of signatures and `cpu.spend`.
    seconds: f64,
    /// From its first request to the last thing that it has counted.
    last: f64,
    /// Of its last request.
    latency: f64,
}

impl Requests {
    fn workspace(&self) -> Workspace {
        let Requests {
            transport,
            clients,
            requests,
            payload_bytes,
            spend_seconds,
            sign_seconds,
            is_symmetric,
        } = self;
        Workspace::with(&format!(
            "local transport, clients, requests, size = '{transport}', {clients}, {requests}, {payload_bytes}
            local spend, sign, is_symmetric = {spend_seconds}, {sign_seconds}, {is_symmetric}\n{}",
            include_str!("requests.lua")
        ))
    }

    /// Returns each node's tally and CPU time.
    fn simulate(&self, options: &[impl AsRef<str>]) -> Vec<(Tally, f64)> {
        let workspace = self.workspace();
        let outcome = simulate(&workspace, "1500s", options);
        let mut lines: Vec<_> = outcome.out.lines().map(without_prefix).collect();
        lines.sort();
        let tallies = lines.iter().map(|(_, line)| serde_json::from_str(line).expect(line));
        let cpu = cpu_seconds(&workspace);
        assert_eq!(lines.len(), cpu.len(), "{outcome:#?}");
        tallies.zip(cpu).collect()
    }
}

fn simulate(workspace: &Workspace, time: &str, options: &[impl AsRef<str>]) -> Outcome {
    let mut command = workspace.splay(&["sim", "app.lua", "--for", time]);
    command.args(options.iter().map(AsRef::as_ref));
    Outcome::of(command).ended(0)
}

fn cpu_seconds(workspace: &Workspace) -> Vec<f64> {
    let summary = workspace.summary();
    let instances = summary["per_instance"].as_array().expect("a list").iter();
    instances.map(|instance| instance["usage"]["cpu_seconds"].as_f64().expect("a number")).collect()
}
