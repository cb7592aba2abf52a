//! What buyers prove of themselves, where this provider sells only to those of whom an issuer says something.
//!
//! ```text
//!   ask ──▶ declined: credentials      present ──▶ checked, kept for a minute      ask ──▶ not revoked? ──▶ as any ask
//! ```
//!
//! Nothing of it is on disk or in the log. A stranger takes no room and costs no question to the chain: only what an issuer that
//! counts has signed is kept, once for each account.

use std::{collections::HashMap, time::Duration};

use alloy_primitives::{Address, B256};
use parking_lot::{Mutex, MutexGuard};
use sublet_identity::{Claim, Credential, Did, Presentation, Requirements};
use sublet_market::{Decline, DeclineCode, Rule};
use sublet_provider::declines::{busy, decline};
use tokio::time::Instant;

use super::{Credentials, check_status};

/// The ask follows at once.
const KEPT_FOR: Duration = Duration::from_secs(60);
const MOST_KEPT: usize = 1_024;
const LACKS: DeclineCode = DeclineCode::Rule(Rule::Credentials);

type Kept = HashMap<Did, (Instant, Vec<Credential>)>;

/// The credentials that each account has presented lately.
#[derive(Default)]
pub(super) struct Presented(Mutex<Kept>);

impl Presented {
    fn recent(&self) -> MutexGuard<'_, Kept> {
        let mut kept = self.0.lock();
        kept.retain(|_, (since, _)| since.elapsed() < KEPT_FOR);
        kept
    }
}

impl Credentials {
    /// Takes in a presentation that the peer `node` has made for this one.
    ///
    /// # Errors
    /// It is forged, was made by or for another node, or does not say what is required.
    pub async fn take_presentation(&self, node: B256, jwt: &str) -> Result<(), Decline> {
        let required = &self.required;
        if required.is_empty() {
            return Ok(());
        }
        let [audience, nonce] = [self.core.node, node].map(|node| Did::Node(node).to_string());
        let keys = self.issuers.keys_for(jwt, &required.issuers).await;
        let keys = keys.map_err(|why| decline(DeclineCode::Busy, &why))?;
        let shown = Presentation::read_with(jwt, &audience, &nonce, self.core.now(), &keys)
            .map_err(|refusal| decline(LACKS, &format!("{refusal} ({})", refusal.code())))?;
        let all = shown.credentials.into_iter().map(|(_, credential)| credential);
        let counting: Vec<_> = all.filter(|one| required.issuers.contains(&one.issuer)).collect();
        meets(required, &counting)?;
        let mut kept = self.presented.recent();
        if kept.len() >= MOST_KEPT {
            return Err(decline(
                DeclineCode::Busy,
                "too many buyers present credentials: ask again in a minute",
            ));
        }
        kept.insert(shown.holder, (Instant::now(), counting));
        Ok(())
    }

    /// Whether a buyer has presented what is required, and it is not revoked.
    pub(super) async fn check_presented(&self, buyer: Address) -> Result<(), Decline> {
        let shown = self.presented.recent().get(&self.did_of(buyer)).map(|(_, all)| all.clone());
        let mut valid = Vec::new();
        for credential in shown.unwrap_or_default() {
            if check_status(&self.core.chain, &credential).await.map_err(|e| busy(&e))?.is_ok() {
                valid.push(credential);
            }
        }
        meets(&self.required, &valid)
    }
}

fn meets(required: &Requirements, credentials: &[Credential]) -> Result<(), Decline> {
    let Some(claim @ Claim { name, .. }) = required.unmet(credentials) else { return Ok(()) };
    let issuers = required.issuers.iter().map(ToString::to_string).collect::<Vec<_>>().join(" or ");
    let text = format!(
        "this provider wants a valid credential that says {claim} of its buyer: add \"{name}\" to buyer.disclose in node.toml, and \
         run `sublet credential add` with one of {issuers}"
    );
    Err(decline(LACKS, &text))
}
