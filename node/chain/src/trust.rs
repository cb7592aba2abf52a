//! Service levels on the chain: the companions `Validators` and `Sla`.

use alloy::{
    rpc::types::Filter,
    sol_types::{SolCall as _, SolEvent as _},
};
use alloy_primitives::{Address, B256, Bytes, U256};
use serde::{Deserialize, Serialize};
use sublet_contracts::{CloudToken, ISla, IValidators, Market, Sla, Sla2, SlaVotes, Validators, Validators2};
use sublet_market::sla::{Attestation, SignedAttestation, SlaTerms};

use super::{
    call::signature_bytes, client::Chain, deployment::Deployment, epochs::EpochBlock, error::ChainError,
    history::wrong, lease::LeaseView, version::Version,
};

/// A transaction about validators and service levels.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TrustCall {
    /// Lets the contract take the stake from the wallet.
    ApproveStake {
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Becomes a validator of the first version.
    Join,
    /// Is none any more.
    Quit,
    /// Takes the stake back.
    TakeStake,
    /// Makes the arbiter of some terms.
    Offer {
        /// The terms.
        terms: SlaTerms,
    },
    /// Has validators look at the machine of a lease.
    Begin {
        /// The lease.
        lease: B256,
    },
    /// Lets the contract take from the wallet what a buyer's leases may pay to validators.
    ApproveFunds {
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Puts that in.
    Fund {
        /// Whose leases pay.
        account: Address,
        /// In the token's smallest coins.
        coins: U256,
    },
    /// Asks for the balance back.
    Release {
        /// What there is, in base units.
        worth: u128,
    },
    /// Takes it, a day later.
    TakeFunds {
        /// What there is, in base units.
        worth: u128,
    },
    /// Pays the committee of a slot on which the lot has fallen.
    Pay {
        /// The lease.
        lease: B256,
        /// What its committee has found, with all who agree.
        finding: SlotFinding,
        /// What that brings to whoever sends it, in base units.
        worth: u128,
    },
    /// Shows the first block of an epoch.
    Draw(EpochBlock),
    /// Shows that a machine was down.
    Credit {
        /// Its lease.
        lease: B256,
        /// What committees have found, in slots of one window.
        findings: Vec<SlotFinding>,
        /// What that brings, in base units.
        worth: u128,
    },
    /// Shows that a machine was up.
    Confirm {
        /// Its lease.
        lease: B256,
        /// What a committee has found.
        finding: SlotFinding,
    },
    /// Burns the stake of whoever has signed both.
    Slash {
        /// What it says.
        one: SignedAttestation,
        /// What it says of the same slot too.
        other: SignedAttestation,
    },
    /// Becomes a validator of the second version.
    JoinWith {
        /// The end of its [`HashChain`](super::HashChain).
        commitment: B256,
    },
    /// Adds to the random number of an epoch.
    Reveal {
        /// The present epoch.
        epoch: u64,
        /// The next link of the chain.
        link: B256,
    },
}

/// What seats of a committee have said of a slot.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SlotFinding {
    /// The slot's first second.
    pub slot: u64,
    /// Seats with their attestations, in the order of the seats.
    pub votes: Vec<(u8, SignedAttestation)>,
}

/// What validators follow: leases that were opened, and those whose machines they are to look at.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrustNews {
    /// Leases with the nodes of their buyers and their providers.
    pub opened: Vec<(B256, B256, B256)>,
    /// Leases with the first second that counts.
    pub begun: Vec<(B256, u64)>,
    /// The block to go on from.
    pub next_block: u64,
}

/// What an account has for validators, or has earned as one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Funds {
    /// Base units.
    pub amount: u128,
    /// When it can be taken, Unix seconds; 0 if it stays.
    pub free_at: u64,
}

impl Funds {
    /// What validators can count on, base units.
    #[must_use]
    pub fn counted(&self) -> u128 {
        if self.free_at == 0 { self.amount } else { 0 }
    }
}

/// What uptime promises have cost a provider under the second version, base units.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProviderRecord {
    /// Paid to buyers out of its bonds.
    pub credited: u128,
    /// Attested as owed, and not paid.
    pub unpaid: u128,
}

