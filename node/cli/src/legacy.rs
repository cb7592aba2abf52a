//! Flags of earlier releases that commands accept and do not need.

use clap::{Arg, Command};

/// Adds `--passphrase-file` to the commands that opened the keystore in e49538c6 and only read the chain.
pub(crate) fn add(command: Command) -> Command {
    let with_flag = |command: Command| {
        let flag = Arg::new("passphrase_file").long("passphrase-file").value_name("FILE");
        command.arg(flag.help("Ignored: this command needs no passphrase"))
    };
    command.mut_subcommand("wallet", |wallet| {
        wallet
            .mut_subcommand("balance", with_flag)
            .mut_subcommand("operator", |operator| operator.mut_subcommand("show", with_flag))
    })
}

#[cfg(test)]
mod tests {
    use crate::program::parse;

    #[test]
    fn commands_that_only_read_accept_a_passphrase_file() {
        for command in ["balance", "operator show 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"] {
            let line = format!("sublet wallet {command} --passphrase-file secret");
            parse(&line.split(' ').map(Into::into).collect::<Vec<_>>()).unwrap();
        }
    }
}
