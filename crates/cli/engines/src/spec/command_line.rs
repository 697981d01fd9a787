//! Derives the command that repeats a run from the [declarations](crate::input::options) of its options.
//!
//! A spec has every default filled in, but the command should only mention what the user would have to type. Some defaults depend
//! on other options: `--sandbox` implies a memory limit, for example. So each option in turn is reset to what the parser yields
//! without its flag. If filling in the defaults then gives the same run, the flag is left out.

use clap::{Arg, Args, Command, FromArgMatches};
use splay_common::shipped::argument_of;

use super::Common;
use crate::input::options::{Options, Setting};

/// The flags of a command that runs the engine `E`.
pub struct Syntax<E> {
    command: Command,
    /// The options of a command line without flags.
    defaults: (Common, E),
}

impl<E: Options + FromArgMatches + PartialEq> Syntax<E> {
    /// `A` is all of the command's arguments.
    pub fn of<A: Args>(name: &'static str) -> Syntax<E> {
        let mut command = A::augment_args(Command::new(name));
        let defaults = command
            .try_get_matches_from_mut([name, "."])
            .and_then(|matches| Ok((Common::from_arg_matches(&matches)?, E::from_arg_matches(&matches)?)));
        Syntax { defaults: defaults.expect("only the program is required"), command }
    }

    pub fn default_engine(&self) -> &E {
        &self.defaults.1
    }

    /// The shortest command that leads to these options. The words in `more` follow its flags.
    pub fn command_line(
        &self,
        options: (Common, E),
        fill_defaults: impl Fn(&mut Common, &mut E),
        more: &[String],
    ) -> Vec<String> {
        let filled = |mut options: (Common, E)| {
            fill_defaults(&mut options.0, &mut options.1);
            options
        };
        let wanted = filled(options.clone());
        let mut needed = options;
        for (id, _) in self.changes(&needed) {
            let mut without = needed.clone();
            without.0.reset("", id, &self.defaults.0);
            without.1.reset("", id, &self.defaults.1);
            if without.0.check_lists().is_ok() && filled(without.clone()) == wanted {
                needed = without;
            }
        }

        let Common { app, arguments, .. } = &needed.0;
        let mut words = vec!["splay".to_owned(), self.command.get_name().to_owned(), argument_of(app)];
        for (id, texts) in self.changes(&needed) {
            let flag = self.command.get_arguments().find(|flag| flag.get_id() == id);
            let flag = flag.unwrap_or_else(|| panic!("the option `{id}` has no flag"));
            if !flag.is_positional() {
                write_flag(flag, texts, &mut words);
            }
        }
        words.extend_from_slice(more);
        if !arguments.is_empty() {
            words.push("--".to_owned());
            words.extend_from_slice(arguments);
        }
        words
    }

    /// The options that differ from those of a command line without flags.
    fn changes(&self, options: &(Common, E)) -> Vec<Setting> {
        let settings = |(common, engine): &(Common, E)| [common.settings(), engine.settings()].concat();
        let defaults = settings(&self.defaults);
        settings(options).into_iter().filter(|setting| !defaults.contains(setting)).collect()
    }
}

fn write_flag(flag: &Arg, mut texts: Vec<String>, words: &mut Vec<String>) {
    if let Some(delimiter) = flag.get_value_delimiter() {
        texts = vec![texts.join(&delimiter.to_string())];
    }
    let long = format!("--{}", flag.get_long().expect("every flag has a long name"));
    for text in texts {
        if !flag.get_action().takes_values() {
            words.push(long.clone());
        } else if flag.is_require_equals_set() || text.starts_with('-') {
            words.push(format!("{long}={text}"));
        } else {
            words.extend([flag.get_short().map_or(long.clone(), |short| format!("-{short}")), text]);
        }
    }
}
