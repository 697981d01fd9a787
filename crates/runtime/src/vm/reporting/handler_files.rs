//! Notices that one file has replaced the handler of another. An assignment to an existing field of `on` calls no metamethod, so
//! this shows at the first message that the new handler gets.

use crate::vm::Stack;
use crate::vm::raw::layout::{Function, Slot};

/// The files that have set the handler of one kind where it had none, in any instance of a worker.
#[derive(Debug, Default)]
pub struct HandlerFiles {
    files: Vec<Box<[u8]>>,
    /// Address of the code that has handled the last message.
    last_code: usize,
}

fn function_at(stack: Stack<'_>, index: i32) -> Option<&Function> {
    // SAFETY: the stack keeps the function.
    stack.slot(index).and_then(Slot::function).map(|function| unsafe { &*function })
}

/// `None`: the function is native, or comes from a prompt or a string.
fn file_of(function: &Function) -> Option<&[u8]> {
    function.upvalues()?;
    function.chunk_name().strip_prefix(b"@")
}

impl HandlerFiles {
    /// Notes the file of a handler. Returns whether it is a new one.
    pub fn add(&mut self, stack: Stack, index: i32) -> bool {
        let file = function_at(stack, index).and_then(file_of);
        let new = file.filter(|file| !self.files.iter().any(|known| **known == **file));
        new.map(|file| self.files.push(file.into())).is_some()
    }

    /// Returns the file whose handler the one on top has replaced, once for each replacing file.
    #[inline]
    pub fn replaced(&mut self, stack: Stack) -> Option<String> {
        let code = function_at(stack, -1)?.code();
        let is_new = std::mem::replace(&mut self.last_code, code) != code && self.add(stack, -1);
        (is_new && self.files.len() > 1).then(|| String::from_utf8_lossy(&self.files[0]).into_owned())
    }
}
