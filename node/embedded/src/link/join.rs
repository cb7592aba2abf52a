//! Joins a market by an invitation, before the home has a node that runs.

use alloy_primitives::{Address, B256, keccak256};
use sublet_base::home::Home;
use sublet_p2p::{
    control::{self, Destination, DialError, Dialer, Keypair, Multiaddr},
    peer_id,
};

use super::{
    unexpected,
    wire::{self, Answer, Request, Welcome},
};
use crate::{Error, Files, MemberError, files::Joined};

fn ticket(secret: &[u8]) -> Result<Keypair, Error> {
    control::keypair(keccak256([b"sublet invitation 1", secret].concat()).0)
        .map_err(|error| unreachable(&error))
}

/// The key with which the holder of an invitation's `secret` connects.
///
/// # Errors
/// None in practice: any bytes make a key.
pub fn ticket_key(secret: &[u8]) -> Result<B256, Error> {
    control::public_key(&ticket(secret)?).map_err(|error| unreachable(&error))
}

/// Makes the node of `home` a member with its `account`, and writes the market's files. The host has the key `host` and these
/// `addresses`. It can be repeated, also if an earlier answer was lost: with `is_repeated`, the node's own key is tried first.
///
/// # Errors
/// The host cannot be reached or refuses, or the home is in another market.
pub async fn join(
    home: &Home,
    account: Address,
    (host, addresses): (B256, Vec<Multiaddr>),
    secret: &[u8],
    is_repeated: bool,
) -> Result<(), Error> {
    let files = Files::of(home);
    let identity = home.node_identity()?;
    let node = control::public_key(&identity).map_err(|error| unreachable(&error))?;
    let id = peer_id(host).map_err(|error| unreachable(&error))?;
    let peers = addresses.iter().filter_map(|address| address.clone().with_p2p(id).ok()).collect();
    // The market's id would only serve to ask its other peers for the host.
    let destination = Destination { node: host, market: B256::ZERO, addresses, peers: Vec::new() };
    let request = Request::Join { node, account };
    let as_member = if is_repeated { ask(identity, &destination, &request).await.ok() } else { None };
    let Welcome { charter, deployment, roster } = match as_member {
        Some(welcome) => welcome,
        None if files.roster().is_ok_and(|known| known.members.iter().all(|member| member.node != host)) => {
            return Err(Error::OtherMarket);
        }
        None => ask(ticket(secret)?, &destination, &request).await?,
    };
    if files.has_joined() && files.charter()? != charter {
        return Err(Error::OtherMarket);
    }
    files.write_all(&Joined { charter, peers }, &deployment, &roster)
}

async fn ask(key: Keypair, destination: &Destination, request: &Request) -> Result<Welcome, Error> {
    let dialer = Dialer::for_chain(key, destination.clone()).map_err(|error| unreachable(&error))?;
    let answer = async { wire::ask(&mut dialer.open().await?, request).await }.await;
    dialer.close().await;
    match answer {
        Ok(Answer::Welcome(welcome)) => Ok(*welcome),
        Ok(other) => Err(unexpected(other)),
        Err(error) => Err(match DialError::of(&error) {
            // The host ends a connection whose key it does not know.
            Some(DialError::NotAdmitted | DialError::ConnectionLost) => MemberError::NoInvitation.into(),
            _ => unreachable(&error),
        }),
    }
}

fn unreachable(error: &impl ToString) -> Error {
    Error::Unreachable(error.to_string())
}
