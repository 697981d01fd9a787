//! The etcd store that the instances of a run share (`job.etcd`): etcd's v2 API on a free port of this
//! machine. It starts with the first connection and keeps nothing on disk.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::thread;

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
    let url = format!("http://{address}");
    let served_url = url.clone();
    let wait = move || serve(listener, served_url);
    thread::Builder::new().name("etcd".to_owned()).spawn(wait).map_err(ServerError::Threads)?;
    Ok(url)
}

/// Waits for the first connection, then starts the server.
fn serve(listener: TcpListener, url: String) {
    while poll(&mut [PollFd::new(&listener, PollFlags::IN)], None).is_err() {}
    let service = Service::new(Member::new("job", vec![url.clone()], vec![url]), server::now());
    match server::start(vec![listener], service, None, THREADS) {
        Ok(_running) => loop {
            thread::park();
        },
        Err(error) => crate::print_status(&format!("the job's store of keys: {error}")),
    }
}
