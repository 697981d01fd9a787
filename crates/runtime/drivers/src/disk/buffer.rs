//! The buffer of an open file: decides when bytes go to the operating system. It has the behaviour of glibc's streams, whatever
//! the C library of the machine, and touches no file.
//!
//! If a write does not fit, whole blocks go to the file and the rest stays. Each line empties the buffer
//! after `setvbuf("line")`, and each write after `setvbuf("no")`. The size that `setvbuf` asks for has no
//! effect. The offset of a truncation is not exact after `setvbuf` on a file in use, nor in a mode with `+`
//! after a relative seek or a read without a seek.

/// Size of a buffer: glibc takes the block size of the file system, and ignores the size that `file:setvbuf` asks for.
pub const BUFFER_BYTES: usize = 4096;

/// When the bytes of a buffer go to the operating system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Buffering {
    /// At each write.
    None,
    /// As [`Buffering::Full`], and at the end of a line.
    Line,
    /// When a write does not fit. It fills the buffer, and only a rest of less than a block stays.
    Full,
}

#[derive(Debug)]
pub(super) struct WriteBuffer {
    bytes: Vec<u8>,
    buffering: Buffering,
    free_bytes: usize,
    /// The program has not written since it opened the file, read it or set its position.
    is_fresh: bool,
}

impl WriteBuffer {
    pub fn new() -> WriteBuffer {
        WriteBuffer {
            bytes: Vec::new(),
            buffering: Buffering::Full,
            free_bytes: BUFFER_BYTES,
            is_fresh: true,
        }
    }

    pub fn len(&self) -> usize {
        self.bytes.len()
    }

    /// A stream that has given up its buffer does not get another one.
    pub fn set_buffering(&mut self, buffering: Buffering) {
        if self.buffering != Buffering::None {
            self.buffering = buffering;
        }
    }

    /// Begins anew after a read or a seek. `read_bytes` of the file are at the beginning of the buffer.
    pub fn restart(&mut self, read_bytes: usize) {
        self.free_bytes = BUFFER_BYTES - read_bytes;
        self.is_fresh = true;
    }

    /// Adds bytes. Returns the number of bytes that the caller has to [take](WriteBuffer::take).
    pub fn write(&mut self, data: &[u8]) -> usize {
        if data.is_empty() {
            return 0;
        }
        let is_fresh = std::mem::take(&mut self.is_fresh);
        let has_block = data.len() >= BUFFER_BYTES;
        self.bytes.extend_from_slice(data);
        // Whole blocks bypass a fresh buffer.
        let fitting = if is_fresh && has_block { 0 } else { self.free_bytes };
        let rest = if data.len() > fitting { (data.len() - fitting) % BUFFER_BYTES } else { self.len() };
        let kept = match self.buffering {
            Buffering::None => 0,
            Buffering::Full => rest,
            Buffering::Line => match data.iter().rev().position(|&byte| byte == b'\n') {
                Some(last_line) if is_fresh && !has_block => last_line,
                Some(last_line) => last_line.min(rest),
                None => rest,
            },
        };
        self.free_bytes = self.free_bytes.saturating_sub(data.len());
        self.len() - kept
    }

    /// Removes the first bytes, at most `count`.
    pub fn take(&mut self, count: usize) -> Vec<u8> {
        let rest = self.bytes.split_off(count.min(self.len()));
        self.free_bytes = BUFFER_BYTES.saturating_sub(rest.len());
        std::mem::replace(&mut self.bytes, rest)
    }
}
