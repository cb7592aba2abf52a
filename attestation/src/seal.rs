//! Public-key encryption of shares: HPKE (RFC 9180) in base mode, with X25519, HKDF-SHA256 and ChaCha20-Poly1305.

use hpke::{
    Deserializable as _, Kem as _, OpModeR, OpModeS, Serializable as _, aead::ChaCha20Poly1305,
    kdf::HkdfSha256, kem::X25519HkdfSha256,
};
use rand::CryptoRng;
use serde::{Deserialize, Serialize};
use zeroize::Zeroizing;

use crate::{Blob, Digest, Hex};

type Kem = X25519HkdfSha256;

/// The X25519 key to which shares are encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct PublicKey(pub Hex<32>);

/// The key that decrypts them. It is erased when dropped.
pub struct SecretKey(<Kem as hpke::Kem>::PrivateKey);

/// A share that only one key opens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Sealed {
    /// The sender's ephemeral key.
    pub encapsulated: Hex<32>,
    /// The encrypted share with its tag.
    pub ciphertext: Blob,
}

/// Which way a share travels. A ciphertext of one way does not open on the other.
#[derive(Clone, Copy)]
pub(crate) enum Way {
    ToHolder,
    ToGuest,
}

impl Way {
    fn info(self) -> &'static [u8] {
        match self {
            Self::ToHolder => b"sublet envelope 1",
            Self::ToGuest => b"sublet release 1",
        }
    }
}

impl PublicKey {
    /// Encrypts a share of the disk of `launch`. `None` for a key of small order, which anybody could stand in for.
    pub(crate) fn seal(
        &self,
        way: Way,
        launch: Digest,
        share: &[u8],
        rng: &mut impl CryptoRng,
    ) -> Option<Sealed> {
        let key = <Kem as hpke::Kem>::PublicKey::from_bytes(&self.0.0).ok()?;
        let (encapsulated, ciphertext) =
            hpke::single_shot_seal_with_rng::<ChaCha20Poly1305, HkdfSha256, Kem>(
                &OpModeS::Base,
                &key,
                way.info(),
                share,
                &launch.0,
                rng,
            )
            .ok()?;
        Some(Sealed { encapsulated: Hex(encapsulated.to_bytes().into()), ciphertext: ciphertext.into() })
    }
}

impl SecretKey {
    /// A new key.
    pub fn generate(rng: &mut impl CryptoRng) -> Self {
        Self(Kem::gen_keypair_with_rng(rng).0)
    }

    /// The key that a secret of at least 32 random bytes always gives.
    #[must_use]
    pub fn derive(secret: &[u8]) -> Self {
        Self(Kem::derive_keypair(secret).0)
    }

    /// Its public half.
    #[must_use]
    pub fn public(&self) -> PublicKey {
        PublicKey(Hex(Kem::sk_to_pk(&self.0).to_bytes().into()))
    }

    /// `None` if the share is for another key, way or launch, or was changed.
    pub(crate) fn open(&self, way: Way, launch: Digest, sealed: &Sealed) -> Option<Zeroizing<Vec<u8>>> {
        let encapsulated = <Kem as hpke::Kem>::EncappedKey::from_bytes(&sealed.encapsulated.0).ok()?;
        let share = hpke::single_shot_open::<ChaCha20Poly1305, HkdfSha256, Kem>(
            &OpModeR::Base,
            &self.0,
            &encapsulated,
            way.info(),
            &sealed.ciphertext.0,
            &launch.0,
        );
        share.ok().map(Zeroizing::new)
    }
}
