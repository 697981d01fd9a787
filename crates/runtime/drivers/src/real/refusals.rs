//! Closed ports that refuse datagrams, from the error queue of a UDP socket (`man 7 ip`, `IP_RECVERR`).

use std::io::IoSliceMut;
use std::mem::{MaybeUninit, size_of};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsRawFd, BorrowedFd};

/// Room for the error and the address of the host that reports it.
#[repr(C, align(8))]
struct Control([u8; 256]);

/// Takes errors out of the queue up to the first refusal. Returns the address whose port is closed.
pub(super) fn take(fd: BorrowedFd<'_>) -> Option<SocketAddr> {
    loop {
        let mut address = MaybeUninit::<libc::sockaddr_storage>::zeroed();
        let (mut control, mut payload) = (Control([0; 256]), [0; 1]);
        let mut part = IoSliceMut::new(&mut payload);
        // SAFETY: a header of zeros is valid; the pointers and lengths set below describe live buffers.
        let mut header: libc::msghdr = unsafe { MaybeUninit::zeroed().assume_init() };
        header.msg_name = address.as_mut_ptr().cast();
        header.msg_namelen = size_of::<libc::sockaddr_storage>() as libc::socklen_t;
        // An `IoSliceMut` has the layout of an `iovec`.
        header.msg_iov = (&raw mut part).cast();
        header.msg_iovlen = 1;
        header.msg_control = control.0.as_mut_ptr().cast();
        header.msg_controllen = control.0.len() as _;
        // SAFETY: an open descriptor and the header above.
        let received = unsafe { libc::recvmsg(fd.as_raw_fd(), &raw mut header, libc::MSG_ERRQUEUE) };
        if received < 0 {
            return None;
        }
        // SAFETY: the kernel has filled the header and the buffers it points to.
        let refused = unsafe { code(&header) } == Some(libc::ECONNREFUSED as u32);
        // SAFETY: as above; the address of zeros is valid too.
        if refused && let Some(address) = socket_address(unsafe { address.assume_init_ref() }) {
            return Some(address);
        }
    }
}

/// The code of the received error.
///
/// # Safety
/// `recvmsg` has filled the header.
unsafe fn code(header: &libc::msghdr) -> Option<u32> {
    // SAFETY: the macros walk through the control data; an error message has a `sock_extended_err`.
    unsafe {
        let mut message = libc::CMSG_FIRSTHDR(header);
        while !message.is_null() {
            let kind = ((*message).cmsg_level, (*message).cmsg_type);
            if matches!(kind, (libc::SOL_IP, libc::IP_RECVERR) | (libc::SOL_IPV6, libc::IPV6_RECVERR)) {
                let error = libc::CMSG_DATA(message).cast::<libc::sock_extended_err>().read_unaligned();
                return Some(error.ee_errno);
            }
            message = libc::CMSG_NXTHDR(header, message);
        }
    }
    None
}

fn socket_address(storage: &libc::sockaddr_storage) -> Option<SocketAddr> {
    let start = std::ptr::from_ref(storage);
    match i32::from(storage.ss_family) {
        libc::AF_INET => {
            // SAFETY: the family says which type the storage has.
            let address = unsafe { start.cast::<libc::sockaddr_in>().read() };
            let ip = Ipv4Addr::from(u32::from_be(address.sin_addr.s_addr));
            Some((ip, u16::from_be(address.sin_port)).into())
        }
        libc::AF_INET6 => {
            // SAFETY: as above.
            let address = unsafe { start.cast::<libc::sockaddr_in6>().read() };
            Some((Ipv6Addr::from(address.sin6_addr.s6_addr), u16::from_be(address.sin6_port)).into())
        }
        _ => None,
    }
}
