//! Answers other members, and those who have an invitation.

use std::sync::Arc;

use alloy_primitives::{Address, B256};
use sublet_p2p::TunnelStream;
use tokio::time::Instant;

use super::wire::{self, Answer, MAX_REQUEST_BYTES, Request, Standing, Welcome};
use crate::{Embedded, Error, MemberError, Replica, Transaction, error::blocking};

/// More of the asker's blocks than any history needs: their distances double.
const MAX_KNOWN: usize = 70;

/// Serves one stream of the peer with the key `peer`.
pub(crate) async fn serve(node: &Embedded, peer: B256, mut stream: TunnelStream) -> Result<(), Error> {
    let is_member = node.roster().of_node(peer).is_some();
    let answer = match wire::receive(&mut stream, MAX_REQUEST_BYTES).await {
        Ok(Request::Join { node: key, account }) => welcome(node, peer, key, account).await,
        Ok(_) if !is_member => Err(Error::Refused("this node is no member of the market".to_owned())),
        // A copy that was reset must not fetch it again.
        Ok(Request::Blocks { .. }) if node.conflict().is_some_and(|it| it.is_superseded) => {
            Err(Error::Refused(
                "another host has continued the market, without the last blocks of this one".to_owned(),
            ))
        }
        Ok(Request::Submit { transaction }) => include(node, peer, transaction).await,
        Ok(Request::Blocks { known, follow }) => {
            return send_blocks(node.replica(), known, follow, stream).await;
        }
        Err(error) => Err(Error::Refused(format!("the request cannot be read: {error}"))),
    };
    let answer = answer.unwrap_or_else(|error| match error {
        Error::Refused(_) | Error::Member(_) | Error::NotHost => Answer::Refused(error.to_string()),
        _ => Answer::Failed(error.to_string()),
    });
    Ok(wire::send(&mut stream, &answer).await?)
}

async fn welcome(host: &Embedded, peer: B256, node: B256, account: Address) -> Result<Answer, Error> {
    let founder = host.founder()?;
    match host.roster().of_node(peer) {
        Some(member) if (member.node, member.account) == (node, account) => {}
        Some(member) => return Err(MemberError::Joined(member.name.clone()).into()),
        None => founder.admit(peer, node, account).await?,
    }
    let roster = (*host.replica().tip().roster).clone();
    let welcome = Welcome { charter: host.charter().clone(), deployment: host.deployment().clone(), roster };
    Ok(Answer::Welcome(Box::new(welcome)))
}

async fn include(host: &Embedded, peer: B256, raw: alloy_primitives::Bytes) -> Result<Answer, Error> {
    let founder = host.founder()?;
    let transaction = Transaction::decode(raw, host.charter().chain_id)?;
    host.limits().charge(peer, &transaction, Instant::now())?;
    Ok(Answer::Included { block: founder.sequencer().submit(vec![transaction]).await? })
}

/// Sends what comes after the asker's `known` blocks. With `follow` it goes on with each new block.
async fn send_blocks(
    replica: &Arc<Replica>,
    known: Vec<(u64, B256)>,
    follow: bool,
    mut stream: TunnelStream,
) -> Result<(), Error> {
    let mut tips = replica.tips();
    let copy = Arc::clone(replica);
    let standing = blocking(move || standing(&copy, &known)).await?;
    let common = standing.common;
    wire::send(&mut stream, &Answer::Standing(standing)).await?;
    let Some(mut last) = common else { return Ok(()) };
    loop {
        let copy = Arc::clone(replica);
        let blocks = blocking(move || copy.blocks(last + 1)).await?;
        match blocks.last() {
            Some(newest) => last = newest.number,
            None if follow => {
                tips.changed().await.map_err(|_| Error::Stopping)?;
                continue;
            }
            None => return Ok(wire::send_blocks(&mut stream, blocks).await?),
        }
        wire::send_blocks(&mut stream, blocks).await?;
    }
}

fn standing(replica: &Replica, known: &[(u64, B256)]) -> Result<Standing, Error> {
    replica.read(|history| {
        let head = history.head()?;
        let mut common = None;
        for (number, hash) in known.iter().take(MAX_KNOWN) {
            common = common.max((history.hash(*number)? == Some(*hash)).then_some(*number));
        }
        let header = alloy_rlp::encode(history.header(head.number)?.0).into();
        let signature = history.known_seal(head.number)?.signature;
        Ok(Standing { header, signature, last_work: head.last_work, common })
    })
}
