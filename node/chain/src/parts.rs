//! Sends a list in as many transactions as the chain's gas limits require.

use crate::{call::TxReport, error::ChainError};

/// The first attempt takes all items, and each refusal halves the number. Returns the report of the last transaction.
pub(crate) async fn send_in_parts<'a, T, F: Future<Output = Result<TxReport, ChainError>>>(
    mut rest: &'a [T],
    send: impl Fn(&'a [T]) -> F,
) -> Result<TxReport, ChainError> {
    let mut size = rest.len();
    loop {
        let count = size.min(rest.len());
        match Box::pin(send(&rest[..count])).await {
            Ok(report) if count == rest.len() => return Ok(report),
            Ok(_) => rest = &rest[count..],
            // Some clients use the same words for a call above their gas limit and for a sender that cannot pay.
            Err(ChainError::Rpc { method: "eth_estimateGas", .. } | ChainError::GasMoney { .. })
                if count > 1 =>
            {
                size = count / 2
            }
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;

    use super::*;

    #[tokio::test]
    async fn a_list_that_needs_too_much_gas_is_halved_until_one_item_is_left() {
        let tried = Mutex::new(Vec::new());
        let refuse = |part: &[u8]| {
            tried.lock().push(part.to_vec());
            let reason = "out of gas".into();
            std::future::ready(Err(ChainError::Rpc { url: String::new(), method: "eth_estimateGas", reason }))
        };
        assert!(send_in_parts(&[1, 2, 3, 4, 5], refuse).await.is_err());
        assert_eq!(tried.into_inner(), [vec![1, 2, 3, 4, 5], vec![1, 2], vec![1]]);
    }
}