/// What the contract has decided of a lease's window, with a bit for each slot.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Decided {
    /// Found down.
    pub missed: U256,
    /// Found up, against somebody's word.
    pub confirmed: U256,
    /// Their committees were paid.
    pub paid: U256,
}

impl TrustCall {
    pub(crate) fn name(&self) -> &'static str {
        match self {
            Self::ApproveStake { .. } => "approveStake",
            Self::Join | Self::JoinWith { .. } => "join",
            Self::Reveal { .. } => "reveal",
            Self::Quit => "quit",
            Self::TakeStake => "takeStake",
            Self::Offer { .. } => "offerTerms",
            Self::Begin { .. } => "begin",
            Self::ApproveFunds { .. } => "approveFunds",
            Self::Fund { .. } => "fund",
            Self::Release { .. } => "release",
            Self::TakeFunds { .. } => "takeFunds",
            Self::Pay { .. } => "pay",
            Self::Draw(_) => "draw",
            Self::Credit { .. } => "credit",
            Self::Confirm { .. } => "confirm",
            Self::Slash { .. } => "slash",
        }
    }

    /// What it brings to its sender, base units; 0 if it is sent whatever it costs.
    pub(crate) fn worth(&self) -> u128 {
        match self {
            Self::Credit { worth, .. }
            | Self::Pay { worth, .. }
            | Self::Release { worth }
            | Self::TakeFunds { worth } => *worth,
            _ => 0,
        }
    }

    pub(crate) fn encode(
        &self,
        deployment: &Deployment,
        version: Version,
    ) -> Result<(Address, Bytes), ChainError> {
        let (validators, sla) = (deployment.validators(version)?, deployment.sla(version)?);
        let (to, data) = match self {
            Self::ApproveStake { coins } => {
                let call = CloudToken::approveCall { spender: validators, value: *coins };
                (deployment.token, call.abi_encode())
            }
            Self::Join => (validators, Validators::joinCall {}.abi_encode()),
            &Self::JoinWith { commitment } => (validators, Validators2::joinCall { commitment }.abi_encode()),
            &Self::Reveal { epoch, link } => {
                (validators, Validators2::revealCall { epoch: U256::from(epoch), link }.abi_encode())
            }
            Self::Quit => (validators, Validators::quitCall {}.abi_encode()),
            Self::TakeStake => (validators, Validators::withdrawCall {}.abi_encode()),
            Self::Offer { terms } => {
                (sla, Sla::offerCall { terms: solidity(terms, validators) }.abi_encode())
            }
            Self::Begin { lease } => (sla, Sla::beginCall { lease: *lease }.abi_encode()),
            Self::ApproveFunds { coins } => {
                (deployment.token, CloudToken::approveCall { spender: sla, value: *coins }.abi_encode())
            }
            Self::Fund { account, coins } => {
                (sla, Sla::fundCall { account: *account, coins: *coins }.abi_encode())
            }
            Self::Release { .. } => (sla, Sla::releaseCall {}.abi_encode()),
            Self::TakeFunds { .. } => (sla, Sla::withdrawCall {}.abi_encode()),
            Self::Pay { lease, finding, .. } => {
                (sla, Sla::payCall { lease: *lease, finding: finding.solidity() }.abi_encode())
            }
            Self::Draw(block) => (validators, block.encode()),
            Self::Credit { lease, findings, .. } => {
                let findings = findings.iter().map(SlotFinding::solidity).collect();
                (sla, Sla::creditCall { lease: *lease, findings }.abi_encode())
            }
            Self::Confirm { lease, finding } => {
                (sla, Sla::confirmCall { lease: *lease, finding: finding.solidity() }.abi_encode())
            }
            Self::Slash { one, other } => {
                let call = Validators::slashCall {
                    one: said(&one.attestation),
                    signature: signature_bytes(&one.signature),
                    other: said(&other.attestation),
                    second: signature_bytes(&other.signature),
                };
                (validators, call.abi_encode())
            }
        };
        Ok((to, data.into()))
    }
}

fn said(attestation: &Attestation) -> IValidators::Attestation {
    let &Attestation { lease, slot, up, latency_ms } = attestation;
    IValidators::Attestation { lease, slot, up, latencyMs: latency_ms }
}

