//! Tests `splay new` and `splay test`.

mod new;
mod test;
