//! A holder's signed order to sell hours, and its form in gossip.

use std::sync::LazyLock;

use alloy_primitives::{Address, B256, keccak256};
use serde::{Deserialize, Serialize};

use super::ReservationId;
use crate::{Domain, OrderSignature, eip712::StructHasher, text_number};

/// The EIP-712 type string of a sale.
pub const SALE_TYPE: &str = "Sale(address seller,uint64 id,uint16 from,uint16 until,uint32 units,uint96 price,uint64 validUntil,uint64 salt)";
/// The length of a sale in gossip: its fields in the order of [`SALE_TYPE`], big-endian, and the signature.
pub const SALE_BYTES: usize = 20 + 8 + 2 + 2 + 4 + 12 + 8 + 8 + 65;
/// How far ahead a sale in gossip may end, in seconds.
pub const MAX_SALE_LIFE_SECONDS: u64 = 600;

static TYPE_HASH: LazyLock<B256> = LazyLock::new(|| keccak256(SALE_TYPE));

/// An order to sell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sale {
    /// Who holds the tokens, and signs.
    pub seller: Address,
    /// The tokens.
    pub id: ReservationId,
    /// The first of their hours that is sold.
    pub from: u16,
    /// The hour after the last.
    pub until: u16,
    /// The most units, over all of the seller's orders with this salt.
    pub units: u32,
    /// Of one unit-hour, in the token's smallest coins; below 2^96.
    #[serde(with = "text_number")]
    pub price: u128,
    /// Last second in which it may be filled.
    pub valid_until: u64,
    /// The same in every renewal of the order.
    #[serde(with = "text_number")]
    pub salt: u64,
}

impl Sale {
    /// The hours that are sold; `None` for an order that names none of its tokens'.
    pub fn hours(&self) -> Option<ReservationId> {
        self.id.part(self.from, self.until)
    }

    /// What the seller signs.
    pub fn digest(&self, domain: &Domain) -> B256 {
        let hashed = StructHasher::new(*TYPE_HASH)
            .address(self.seller)
            .uint(self.id.token())
            .uint(self.from)
            .uint(self.until)
            .uint(self.units)
            .wide(self.price)
            .uint(self.valid_until)
            .uint(self.salt)
            .finish();
        domain.signing_hash(hashed)
    }
}

/// A sale with its seller's signature.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignedSale {
    /// The order.
    pub sale: Sale,
    /// Over its digest.
    pub signature: OrderSignature,
}

impl SignedSale {
    /// Its [`SALE_BYTES`] bytes.
    pub fn to_bytes(&self) -> Vec<u8> {
        let sale = &self.sale;
        [
            sale.seller.as_slice(),
            &sale.id.token().to_be_bytes(),
            &sale.from.to_be_bytes(),
            &sale.until.to_be_bytes(),
            &sale.units.to_be_bytes(),
            &sale.price.to_be_bytes()[4..],
            &sale.valid_until.to_be_bytes(),
            &sale.salt.to_be_bytes(),
            self.signature.as_bytes(),
        ]
        .concat()
    }

    /// Reads what [`SignedSale::to_bytes`] writes. `None` also for an order without hours or units.
    pub fn from_bytes(mut bytes: &[u8]) -> Option<Self> {
        fn take<const N: usize>(bytes: &mut &[u8]) -> Option<[u8; N]> {
            let (first, rest) = bytes.split_first_chunk()?;
            *bytes = rest;
            Some(*first)
        }
        let sale = Sale {
            seller: Address::new(take(&mut bytes)?),
            id: ReservationId::of_token(u64::from_be_bytes(take(&mut bytes)?)),
            from: u16::from_be_bytes(take(&mut bytes)?),
            until: u16::from_be_bytes(take(&mut bytes)?),
            units: u32::from_be_bytes(take(&mut bytes)?),
            price: take::<12>(&mut bytes)?.into_iter().fold(0, |sum, byte| (sum << 8) | u128::from(byte)),
            valid_until: u64::from_be_bytes(take(&mut bytes)?),
            salt: u64::from_be_bytes(take(&mut bytes)?),
        };
        let signature = OrderSignature::from_bytes(bytes.try_into().ok()?).ok()?;
        (sale.hours().is_some() && sale.units > 0).then_some(Self { sale, signature })
    }

    /// Whether its seller has signed it.
    pub fn is_genuine(&self, domain: &Domain) -> bool {
        self.signature.recover(self.sale.digest(domain)) == Ok(self.sale.seller)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::key;

    #[test]
    fn a_sale_survives_gossip_and_no_changed_byte_does() {
        let (domain, key) = (Domain { chain_id: 1, market: Address::ZERO, salt: B256::ZERO }, key(1));
        let (id, price) = ("7:0-24".parse().unwrap(), (1 << 96) - 2);
        let sale =
            Sale { seller: key.address(), id, from: 2, until: 9, units: 3, price, valid_until: 5, salt: 6 };
        let signed = SignedSale { sale, signature: key.sign_digest(sale.digest(&domain)) };
        let bytes = signed.to_bytes();
        assert_eq!((bytes.len(), SignedSale::from_bytes(&bytes)), (SALE_BYTES, Some(signed)));
        assert!(signed.is_genuine(&domain));
        for at in 0..SALE_BYTES {
            let mut changed = bytes.clone();
            changed[at] ^= 1;
            assert!(!SignedSale::from_bytes(&changed).is_some_and(|it| it.is_genuine(&domain)), "byte {at}");
            assert_eq!(SignedSale::from_bytes(&bytes[..at]), None);
        }
    }
}
