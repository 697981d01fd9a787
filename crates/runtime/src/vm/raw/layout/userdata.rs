//! Userdata in LuaJIT's memory: files, and objects with finalisers.

use splay_luajit::{assert_layout, headers};

use super::{Node, Slot, TAG_SHIFT, Table, Thread, USERDATA};
use crate::vm::raw::stack::State;

/// `GCudata`; its memory follows.
#[repr(C)]
pub(in crate::vm) struct Userdata {
    next: *mut Userdata,
    /// Flags of the collector.
    marks: u8,
    object_type: u8,
    kind: u8,
    environment: u64,
    pub(super) length: u32,
    metatable: *const Table,
    padding: u64,
}

assert_layout!(Userdata {
    next: GCudata_nextgc,
    marks: GCudata_marked,
    kind: GCudata_udtype,
    length: GCudata_len,
    metatable: GCudata_metatable,
} size = GCudata_SIZE);

/// `UDTYPE_IO_FILE`: the kind of userdata that has a [`LuaFile`].
const FILE_USERDATA: u8 = headers::UDTYPE_IO_FILE;

/// Our kinds of userdata, which no program can forge. LuaJIT's compiler takes the metatable of each kind as constant.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(in crate::vm) enum NativeKind {
    PartialView = 64,
    Vector32,
    Vector64,
    SharedVector,
    SizedValue,
}
const _: () = assert!(NativeKind::PartialView as u8 >= headers::UDTYPE__MAX);

/// `LJ_GC_FINALIZED`: the collector calls no finaliser for an object with this mark.
const FINALISED: u8 = headers::LJ_GC_FINALIZED;

/// Visits the userdata of a state, except for garbage whose finaliser is already due.
///
/// # Safety
/// `main` is the main coroutine of an open state, in which no code runs meanwhile.
pub(in crate::vm) unsafe fn for_each_userdata(main: State, mut visit: impl FnMut(&mut Userdata)) {
    let Some(main) = Thread::of(main) else { return };
    // SAFETY: the collector's list has only userdata after the main coroutine.
    unsafe {
        let mut next: *mut Userdata = std::ptr::with_exposed_provenance_mut((*main).next as usize);
        while let Some(userdata) = next.as_mut() {
            visit(userdata);
            next = userdata.next;
        }
    }
}

impl Userdata {
    pub fn file(&self) -> Option<&LuaFile> {
        // SAFETY: the memory follows the header.
        (self.kind == FILE_USERDATA).then(|| unsafe { &*(&raw const *self).add(1).cast() })
    }

    /// Whether its `__gc` is a function in Lua.
    ///
    /// # Safety
    /// No code runs in its state meanwhile.
    pub unsafe fn has_lua_finaliser(&self) -> bool {
        // SAFETY: the collector keeps the metatable of each userdata that it has not finalised.
        unsafe {
            let is_lua_finaliser = |node: &Node| {
                node.value.function().is_some_and(|function| (*function).native == 0)
                    && node.key.bytes() == Some(b"__gc")
            };
            self.marks & FINALISED == 0
                && self.metatable.as_ref().is_some_and(|table| table.nodes().iter().any(is_lua_finaliser))
        }
    }

    /// The userdata as a value, unless it is finalised or a standard file.
    pub fn unless_finalised(&self) -> Option<Slot> {
        let is_due = self.marks & FINALISED == 0 && !self.file().is_some_and(LuaFile::is_standard);
        let address = (&raw const *self).expose_provenance() as u64;
        is_due.then_some(Slot(address | (USERDATA << TAG_SHIFT).cast_unsigned()))
    }

    pub fn cancel_finaliser(&mut self) {
        self.marks |= FINALISED;
    }
}

/// `IOFileUD`: the memory of a file.
#[repr(C)]
pub(crate) struct LuaFile {
    /// Null: closed.
    pub stream: *mut libc::FILE,
    kind: u32,
}

assert_layout!(LuaFile {
    stream: IOFileUD_fp,
    kind: IOFileUD_type,
} size = IOFileUD_SIZE);

/// `IOFILE_TYPE_STDF`.
const STANDARD_FILE: u32 = headers::IOFILE_TYPE_STDF;

impl LuaFile {
    pub fn is_standard(&self) -> bool {
        self.kind == STANDARD_FILE
    }
}

impl Slot {
    /// # Safety
    /// The value is a live userdata with the memory of that kind.
    #[inline]
    pub(in crate::vm) unsafe fn mark_as(self, kind: NativeKind) {
        // SAFETY: as promised by the caller.
        unsafe { (*self.object::<Userdata>()).kind = kind as u8 };
    }

    /// As [`Slot::memory`], for one kind only.
    ///
    /// # Safety
    /// The value is alive.
    #[inline]
    pub(in crate::vm) unsafe fn memory_of(self, kind: NativeKind) -> Option<(*mut u8, usize)> {
        // SAFETY: as promised by the caller; only a userdata has memory.
        unsafe { self.memory().filter(|_| (*self.object::<Userdata>()).kind == kind as u8) }
    }
}
