//! Makes the end of an instance that of a killed process: nothing more reaches its files. The instance shares its process with
//! others, so its Lua state is still closed, which frees its descriptors and memory.

use crate::vm::instance::Instance;
use crate::vm::raw::layout::{self, LuaFile};

unsafe extern "C" {
    /// Number of bytes that wait in the buffer of a stream (stdio_ext.h).
    fn __fpending(stream: *mut libc::FILE) -> libc::size_t;
    /// Discards the buffer of a stream (stdio_ext.h).
    fn __fpurge(stream: *mut libc::FILE);
}

impl Instance {
    /// Discards the buffers of its files and the finalisers of its program. The instance is about to be closed.
    pub(crate) fn prepare_kill(&self) {
        let cx = self.context();
        cx.warn_of_early_accesses();
        cx.abandon_work(false);
        if let Some(disk) = cx.disk() {
            disk.kill_program();
        }
        // Only simulated instances share a state, and their disks have their buffers.
        cx.cancel_finalisers_of_proxies();
        let Some(heap) = &cx.heap else { return };
        // SAFETY: the state is open, and no Lua code runs.
        unsafe {
            layout::for_each_userdata(heap.state(), |userdata| match userdata.file() {
                Some(file) => discard_buffer(file),
                None if userdata.has_lua_finaliser() => userdata.cancel_finaliser(),
                None => {}
            });
        }
    }
}

fn discard_buffer(file: &LuaFile) {
    // The standard streams belong to the process.
    if file.stream.is_null() || file.is_standard() {
        return;
    }
    // SAFETY: the stream is open.
    unsafe {
        // A buffer with bytes that were read ahead stays: `view` may still read.
        if __fpending(file.stream) > 0 {
            __fpurge(file.stream);
        }
    }
}
