//! `sublet wallet encrypt` and `sublet wallet passphrase`.

use std::path::PathBuf;

use alloy_primitives::Address;
use serde_json::json;
use sublet_base::home::Home;
use sublet_daemon::config::Config;
use sublet_keys::{
    self as keys, KeyError, Stored,
    passphrase::{self, NEW_VARIABLE, Passphrase, Sources, VARIABLE},
};

use super::unlock::{self, PassphraseArgs};
use crate::{context::Context, output::note, table::Facts};

pub(crate) async fn encrypt(context: &Context, args: &PassphraseArgs) -> anyhow::Result<()> {
    let config = Config::load(&context.home)?;
    let home = context.home.clone();
    anyhow::ensure!(home.wallet_key().exists(), KeyError::NoPlainKey(home.path().into()));
    let flag = "--passphrase-file";
    let given = args.given(config.wallet.passphrase_file.as_deref())?;
    let passphrase = given_or_asked(given, flag, VARIABLE)?;
    let work = keys::in_background(move || keys::encrypt_plain(&home, &passphrase));
    let address = unlock::patiently(work).await?;
    say_where(
        context,
        address,
        "copies of wallet.key elsewhere, such as backups, still hold the unprotected key",
    )
}

pub(crate) async fn change_passphrase(
    context: &Context,
    old: &PassphraseArgs,
    new_file: Option<PathBuf>,
) -> anyhow::Result<()> {
    let config = Config::load(&context.home)?.wallet;
    let Stored::Keystore { path, keystore } = Stored::find(&context.home, &config)? else {
        return Err(KeyError::NoKeystore(context.home.path().into()).into());
    };
    // Everything that nobody has to be asked for comes first.
    let new = Sources { flag: new_file.as_deref(), variable: NEW_VARIABLE, config: None }.read()?;
    let change = |old: Passphrase, new: Passphrase| {
        let (path, keystore) = (path.clone(), keystore.clone());
        keys::in_background(move || keys::change_passphrase(&path, &keystore, &old, &new))
    };
    let old = match old.given(config.passphrase_file.as_deref())? {
        Some(old) => old,
        None if passphrase::can_ask() => {
            let prompt = format!("Old passphrase for {}: ", path.display());
            passphrase::ask(&prompt)?.ok_or_else(|| KeyError::NoPassphrase(path.clone()))?
        }
        None => return Err(KeyError::NoPassphrase(path).into()),
    };
    let new = given_or_asked(new, "--new-passphrase-file", NEW_VARIABLE)?;
    let address = unlock::patiently(change(old, new)).await?;
    let remedy = match &config.passphrase_file {
        Some(file) => {
            format!("put the new passphrase into {} as well, or the node will not start", file.display())
        }
        None => "copies of the file made before still open with the old passphrase".into(),
    };
    say_where(context, address, &remedy)
}

/// A new passphrase, from the terminal if need be.
pub(crate) fn given_or_asked(
    given: Option<Passphrase>,
    flag: &'static str,
    variable: &'static str,
) -> Result<Passphrase, KeyError> {
    let missing = || KeyError::NoNewPassphrase { flag, variable };
    match given {
        Some(given) => Ok(given),
        None if passphrase::can_ask() => passphrase::ask_new("New passphrase: ")?.ok_or_else(missing),
        None => Err(missing()),
    }
}

fn say_where(context: &Context, address: Address, hint: &str) -> anyhow::Result<()> {
    let keystore = Home::keystore(&context.home).display().to_string();
    context.output.print(&json!({ "address": address, "keystore": keystore }), |_| {
        Facts::of("address", address).row("keystore", &keystore)
    })?;
    note(hint);
    Ok(())
}
