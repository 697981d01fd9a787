//! Chooses the range of addresses for arenas. LuaJIT needs addresses below 2^47, which Linux doesn't guarantee on ARM, and
//! a zone needs free addresses after it to grow into. So the range is far from everything else in the process. Processes on
//! 64-bit ARM have between 36 and 48 bits of addresses, depending on the kernel, and the range follows that number.

use std::ffi::c_void;
use std::sync::OnceLock;

use rustix::mm::{MapFlags, ProtFlags, mmap_anonymous, munmap};

/// Bits of the addresses that LuaJIT can use, and of those that Linux gives to processes on x86-64.
const USUAL_BITS: u32 = 47;

/// Number of address bits that are tried if the ranges for the machine's own number are taken.
const FALLBACKS: [u32; 4] = [USUAL_BITS, 42, 39, 36];

/// Range of addresses, cut into zones of one size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Zones {
    pub base: usize,
    pub zone_bytes: usize,
    pub count: usize,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::vm) struct AddressLayout {
    /// For the heaps of instances. A zone belongs to an OS thread.
    pub heaps: Zones,
    /// The global allocator returns addresses that LuaJIT cannot use.
    pub is_allocator_too_high: bool,
}

impl AddressLayout {
    /// The layout for processes with N bits of addresses. Linux puts programs at two thirds of the addresses, and
    /// libraries and stacks at the end.
    const fn of_bits(bits: u32) -> AddressLayout {
        if bits < USUAL_BITS {
            let all = 1 << bits;
            let count = if bits < 42 { 16 } else { 64 };
            return AddressLayout {
                heaps: Zones { base: all / 8, zone_bytes: all / 4 / count, count },
                is_allocator_too_high: false,
            };
        }
        // A zone holds more than the memory of a machine that runs one simulation. Where each worker needs one, there
        // are more of them.
        let is_allocator_too_high = bits > USUAL_BITS;
        let (zone_bytes, count) = if is_allocator_too_high { (64 << 30, 1024) } else { (256 << 30, 256) };
        AddressLayout { heaps: Zones { base: 0x1000_0000_0000, zone_bytes, count }, is_allocator_too_high }
    }

    /// Chooses the layout for a machine whose addresses have N bits. `is_free` tells whether memory can be mapped
    /// at an address.
    fn choose(bits: u32, is_free: impl Fn(usize) -> bool) -> AddressLayout {
        let own = AddressLayout::of_bits(bits);
        let fits = |layout: &AddressLayout| is_free(layout.heaps.base);
        if fits(&own) {
            return own;
        }
        let smaller = FALLBACKS.iter().filter(|fallback| **fallback < bits);
        let found = smaller.map(|bits| AddressLayout::of_bits(*bits)).find(fits);
        AddressLayout { is_allocator_too_high: own.is_allocator_too_high, ..found.unwrap_or(own) }
    }
}

/// Whether a page can be mapped at an address.
fn is_free(address: usize) -> bool {
    const PAGE_BYTES: usize = 64 << 10;
    let flags = MapFlags::PRIVATE | MapFlags::NORESERVE | MapFlags::FIXED_NOREPLACE;
    // SAFETY: with NOREPLACE nothing that is mapped is touched, and only the new page is unmapped again.
    unsafe {
        let mapped = mmap_anonymous(address as *mut c_void, PAGE_BYTES, ProtFlags::empty(), flags);
        mapped.is_ok_and(|page| {
            let _ = munmap(page, PAGE_BYTES);
            page as usize == address
        })
    }
}

/// Bits of the addresses of this process. The stack, where the kernel stores a few random bytes, is at their end.
fn address_bits() -> u32 {
    if cfg!(target_arch = "x86_64") {
        return USUAL_BITS;
    }
    // SAFETY: only reads a number that the kernel gave to the process.
    let on_stack = unsafe { libc::getauxval(libc::AT_RANDOM) };
    if on_stack == 0 { USUAL_BITS } else { libc::c_ulong::BITS - on_stack.leading_zeros() }
}

/// The layout of this process.
pub(in crate::vm) fn layout() -> &'static AddressLayout {
    static LAYOUT: OnceLock<AddressLayout> = OnceLock::new();
    LAYOUT.get_or_init(|| AddressLayout::choose(address_bits(), is_free))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_ranges_fit_the_machine_and_luajit() {
        for bits in 36..=48 {
            let AddressLayout { heaps, is_allocator_too_high } = AddressLayout::choose(bits, |_| true);
            let end = |zones: Zones| zones.base + zones.zone_bytes * zones.count;
            // Programs begin at two thirds.
            assert!(end(heaps) <= (1 << bits) / 3 * 2 && end(heaps) <= 1 << 47, "{bits}");
            assert!(heaps.zone_bytes >= 1 << 30, "{bits}");
            assert_eq!(is_allocator_too_high, bits > 47);
        }
    }

    #[test]
    fn a_taken_range_has_a_substitute() {
        // An emulator that gives 39 bits to a program for 48.
        let layout = AddressLayout::choose(48, |address| address < 1 << 39);
        assert!(layout.heaps.base < 1 << 39 && layout.is_allocator_too_high);
        let layout = AddressLayout::choose(47, |_| false);
        assert_eq!(layout, AddressLayout::of_bits(47));
    }
}
