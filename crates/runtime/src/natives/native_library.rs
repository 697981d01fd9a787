//! Native libraries of sandboxed programs: shared objects that the job ships and the host allows by digest.
//! Checks each file before the system loads it.

use std::ffi::{CStr, CString};
use std::path::Path;

use sha2::{Digest as _, Sha256};

use crate::c_modules;
use crate::host::NativeLibrary;
use crate::vm::{Ctx, NativeFunction};

/// A library's opening function, as Lua calls it.
pub type Opener = NativeFunction;

/// ELF's number of this machine's architecture.
const MACHINE: u16 = if cfg!(target_arch = "x86_64") {
    62
} else if cfg!(target_arch = "aarch64") {
    183
} else if cfg!(target_arch = "riscv64") {
    243
} else {
    0
};

/// Checks that a file holds a shared object for this platform.
fn check_platform(bytes: &[u8]) -> Result<(), String> {
    if bytes.len() < 20 || !bytes.starts_with(b"\x7fELF") {
        return Err("is no shared library (ELF)".to_owned());
    }
    let class = if cfg!(target_pointer_width = "64") { 2 } else { 1 };
    let order = if cfg!(target_endian = "little") { 1 } else { 2 };
    let machine = [bytes[18], bytes[19]];
    let machine = if bytes[5] == 1 { u16::from_le_bytes(machine) } else { u16::from_be_bytes(machine) };
    if bytes[4] == class && bytes[5] == order && machine == MACHINE {
        return Ok(());
    }
    Err(format!("is built for another platform (ELF machine {machine}, here {MACHINE})"))
}

/// Text of the dynamic linker's last error, without the host's folders.
fn linker_error(path: &Path, name: &str) -> String {
    // SAFETY: `dlerror` gives a string that lives until the next call of this thread, or null.
    let text = unsafe {
        let error = libc::dlerror();
        if error.is_null() {
            "cannot be loaded".to_owned()
        } else {
            CStr::from_ptr(error).to_string_lossy().into_owned()
        }
    };
    text.replace(&*path.to_string_lossy(), name)
}

/// Checks that a library's content has the digest that the host allows, and suits this machine.
fn check(library: &NativeLibrary) -> Result<(), String> {
    let name = &library.name;
    let bytes = std::fs::read(&library.path)
        .map_err(|error| format!("native library `{name}` cannot be read: {error}"))?;
    if hex::encode(Sha256::digest(&bytes)) != library.sha256 {
        return Err(format!("native library `{name}` is not the one that is allowed: its SHA-256 differs"));
    }
    check_platform(&bytes).map_err(|problem| format!("native library `{name}` {problem}"))
}

/// Checks a library, loads it for one instance, and finds its opening function `luaopen_NAME` (dots of the name become
/// underscores).
pub fn open(cx: &Ctx, library: &NativeLibrary) -> Result<Opener, String> {
    check(library)?;
    let name = &library.name;
    let opener = format!("luaopen_{}", name.replace('.', "_"));
    let text = |_| format!("native library `{name}`: its name or path holds a zero byte");
    let path = CString::new(library.path.as_os_str().as_encoded_bytes()).map_err(text)?;
    let symbol = CString::new(opener.as_str()).map_err(text)?;
    // SAFETY: loads the object that was just checked, which runs its constructors: the host's list of digests
    // allows that. The path and the symbol are strings that end in zero.
    unsafe {
        let handle = c_modules::load(cx, &path, libc::RTLD_NOW | libc::RTLD_LOCAL, libc::dlopen);
        if handle.is_null() {
            return Err(format!("native library `{name}`: {}", linker_error(&library.path, name)));
        }
        let function = libc::dlsym(handle, symbol.as_ptr());
        if function.is_null() {
            return Err(format!("native library `{name}` has no function {opener}"));
        }
        Ok(std::mem::transmute::<*mut libc::c_void, Opener>(function))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn library(folder: &Path, bytes: &[u8], sha256: Option<&str>) -> NativeLibrary {
        let path = folder.join("tiny.so");
        std::fs::write(&path, bytes).unwrap();
        let sha256 = sha256.map_or_else(|| hex::encode(Sha256::digest(bytes)), str::to_owned);
        NativeLibrary { name: "tiny".into(), path, sha256 }
    }

    #[test]
    fn invalid_libraries_are_refused_before_loading() {
        let folder = tempfile::tempdir().unwrap();
        let wrong = |bytes: &[u8], sha256| check(&library(folder.path(), bytes, sha256)).unwrap_err();
        let digest = "0".repeat(64);
        assert!(wrong(b"x", Some(&digest)).ends_with("its SHA-256 differs"));
        assert_eq!(wrong(b"text", None), "native library `tiny` is no shared library (ELF)");
        let mut header = vec![0; 64];
        header[..6].copy_from_slice(b"\x7fELF\x02\x01");
        header[18] = 8;
        assert!(wrong(&header, None).contains("another platform (ELF machine 8, here "));
        header[18..20].copy_from_slice(&MACHINE.to_le_bytes());
        let unloadable = library(folder.path(), &header, None);
        check(&unloadable).unwrap();
        let path = CString::new(unloadable.path.as_os_str().as_encoded_bytes()).unwrap();
        // SAFETY: the file has no code to run.
        assert!(unsafe { libc::dlopen(path.as_ptr(), libc::RTLD_NOW) }.is_null());
        let reported = linker_error(&unloadable.path, &unloadable.name);
        assert!(reported.starts_with("tiny: "), "{reported}");
        assert!(!reported.contains(&*folder.path().to_string_lossy()), "no folders of the host: {reported}");
    }
}
