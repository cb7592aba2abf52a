//! Founds a market in a home.

use std::{fs, io, sync::Arc};

use alloy::signers::local::PrivateKeySigner;
use alloy_primitives::{Address, B256};
use sublet_base::{
    home::{self, Home},
    wall,
};
use sublet_chain::{DeployOptions, deploy};
use sublet_market::{OrderKey, lease::Params};

use crate::{
    Charter, Credit, Error, Files, Founder, Replica, Sequencer, check_name,
    files::{Joined, unusable},
    rpc::Rpc,
};

/// The Market's lowest fee and penalty, and hardly any notice: members know each other.
const PARAMS: Params = Params { fee_bps: 10, hold: 600, notice: 5, half_life_days: 90, reject_bps: 1_000 };

/// Makes the founder's key and the chain of the market `name`, and deploys the contracts. Its first member is `member`, with
/// the home's `node` and `account`. What an interrupted call has left is replaced.
///
/// # Errors
/// A name is bad, the home has a market, or a file cannot be written.
pub async fn create(
    home: &Home,
    name: &str,
    (member, node, account): (&str, B256, Address),
    credit: Credit,
) -> Result<Charter, Error> {
    [name, member].into_iter().try_for_each(check_name)?;
    let files = Files::of(home);
    let path = files.chain();
    if files.has_joined() || files.charter().is_ok_and(|_| !files.founder_key().exists()) {
        return Err(Error::OtherMarket);
    }
    match fs::remove_file(&path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(unusable(&path, error)),
        _ => {}
    }
    let secret = home::random()?;
    let key = OrderKey::from_bytes(&secret).map_err(|error| unusable(&files.founder_key(), error))?;
    let signer =
        PrivateKeySigner::from_slice(&*secret).map_err(|error| unusable(&files.founder_key(), error))?;
    files.write_key(&secret)?;
    let charter = Charter::new(name, key.address(), wall::unix_seconds());
    let replica = Arc::new(Replica::open(&path, charter.clone())?);
    let (sequencer, task) = Sequencer::new(Arc::clone(&replica), key.clone(), node);
    let found = async {
        let mut options = DeployOptions { params: PARAMS, ..DeployOptions::default() };
        options.chain.transport = Some(Arc::new(Rpc::new(Arc::clone(&replica), Arc::new(sequencer.clone()))));
        // The URL only names the endpoint in errors.
        let (deployment, _) = Box::pin(deploy("http://embedded.chain", signer, options)).await?;
        Founder::new(key, Arc::clone(&replica), sequencer, &deployment)
            .begin(member, (node, account), credit)
            .await?;
        Ok::<_, Error>(deployment)
    };
    let (deployment, ()) = tokio::join!(found, task);
    files.write_all(
        &Joined { charter: charter.clone(), peers: Vec::new() },
        &deployment?,
        &replica.tip().roster,
    )?;
    Ok(charter)
}
