//! Roles on a lease that its buyer has granted to other accounts, and how their nodes ask for what these allow.
//!
//! Grants are on the chain, in the contract `Access`. There they are given to accounts, while peers know each other by their
//! nodes' keys. So a node shows a [`Voucher`]: its account's signed word that this node speaks for it.
//!
//! ```text
//!   colleague's node ── voucher, action ──▶ buyer's node       logs in, reads the console, stops, pays
//!                    ── voucher, port ────▶ provider's node    the stream to the machine
//!                                           both ask the contract
//! ```

use std::{fmt, str::FromStr, sync::LazyLock};

use alloy_primitives::{Address, B256, keccak256};
use serde::{Deserialize, Serialize};

use crate::{
    access::Access,
    eip712::{Domain, StructHasher},
    machine::Power,
    signature::{OrderSignature, SignatureError},
};

/// A voucher's EIP-712 type string.
pub const VOUCHER_TYPE: &str = "Voucher(address account,bytes32 node,uint64 until)";
/// Bytes of a [`Voucher`] before a stream: account (20), end (8, big-endian), signature (65).
pub const VOUCHER_BYTES: usize = 93;

static VOUCHER_TYPE_HASH: LazyLock<B256> = LazyLock::new(|| keccak256(VOUCHER_TYPE));

/// What an account may do on a lease: a set of roles, one bit for each as in the contract.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Roles(u8);

impl Roles {
    /// To see what the machine prints.
    pub const VIEW: Self = Self(1);
    /// To log in, and to reach the machine's ports.
    pub const SSH: Self = Self(2);
    /// To stop, start and reboot the machine.
    pub const OPERATE: Self = Self(4);
    /// To prolong the lease with its buyer's money.
    pub const PAY: Self = Self(8);

    const NAMED: [(Self, &'static str); 4] =
        [(Self::VIEW, "view"), (Self::SSH, "ssh"), (Self::OPERATE, "operate"), (Self::PAY, "pay")];

    /// The roles of the contract's bits; those that this version does not know are left out.
    #[must_use]
    pub fn from_bits(bits: u8) -> Self {
        Self(bits & 15)
    }

    /// As the contract takes them.
    #[must_use]
    pub const fn bits(self) -> u8 {
        self.0
    }

    /// Whether all of `others` are among them.
    #[must_use]
    pub const fn has(self, others: Self) -> bool {
        others.0 & !self.0 == 0
    }

    /// Whether there is none.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }
}

impl fmt::Display for Roles {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names = Self::NAMED.into_iter().filter(|(role, _)| self.has(*role)).map(|(_, name)| name);
        f.pad(&names.collect::<Vec<_>>().join(","))
    }
}

/// A text that names no roles.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("'{0}' is no role: give one or several of view, ssh, operate and pay, as in view,ssh")]
pub struct NoRole(String);

impl FromStr for Roles {
    type Err = NoRole;

    fn from_str(text: &str) -> Result<Self, NoRole> {
        let mut roles = Self::default();
        for word in text.split(',').map(str::trim) {
            let known = Self::NAMED.into_iter().find(|(_, name)| *name == word);
            roles.0 |= known.ok_or_else(|| NoRole(word.to_owned()))?.0.0;
        }
        Ok(roles)
    }
}

impl TryFrom<String> for Roles {
    type Error = NoRole;

    fn try_from(text: String) -> Result<Self, NoRole> {
        if text.is_empty() { Ok(Self::default()) } else { text.parse() }
    }
}

impl From<Roles> for String {
    fn from(roles: Roles) -> Self {
        roles.to_string()
    }
}

/// An account's signed word that a node speaks for it. It is worth nothing to other nodes, whose connections prove other keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Voucher {
    /// The account, or the maker whose operator has signed.
    pub account: Address,
    /// Last second of chain time in which it holds.
    pub until: u64,
    /// Of the account's key, or of an operator's.
    pub signature: OrderSignature,
}

impl Voucher {
    /// What is signed for `node`, the ed25519 key that its connections prove (EIP-712).
    #[must_use]
    pub fn digest(account: Address, node: B256, until: u64, domain: &Domain) -> B256 {
        let hashed = StructHasher::new(*VOUCHER_TYPE_HASH).address(account).word(node).uint(until).finish();
        domain.signing_hash(hashed)
    }

