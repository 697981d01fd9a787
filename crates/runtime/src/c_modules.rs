//! Gives each instance its own copy of a C module's variables.
//!
//! The dynamic linker loads a file once per process, so the instances in that process would all see the same static variables.
//! It treats a different file as a different library, though. The first instance therefore loads the module itself, and every later
//! one loads a copy that only exists in memory. The copies link to the libraries that the original has already brought in.
//!
//! Wherever instances end up sharing variables after all, the user gets a warning. The exception is the system's own libraries,
//! such as the C library, which the runtime uses too.

mod elf;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, OsStr, c_char, c_int, c_void};
use std::fs::File;
use std::io::Write as _;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use libc::{RTLD_GLOBAL, RTLD_NOLOAD, RTLD_NOW};
use rustix::fs::{MemfdFlags, memfd_create};
use splay_files::snapshot;

use crate::vm::Ctx;

/// A copy takes about five memory mappings, and Linux allows a process 65,530.
const MAX_COPIES: usize = 4000;
const MAX_COPIED_BYTES: usize = 512 << 20;

const SYSTEM_FOLDERS: [&str; 4] = ["/lib", "/lib64", "/usr/lib", "/usr/lib64"];

/// A function with the contract of `dlopen`.
pub type Dlopen = unsafe extern "C" fn(*const c_char, c_int) -> *mut c_void;

/// A loaded copy, which is unloaded when it's dropped.
struct ModuleCopy {
    /// The dynamic linker knows it by this path, although the file has been closed.
    name: CString,
    handle: usize,
    bytes: usize,
}

impl Drop for ModuleCopy {
    fn drop(&mut self) {
        // SAFETY: the handle is from `dlopen`, and the Lua state that used it has been closed.
        unsafe { libc::dlclose(std::ptr::with_exposed_provenance_mut(self.handle)) };
    }
}

/// The copies in this process. They outlive their instances until the room is needed, because a module may have left a thread
/// running.
struct Copies {
    loaded: Vec<Arc<ModuleCopy>>,
    made: u64,
}

static COPIES: Mutex<Copies> = Mutex::new(Copies { loaded: Vec::new(), made: 0 });

/// An instance's modules, by the original's handle. `None`: it uses the original.
#[derive(Default)]
struct OwnModules(RefCell<BTreeMap<usize, Option<Arc<ModuleCopy>>>>);

/// Works like `dlopen`, but returns the instance's own copy of the library.
///
/// # Safety
/// As for `dlopen`, which runs the library's constructors.
pub unsafe fn load(cx: &Ctx, path: &CStr, flags: c_int, dlopen: Dlopen) -> *mut c_void {
    // SAFETY: as promised by the caller.
    let open = |name: &CStr, flags| unsafe { dlopen(name.as_ptr(), flags) };
    let copy = choose_copy(cx, path, flags, &open);
    // This call comes last, so that `dlerror` explains a failure.
    open(copy.as_ref().map_or(path, |copy| &copy.name), flags)
}

fn as_path(name: &CStr) -> &Path {
    Path::new(OsStr::from_bytes(name.to_bytes()))
}

fn is_of_system(path: &Path) -> bool {
    SYSTEM_FOLDERS.iter().any(|folder| path.starts_with(folder))
}

