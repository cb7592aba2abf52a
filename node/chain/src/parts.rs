//! Sends a list in as many transactions as the chain's gas limits require.

use crate::{call::TxReport, error::ChainError};

/// The items that are still to be sent. The first attempt takes all, and each refusal halves the number.
pub(crate) struct Parts<'a, T> {
    rest: &'a [T],
    size: usize,
}

impl<'a, T> Parts<'a, T> {
    pub(crate) fn of(items: &'a [T]) -> Self {
        Self { rest: items, size: items.len() }
    }

    /// What the next transaction is to carry.
    pub(crate) fn current(&self) -> &'a [T] {
        &self.rest[..self.size.min(self.rest.len())]
    }

    /// Takes the outcome of that transaction, and gives its report if it was the last.
    pub(crate) fn advance(
        &mut self,
        sent: Result<TxReport, ChainError>,
    ) -> Result<Option<TxReport>, ChainError> {
        let count = self.current().len();
        match sent {
            Ok(report) => {
                self.rest = &self.rest[count..];
                Ok(self.rest.is_empty().then_some(report))
            }
            // Some clients use the same words for a call above their gas limit and for a sender that cannot pay.
            Err(ChainError::Rpc { method: "eth_estimateGas", .. } | ChainError::GasMoney { .. })
                if count > 1 =>
            {
                self.size = count / 2;
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_that_needs_too_much_gas_is_halved_until_one_item_is_left() {
        let refused = || {
            Err(ChainError::Rpc {
                url: String::new(),
                method: "eth_estimateGas",
                reason: "out of gas".into(),
            })
        };
        let mut parts = Parts::of(&[1, 2, 3, 4, 5]);
        for expected in [&[1, 2][..], &[1]] {
            assert!(parts.advance(refused()).unwrap().is_none());
            assert_eq!(parts.current(), expected);
        }
        assert!(parts.advance(refused()).is_err());
    }
}