    /// Whose key vouches for `node`: the account's own, or one that must be its operator's.
    ///
    /// # Errors
    /// No key belongs to the signature.
    pub fn signer(&self, node: B256, domain: &Domain) -> Result<Address, SignatureError> {
        self.signature.recover(Self::digest(self.account, node, self.until, domain))
    }

    /// The bytes before a stream.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        [self.account.as_slice(), &self.until.to_be_bytes(), self.signature.as_bytes()].concat()
    }

    /// The voucher of some bytes.
    ///
    /// # Errors
    /// A signature that is not in the one form.
    pub fn from_bytes(bytes: &[u8; VOUCHER_BYTES]) -> Result<Self, SignatureError> {
        let (account, rest) = bytes.split_at(20);
        let (until, signature) = rest.split_at(8);
        let until = until.try_into().map(u64::from_be_bytes).unwrap_or_default();
        Ok(Self { account: Address::from_slice(account), until, signature: signature.try_into()? })
    }
}

/// What somebody with a role asks of the node of a lease's buyer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum GrantedAction {
    /// To be let in to the machine with this ssh key: an OpenSSH public key.
    LogIn(String),
    /// What the machine has printed last.
    Console,
    /// To stop, start or reboot it.
    Power(Power),
    /// So many more seconds, paid by the buyer.
    TopUp(u32),
}

impl GrantedAction {
    /// The role that allows it.
    #[must_use]
    pub const fn role(&self) -> Roles {
        match self {
            Self::LogIn(_) => Roles::SSH,
            Self::Console => Roles::VIEW,
            Self::Power(_) => Roles::OPERATE,
            Self::TopUp(_) => Roles::PAY,
        }
    }
}

impl fmt::Display for GrantedAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LogIn(_) => f.write_str("log in"),
            Self::Console => f.write_str("read the console"),
            Self::Power(power) => write!(f, "{power} the machine"),
            Self::TopUp(seconds) => write!(f, "prolong the lease by {seconds} s"),
        }
    }
}

/// What lets somebody in to a machine by ssh.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Login {
    /// Who logs in, and the machine's host key. Only the tunnel leads there.
    pub access: Access,
    /// An OpenSSH certificate over the key that was sent, which holds for some minutes: type and certificate, no comment.
    pub certificate: String,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::signature::OrderKey;

    #[test]
    fn roles_are_read_as_they_are_written() {
        for text in ["view", "ssh", "view,ssh", "view,ssh,operate,pay"] {
            assert_eq!(text.parse::<Roles>().unwrap().to_string(), text);
        }
        assert_eq!(" pay, view".parse::<Roles>().unwrap(), Roles(9));
        assert!(Roles(3).has(Roles::SSH) && !Roles(3).has(Roles::PAY) && !Roles::SSH.has(Roles(3)));
        for wrong in ["", "root", "ssh,", "ssh view"] {
            assert!(wrong.parse::<Roles>().unwrap_err().to_string().contains("view,ssh"), "{wrong}");
        }
        assert_eq!(Roles::from_bits(0xf2), Roles::SSH);
    }

    #[test]
    fn a_voucher_is_for_one_node_one_account_and_one_time() {
        let key = OrderKey::from_bytes(&[7; 32]).unwrap();
        let domain = Domain { chain_id: 1, market: Address::repeat_byte(9), salt: B256::ZERO };
        let (account, node, until) = (key.address(), B256::repeat_byte(1), 1_000);
        let signature = key.sign_digest(Voucher::digest(account, node, until, &domain));
        let voucher = Voucher { account, until, signature };
        let bytes = voucher.to_bytes().try_into().unwrap();
        assert_eq!(Voucher::from_bytes(&bytes), Ok(voucher));
        assert_eq!(voucher.signer(node, &domain), Ok(account));
        let other = Domain { chain_id: 2, ..domain };
        let changed = [
            voucher.signer(B256::repeat_byte(2), &domain),
            voucher.signer(node, &other),
            Voucher { until: 1_001, ..voucher }.signer(node, &domain),
            Voucher { account: Address::ZERO, ..voucher }.signer(node, &domain),
        ];
        assert!(changed.iter().all(|signer| *signer != Ok(account)), "{changed:?}");
    }
}
