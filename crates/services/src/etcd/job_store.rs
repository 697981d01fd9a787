//! The etcd store that the instances of a run share (`job.etcd`): etcd's v2 API on a free port of this
//! machine. It starts with the first connection and keeps nothing on disk. Other accounts can reach that port,
//! so the URL contains a random password.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rustix::event::{PollFd, PollFlags, poll};
use splay_etcd::Member;
use splay_etcd::server::{self, ServerError};
use splay_etcd::service::Service;

use crate::Failure;

/// One is enough: the instances need the processor.
const THREADS: usize = 1;

/// Returns the URL of a store that lives as long as the process.
pub fn open() -> Result<String, Failure> {
    let any = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
    let listener = server::listen(any)?;
    let address = listener.local_addr().map_err(|source| ServerError::Listen { address: any, source })?;
    let credentials = format!("run:{}", hex::encode(rand::random::<[u8; 16]>()));
    let authorization = format!("Basic {}", STANDARD.encode(&credentials));
    let wait = move || serve(listener, format!("http://{address}"), authorization);
    thread::Builder::new().name("etcd".to_owned()).spawn(wait).map_err(ServerError::Threads)?;
    Ok(format!("http://{credentials}@{address}"))
}

/// Waits for the first connection, then starts the server.
fn serve(listener: TcpListener, url: String, authorization: String) {
    while poll(&mut [PollFd::new(&listener, PollFlags::IN)], None).is_err() {}
    let service = Service::new(Member::new("job", vec![url.clone()], vec![url]), server::now());
    match server::start(vec![listener], service, None, Some(authorization), THREADS) {
        Ok(_running) => loop {
            thread::park();
        },
        Err(error) => crate::print_status(&format!("the job's store of keys: {error}")),
    }
}
