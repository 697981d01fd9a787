//! Declares each option of a run once.
//!
//! An option has three spellings: a flag, a key in `options.json`, and its words in the command that repeats the run. If each
//! were written by hand, forgetting one would still compile, and SPLAY would print a command that makes a different run. So an
//! option is one field of a struct inside `options!`. Clap derives its flag, help and default from the field, serde its key, and
//! the macro lets [`Options`] enumerate the field:
//!
//! ```text
//! /// Time allowed for job.on_stop when an instance leaves gracefully.
//! #[arg(long, value_name = "TIME", value_parser = duration, default_value = "5s")]
//! #[serde(rename = "grace_seconds", with = "json::seconds")]
//! pub grace: Duration,
//! ```
//!
//! The field's name must be its identifier in clap, and its type must be a [`FlagValue`] or another such struct.

use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use splay_model::ListType;
use splay_model::groups::Group;
use splay_model::quantity::duration_text;
use splay_overlay_svg::PictureKind;

/// An option's identifier, and the [texts](FlagValue::texts) of its value.
pub type Setting = (&'static str, Vec<String>);

/// One option, or a struct of options. `id` is the name of the field that contains it.
pub trait Options: Clone {
    fn list(&self, id: &'static str, settings: &mut Vec<Setting>);

    /// Gives the option `chosen` the value that it has in `defaults`.
    fn reset(&mut self, id: &str, chosen: &str, defaults: &Self);

    /// All options, in the order of their declarations.
    fn settings(&self) -> Vec<Setting> {
        let mut settings = Vec::new();
        self.list("", &mut settings);
        settings
    }
}

/// Declares a struct, and implements [`Options`] for it.
macro_rules! options {
    (@implement $(#[$_outer:meta])* pub struct $name:ident {
        $( $(#[$_inner:meta])* $_visibility:vis $field:ident: $_type:ty, )*
    }) => {
        impl $crate::input::options::Options for $name {
            fn list(&self, _: &'static str, settings: &mut Vec<$crate::input::options::Setting>) {
                $( $crate::input::options::Options::list(&self.$field, stringify!($field), settings); )*
            }

            fn reset(&mut self, _: &str, chosen: &str, defaults: &Self) {
                $( $crate::input::options::Options::reset(&mut self.$field, stringify!($field), chosen, &defaults.$field); )*
            }
        }
    };
    ($($declaration:tt)*) => {
        $($declaration)*
        options!(@implement $($declaration)*);
    };
}
pub(crate) use options;

/// A value that can be written in the form that its flag parses.
pub trait FlagValue: Clone {
    /// One text for each occurrence of the flag.
    fn texts(&self) -> Vec<String>;
}

impl<T: FlagValue> Options for T {
    fn list(&self, id: &'static str, settings: &mut Vec<Setting>) {
        settings.push((id, self.texts()));
    }

    fn reset(&mut self, id: &str, chosen: &str, defaults: &Self) {
        if id == chosen {
            self.clone_from(defaults);
        }
    }
}

impl<T: FlagValue> FlagValue for Option<T> {
    fn texts(&self) -> Vec<String> {
        self.iter().flat_map(T::texts).collect()
    }
}

impl<T: FlagValue> FlagValue for Vec<T> {
    fn texts(&self) -> Vec<String> {
        self.iter().flat_map(T::texts).collect()
    }
}

/// Implements [`FlagValue`] for types with a single text.
macro_rules! written_as {
    ($( $($type:ty),+ => $write:expr; )*) => {
        $($(
            impl $crate::input::options::FlagValue for $type {
                fn texts(&self) -> Vec<String> {
                    let write: fn(&$type) -> String = $write;
                    vec![write(self)]
                }
            }
        )+)*
    };
}
pub(crate) use written_as;

written_as! {
    bool, u16, u32, u64, f64, String, Group => ToString::to_string;
    PathBuf => |path| path.display().to_string();
    Duration => |time| duration_text(*time);
    ListType => |kind| kind.name().to_owned();
    PictureKind => choice_name;
}

/// The word that selects one of a flag's possible values.
pub fn choice_name(choice: &impl ValueEnum) -> String {
    choice.to_possible_value().expect("no choice is skipped").get_name().to_owned()
}