fn solidity(terms: &SlaTerms, validators: Address) -> ISla::Terms {
    ISla::Terms {
        validators,
        uptimeBps: terms.uptime_bps,
        window: terms.window,
        slot: terms.slot,
        quorum: terms.quorum,
        committee: terms.committee,
        latencyMs: terms.latency_ms,
        payBps: terms.pay_bps,
        lot: terms.lot,
    }
}

impl SlotFinding {
    pub(crate) fn solidity(&self) -> ISla::Finding {
        let votes = self.votes.iter().map(|(seat, signed)| {
            let (r, rest) = signed.signature.as_bytes().split_at(32);
            let (s, v) = rest.split_at(32);
            // ERC-2098: the parity in the highest bit of s, which is free.
            let mut vs = B256::from_slice(s);
            vs[0] |= if v == [28] { 0x80 } else { 0 };
            let Attestation { up, latency_ms, .. } = signed.attestation;
            SlaVotes::Vote { seat: *seat, up, latencyMs: latency_ms, r: B256::from_slice(r), vs }
        });
        ISla::Finding { slot: self.slot, votes: votes.collect() }
    }
}

impl Deployment {
    /// What a validator's signature is bound to: the chain and the first contract, for both versions.
    ///
    /// # Errors
    /// The network has no validators.
    pub fn attesting(&self) -> Result<(u64, Address), ChainError> {
        Ok((self.chain_id, self.validators(Version::First)?))
    }
}

impl Chain {
    /// The arbiter of new leases under these terms, whether it was made or not.
    ///
    /// # Errors
    /// The network has no service levels, or the RPC does not answer.
    pub async fn arbiter_of(&self, terms: &SlaTerms) -> Result<Address, ChainError> {
        let version = self.deployment().newest();
        let (sla, validators) = (self.deployment().sla(version)?, self.deployment().validators(version)?);
        self.rpc().view("Sla.arbiter", sla, Sla::arbiterCall { terms: solidity(terms, validators) }).await
    }

