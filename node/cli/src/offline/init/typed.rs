//! Which chain flags the user has typed. They win over a preset, also where they equal the default.

use clap::{ArgMatches, Args, Command, FromArgMatches, parser::ValueSource};

#[derive(Debug)]
pub(super) struct Typed {
    pub(super) confirmations: bool,
    pub(super) poll: bool,
}

impl FromArgMatches for Typed {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let is_typed = |flag| matches.value_source(flag) == Some(ValueSource::CommandLine);
        Ok(Self { confirmations: is_typed("confirmations"), poll: is_typed("poll") })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|typed| *self = typed)
    }
}

impl Args for Typed {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}