/// `None`: the instance gets the original.
fn choose_copy(
    cx: &Ctx,
    name: &CStr,
    flags: c_int,
    open: &dyn Fn(&CStr, c_int) -> *mut c_void,
) -> Option<Arc<ModuleCopy>> {
    let path = as_path(name);
    // A file in /proc is already private: it's either in memory or on a simulated instance's disk.
    if path.starts_with("/proc") {
        return None;
    }
    let mut content = snapshot::read_within(path, splay_files::SizeLimit::JOB_FILE).ok()?;
    if is_of_system(path) && !elf::is_lua_module(&content) {
        return None;
    }
    let warn = |reason: &str| {
        let module = path.file_name().unwrap_or_default().display();
        cx.warn("C modules", || format!("instances share the variables of the C module {module}, {reason}"));
    };
    // The copies would overwrite each other's metatables, which C code keeps in the state's registry.
    if cx.shares_state() {
        warn("because they share one Lua state; use --lua-states separate");
        return None;
    }
    let own = cx.extension::<OwnModules>();
    let mut copies = COPIES.lock().unwrap_or_else(PoisonError::into_inner);
    // Neither handle is ever closed, so the original and its libraries stay loaded.
    let original = open(name, RTLD_NOW | RTLD_NOLOAD);
    if original.is_null() {
        own.0.borrow_mut().insert(open(name, flags).addr(), None);
        return None;
    }
    let make = || {
        if flags & RTLD_GLOBAL != 0 {
            warn("because `package.loadlib` or `ffi.load` has made its symbols global");
            return None;
        }
        if let Some(library) = elf::needed(&content).find(|library| is_own_library(library, open)) {
            warn(&format!("if they are in {}; link that library statically", as_path(library).display()));
        }
        elf::make_unique_symbols_local(&mut content);
        copies.add(&content, flags, open).inspect_err(|reason| warn(reason)).ok()
    };
    own.0.borrow_mut().entry(original.addr()).or_insert_with(make).clone()
}

/// Whether a library that a loaded module links to is the user's rather than the system's.
fn is_own_library(name: &CStr, open: &dyn Fn(&CStr, c_int) -> *mut c_void) -> bool {
    /// The beginning of the C library's `struct link_map`.
    #[repr(C)]
    struct LinkMap {
        _address: usize,
        path: *const c_char,
    }
    let (handle, mut map) = (open(name, RTLD_NOW | RTLD_NOLOAD), std::ptr::null::<LinkMap>());
    // SAFETY: this request writes a pointer to the library's entry, which lasts as long as the handle.
    unsafe {
        !handle.is_null()
            && libc::dlinfo(handle, libc::RTLD_DI_LINKMAP, (&raw mut map).cast()) == 0
            && !is_of_system(as_path(CStr::from_ptr((*map).path)))
    }
}

impl Copies {
    fn has_room_for(&self, bytes: usize) -> bool {
        let used: usize = self.loaded.iter().map(|copy| copy.bytes).sum();
        self.loaded.len() < MAX_COPIES && used + bytes <= MAX_COPIED_BYTES
    }

    /// Loads one more copy. An error completes the sentence of the warning.
    fn add(
        &mut self,
        content: &[u8],
        flags: c_int,
        open: &dyn Fn(&CStr, c_int) -> *mut c_void,
    ) -> Result<Arc<ModuleCopy>, String> {
        if !self.has_room_for(content.len()) {
            self.loaded.retain(|copy| Arc::strong_count(copy) > 1);
        }
        if !self.has_room_for(content.len()) {
            let size = MAX_COPIED_BYTES >> 20;
            return Err(format!("because a process holds at most {MAX_COPIES} copies, or {size} MiB"));
        }
        let file = file_in_memory(content).map_err(|error| format!("because it can't be copied: {error}"))?;
        self.made += 1;
        let name = unique_path(&file, self.made);
        let handle = open(&name, flags);
        if handle.is_null() {
            return Err("because the system refuses to load another copy".to_owned());
        }
        let copy = Arc::new(ModuleCopy { name, handle: handle.expose_provenance(), bytes: content.len() });
        self.loaded.push(copy.clone());
        Ok(copy)
    }
}

fn file_in_memory(content: &[u8]) -> std::io::Result<File> {
    let mut file = File::from(memfd_create(c"c-module", MemfdFlags::CLOEXEC)?);
    file.write_all(content)?;
    Ok(file)
}

/// The linker recognizes a loaded library by the spelling of its path, and descriptors are reused. So the path spells out a number
/// in binary, with parts that don't change its meaning.
fn unique_path(file: &File, number: u64) -> CString {
    let spelling = format!("{number:b}").replace('1', "./").replace('0', "/");
    CString::new(format!("/proc/self/fd/{spelling}{}", file.as_raw_fd())).expect("it has no zero byte")
}
