//! The shipped protocols and their parts, for jobs that come without them. `splay submit` sends its own, so that splayds of
//! different releases run the same code.

use splay_runtime::registry::Source;
use splay_runtime::requires::defines_layer;

static FILES: &[Source] = include!(concat!(env!("OUT_DIR"), "/applications.rs"));

/// The text of a module. Other applications are programs, which would never return.
pub fn module(name: &str) -> Option<&'static [u8]> {
    let (_, source) = FILES.iter().find(|(known, _)| *known == name)?;
    (name.contains('.') || defines_layer(source, name)).then_some(source)
}