    /// The terms that an arbiter of a version stands for; `None` for another kind of arbiter, and one of other validators.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn terms_of(&self, version: Version, arbiter: Address) -> Result<Option<SlaTerms>, ChainError> {
        let (sla, validators) = (self.deployment().sla(version)?, self.deployment().validators(version)?);
        let terms = self.rpc().view("Sla.termsOf", sla, Sla::termsOfCall { arbiter_: arbiter }).await?;
        Ok((terms.window > 0 && terms.validators == validators).then_some(SlaTerms {
            uptime_bps: terms.uptimeBps,
            window: terms.window,
            slot: terms.slot,
            quorum: terms.quorum,
            committee: terms.committee,
            latency_ms: terms.latencyMs,
            pay_bps: terms.payBps,
            lot: terms.lot,
        }))
    }

    /// What the contract has decided of a lease's window.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn decided(&self, version: Version, lease: B256, window: u64) -> Result<Decided, ChainError> {
        let call = Sla::slotsCall { lease, window: U256::from(window) };
        let slots = self.rpc().view("Sla.slots", self.deployment().sla(version)?, call).await?;
        let Sla::slotsReturn { _0: missed, _1: confirmed, _2: paid } = slots;
        Ok(Decided { missed, confirmed, paid })
    }

    /// From which second on slots of a lease count; 0 while nobody has asked for validators.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn counts_from(&self, version: Version, lease: B256) -> Result<u64, ChainError> {
        let sla = self.deployment().sla(version)?;
        let from = self.rpc().view("Sla.countsFrom", sla, Sla::countsFromCall { lease }).await?;
        Ok(from.saturating_to())
    }

    /// What an account has for validators, or has earned as one.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn funds_of(&self, version: Version, account: Address) -> Result<Funds, ChainError> {
        let sla = self.deployment().sla(version)?;
        let funds = self.rpc().view("Sla.fundsOf", sla, Sla::fundsOfCall { account }).await?;
        let amount = self.deployment().unit().base_units(funds.coins.saturating_to());
        Ok(Funds { amount, free_at: funds.freeAt.saturating_to() })
    }

    /// The same in all versions together; it can be taken once all of it can.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn all_funds_of(&self, account: Address) -> Result<Funds, ChainError> {
        let mut held = Vec::new();
        for version in self.deployment().versions() {
            held.extend(Some(self.funds_of(*version, account).await?).filter(|funds| funds.amount > 0));
        }
        let is_leaving = held.iter().all(|funds| funds.free_at > 0);
        let free_at = held.iter().map(|funds| funds.free_at).max().filter(|_| is_leaving).unwrap_or_default();
        Ok(Funds { amount: held.iter().map(|funds| funds.amount).sum(), free_at })
    }

    /// What uptime promises have cost a provider; nothing on a market without the second version.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn record_of(&self, provider: Address) -> Result<ProviderRecord, ChainError> {
        let Ok(sla) = self.deployment().sla(Version::Second) else { return Ok(ProviderRecord::default()) };
        let record = self.rpc().view("Sla2.recordOf", sla, Sla2::recordOfCall { provider }).await?;
        Ok(ProviderRecord {
            credited: record.credited.saturating_to(),
            unpaid: record.unpaid_.saturating_to(),
        })
    }

    /// The most that one provider pays in credits in a week under these terms, base units.
    ///
    /// # Errors
    /// The market has no second version, or the RPC does not answer.
    pub async fn backing(&self, terms: &SlaTerms) -> Result<u128, ChainError> {
        let call = Sla2::backingCall { quorum: terms.quorum, committee: terms.committee };
        let most = self.rpc().view("Sla2.backing", self.deployment().sla(Version::Second)?, call).await?;
        Ok(most.saturating_to())
    }

    /// The contracts `Sla` of all versions.
    pub(crate) fn slas(&self) -> Result<Vec<Address>, ChainError> {
        self.deployment().versions().iter().map(|version| self.deployment().sla(*version)).collect()
    }

    /// Whether an account is a validator, when its stake is free if it has left (0 if not), and the stake in coins.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn validator(
        &self,
        version: Version,
        account: Address,
    ) -> Result<(bool, u64, U256), ChainError> {
        let contract = self.deployment().validators(version)?;
        let call = Validators::statusCall { validator: account };
        let status = self.rpc().view("Validators.status", contract, call).await?;
        let stake = self.rpc().view("Validators.stake", contract, Validators::stakeCall {}).await?;
        Ok((status.isSeated, status.freeAt.saturating_to(), stake))
    }

    /// What validators have to know of what has happened from block `first` on, up to `last` at most.
    ///
    /// # Errors
    /// As [`Chain::arbiter_of`].
    pub async fn trust_news(&self, first: u64, last: u64) -> Result<TrustNews, ChainError> {
        let mut news = TrustNews { next_block: first, ..TrustNews::default() };
        if last < first {
            return Ok(news);
        }
        let (market, mut contracts) = (self.deployment().market, self.slas()?);
        contracts.push(market);
        let events = vec![Market::LeaseOpened::SIGNATURE_HASH, Sla::Begun::SIGNATURE_HASH];
        let page = self
            .rpc()
            .next_logs(&Filter::new().address(contracts).event_signature(events), first, last)
            .await?;
        let invalid = |error: alloy::sol_types::Error| wrong(error.to_string());
        for log in page.logs {
            if log.address() != market {
                let event = Sla::Begun::decode_log(&log.inner).map_err(invalid)?;
                news.begun.push((event.lease, event.from.saturating_to()));
            } else {
                let event = Market::LeaseOpened::decode_log(&log.inner).map_err(invalid)?;
                news.opened.push((event.id, event.buyerNode, event.providerNode));
            }
        }
        news.next_block = page.blocks.end().saturating_add(1);
        Ok(news)
    }

    /// Several leases with their arbiters, in the order of their ids.
    ///
    /// # Errors
    /// The RPC does not answer.
    pub async fn judged_leases(&self, ids: Vec<B256>) -> Result<Vec<(LeaseView, Address)>, ChainError> {
        let views = crate::lease::read_many(self.rpc(), self.deployment(), ids).await?;
        views.into_iter().map(|view| Ok((LeaseView::try_from(view.clone())?, view.arbiter))).collect()
    }
}
