//! The `sublet` binary: parse, run, map the error to an exit code.

use std::{ffi::OsString, process::ExitCode};

use sublet::{exit_code, offline::adopt_token, parse, wrong_usage};
use sublet_base::process;

fn main() -> ExitCode {
    if let Err(error) = process::hide_memory() {
        eprintln!("warning: keys in memory cannot be kept out of core dumps: {error}");
    }
    let arguments: Vec<OsString> = std::env::args_os().collect();
    adopt_token(&arguments);
    let cli = match parse(&arguments) {
        Ok(cli) => cli,
        Err(error) => return wrong_usage(&error, &arguments),
    };
    let output = cli.output;
    match cli.run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            output.print_error(&error);
            exit_code(&error)
        }
    }
}
