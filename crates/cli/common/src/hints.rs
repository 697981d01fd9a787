//! Hints for errors where Lua's own message doesn't name the cause. Many of the causes are habits from Python, the language
//! that most newcomers already know. Everything here is pure: an error and its source go in, and a hint comes out.

pub mod python;
mod runtime;
mod syntax;

pub use runtime::runtime_hint;
pub use syntax::syntax_hint;
