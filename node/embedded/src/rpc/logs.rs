//! `eth_getLogs`

use std::ops::ControlFlow;

use alloy::{
    eips::BlockNumberOrTag,
    rpc::types::{Filter, FilterBlockOption},
};
use serde_json::{Value, json};

use super::{
    blocks::log_of,
    request::{Failure, Params, Reader},
};

/// Of one answer, as most public endpoints have it.
const MAX_LOGS: usize = 10_000;
/// Transactions that one query reads, in about a tenth of a second. Blocks without any cost nothing.
const MAX_TRANSACTIONS: usize = 100_000;

pub(super) fn query(reader: &Reader<'_>, params: &Params) -> Result<Value, Failure> {
    let filter: Filter = params.at(0)?;
    let (first, last) = match filter.block_option {
        FilterBlockOption::AtBlockHash(hash) => reader.known_number(hash.into()).map(|it| (it, it))?,
        FilterBlockOption::Range { from_block, to_block } => {
            let number = |tag: Option<BlockNumberOrTag>| reader.known_number(tag.unwrap_or_default().into());
            (number(from_block)?, number(to_block)?)
        }
    };
    let mut logs = Vec::new();
    let mut read = 0;
    let mut is_too_much = false;
    reader.history.visit_transactions(first..=last, |tx| {
        for (index, log) in (tx.first_log..).zip(&tx.logs).filter(|(_, log)| filter.matches(log)) {
            logs.push(log_of(log.clone(), index, &tx, &reader.history.known_seal(tx.block)?));
        }
        read += 1;
        // A client cannot ask for less than a block.
        is_too_much = first < last && (logs.len() > MAX_LOGS || read > MAX_TRANSACTIONS);
        Ok(if is_too_much { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    if is_too_much {
        let limits = format!("more than {MAX_LOGS} results or {MAX_TRANSACTIONS} transactions");
        return Err(Failure::refused(format!("query returned {limits}: ask for a smaller block range")));
    }
    Ok(json!(logs))
}
