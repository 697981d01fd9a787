//! A TCP connection whose other end vanishes as if its machine had lost its power: no packet says so.
#![allow(clippy::print_stdout)]

use std::os::fd::{AsRawFd as _, RawFd};
use std::sync::{Arc, Mutex};

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;

type Links = Arc<Mutex<Vec<(RawFd, JoinHandle<()>)>>>;

/// Passes connections on to a port of this machine.
pub struct DyingLink {
    pub port: u16,
    links: Links,
}

impl DyingLink {
    pub async fn to(port: u16) -> DyingLink {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let own = listener.local_addr().unwrap().port();
        let links = Links::default();
        let opened = links.clone();
        tokio::spawn(async move {
            while let Ok((mut near, _)) = listener.accept().await {
                let mut far = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
                let descriptor = far.as_raw_fd();
                let link = tokio::spawn(async move { drop(copy_bidirectional(&mut near, &mut far).await) });
                opened.lock().unwrap().push((descriptor, link));
            }
        });
        DyingLink { port: own, links }
    }

    /// Ends all connections without a word to the far side. False if that needs rights that the test lacks.
    pub async fn die(&self) -> bool {
        let links = std::mem::take(&mut *self.links.lock().unwrap());
        for (descriptor, link) in links {
            // A socket in this mode closes without FIN and RST.
            let on: libc::c_int = 1;
            // SAFETY: the descriptor is open as long as its task runs, and the value is an int.
            let set = link.is_finished()
                || unsafe {
                    let (value, size) = ((&raw const on).cast(), size_of::<libc::c_int>() as libc::socklen_t);
                    libc::setsockopt(descriptor, libc::IPPROTO_TCP, libc::TCP_REPAIR, value, size) == 0
                };
            if !set {
                splay_testing::skip("needs CAP_NET_ADMIN, to let a connection vanish");
                return false;
            }
            link.abort();
            let _ = link.await;
        }
        true
    }
}
