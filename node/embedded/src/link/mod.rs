//! What members' nodes say to each other about the chain.

mod fetch;
mod join;
mod serve;
mod wire;

use sublet_p2p::TunnelStream;

use self::wire::{Answer, Request};
pub use self::{
    fetch::Conflict,
    join::{join, ticket_key},
};
pub(crate) use self::{
    fetch::{Comparison, Fetch},
    serve::serve,
};
use crate::{Error, Transaction};

/// Hands a transaction to the host, and returns the height of its block.
pub(crate) async fn submit(mut stream: TunnelStream, transaction: Transaction) -> Result<u64, Error> {
    match wire::ask(&mut stream, &Request::Submit { transaction: transaction.raw }).await? {
        Answer::Included { block } => Ok(block),
        other => Err(unexpected(other)),
    }
}

fn unexpected(answer: Answer) -> Error {
    let plain =
        |text: String| text.chars().filter(|c| !sublet_market::text::is_deceptive(*c)).take(300).collect();
    match answer {
        Answer::Refused(why) => Error::Refused(plain(why)),
        Answer::Failed(why) => std::io::Error::other::<String>(plain(why)).into(),
        _ => wire::invalid("its answer is to another request").into(),
    }
}
