//! Tells the flags that the user has typed from those that have their default.

use clap::{ArgMatches, Args, Command, FromArgMatches, Id, parser::ValueSource};

/// The flags on the command line. It must be flattened before their own fields, which take the values out of the matches.
#[derive(Debug)]
pub(crate) struct Explicit(Vec<Id>);

impl Explicit {
    pub(crate) fn has(&self, flag: &str) -> bool {
        self.0.iter().any(|id| id == flag)
    }
}

impl FromArgMatches for Explicit {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_typed = |id: &&Id| matches.value_source(id.as_str()) == Some(ValueSource::CommandLine);
        Ok(Self(matches.ids().filter(is_typed).cloned().collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|new| *self = new)
    }
}

impl Args for Explicit {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
