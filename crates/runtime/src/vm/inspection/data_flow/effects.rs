//! Notes where a program changes its files, and where it records the updates of a set or counter.

use std::path::PathBuf;

use splay_drivers::driver::FileChange;

use super::{Point, SourceLine, with_tracer};
use crate::vm::ctx::Ctx;

/// An explanation only has room for the end of a long write.
const MAX_KEPT_BYTES: usize = 256;

/// Something that a program has done outside its variables.
#[derive(Debug, Clone)]
pub struct Effect {
    pub point: Point,
    pub line: Option<SourceLine>,
    pub kind: EffectKind,
}

#[derive(Debug, Clone)]
pub enum EffectKind {
    /// For a write, `tail` has the last bytes.
    File { change: FileChange, name: PathBuf, tail: Vec<u8> },
    /// `step` is a `splay.check.step` in bencode, and `number` counts the check's steps from 1.
    Update { check: String, number: usize, step: Vec<u8> },
}

impl Ctx {
    pub(crate) fn trace_effect(&self, kind: impl FnOnce() -> EffectKind) {
        with_tracer(|tracer| {
            if let Some(point) = tracer.memories.get(&self.number).and_then(|memory| memory.last) {
                let line = tracer.flow.activations[point.activation as usize].last_line;
                tracer.flow.effects.push(Effect { point, line, kind: kind() });
            }
        });
    }

    /// `name` is `None` for a file that has been removed.
    pub(crate) fn trace_file(
        &self,
        change: FileChange,
        bytes: &[u8],
        name: impl FnOnce() -> Option<PathBuf>,
    ) {
        if self.follows_steps.get()
            && super::TRACER.with_borrow(Option::is_some)
            && let Some(name) = name()
        {
            let tail = bytes[bytes.len().saturating_sub(MAX_KEPT_BYTES)..].to_vec();
            self.trace_effect(|| EffectKind::File { change, name, tail });
        }
    }
}
