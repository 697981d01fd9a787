//! Copies of this process, with which runs share a common prefix.

use std::io;

use rustix::process::{getpid, set_child_subreaper};

pub use splay_runtime::fork::{SingleThread, fork, leave};

/// Makes this process the parent of its descendants when their own parents end, so that it can wait for them.
pub fn adopt_orphans() -> io::Result<()> {
    Ok(set_child_subreaper(Some(getpid()))?)
}

/// Gives a copy huge pages of its own. The kernel would split each shared one at the first write, and a simulation on small
/// pages is slower. Has no effect on the content of memory, nor on kernels before 6.1.
pub fn unshare_huge_pages() {
    let mut range = 0..0;
    for line in std::fs::read_to_string("/proc/self/smaps").unwrap_or_default().lines() {
        let mut words = line.split_whitespace();
        let (first, second) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let address = |text| usize::from_str_radix(text, 16).unwrap_or_default();
        if let Some((from, to)) = first.split_once('-') {
            range = address(from).next_multiple_of(HUGE_PAGE_BYTES)
                ..address(to).saturating_sub(HUGE_PAGE_BYTES - 1);
        } else if first == "AnonHugePages:" {
            // Heaps reserve far more than they use, and fill their ranges from the start.
            let pages = second.parse::<usize>().unwrap_or_default() * 1024 / HUGE_PAGE_BYTES;
            range.clone().step_by(HUGE_PAGE_BYTES).take(2 * pages).for_each(unshare_huge_page);
        }
    }
}

const HUGE_PAGE_BYTES: usize = 2 << 20;

/// Linux's advice to join small pages at once. Not every C library has a name for it.
const MADV_COLLAPSE: libc::c_int = 25;

fn unshare_huge_page(address: usize) {
    let (page, mut resident) = (address as *mut libc::c_void, 0);
    // SAFETY: the first call writes one byte for one page, and the others change no content.
    unsafe {
        if libc::mincore(page, 1, &raw mut resident) == 0 && resident & 1 == 1 {
            libc::madvise(page, 1, libc::MADV_POPULATE_WRITE);
            libc::madvise(page, HUGE_PAGE_BYTES, MADV_COLLAPSE);
        }
    }
}
