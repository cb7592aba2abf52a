//! Selling what a counterparty has: it is bought before it is promised, and both leases open in one transaction.
//!
//! So the buyer must leave the settlement to this node, by a mandate (sales.rs), and hears that its bid is accepted only once the
//! lease is there: with our signature before that, it could open its lease alone.

use std::{sync::Arc, time::Duration};

use alloy_primitives::B256;
use async_trait::async_trait;
use sublet_adapter::Connection;
use sublet_base::phase::BuyerPhase;
use sublet_buyer::NewBid;
use sublet_chain::Call;
use sublet_core::{
    EngineError,
    error::{Kind, ServiceError},
};
use sublet_market::{
    Accept, Decline, DeclineCode, Resources, Signed, TradeTerms, Traits, manifest::image_trait,
};
use sublet_provider::{
    admission::{Admission, Request, reseller::Reseller},
    commitments::Commitments,
    declines::{busy, decline},
    offers::Offers,
};
use sublet_runtime::Jobs;
use sublet_store::{Promise, Purchase, Sublease};
use tokio::time::{Instant, sleep, timeout};

use super::{BID_LIFE, HEAD_START, Resale, ResaleSettings, SPARE, first_hand, is_of_the_machine};

/// How long counterparties may take to accept. The buyer's node waits eight seconds for all of it.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(3);
/// How long the buyer waits for the block. Where blocks take longer, the chain tells it.
const OPENED_WITHIN: Duration = Duration::from_secs(4);
/// How long a sale waits for earlier ones.
const TURN_WITHIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const UNDER_WAY: &str = "the lease is being opened: the chain shows it in a moment";

#[derive(Debug, thiserror::Error)]
#[error("nothing is leased for {0}")]
struct NothingLeased(B256);

impl ServiceError for NothingLeased {
    fn kind(&self) -> Kind {
        Kind::NotFound
    }
}

/// The bid for the machine that is promised by `accept`.
fn bid_for(request: &Request, accept: &Accept, settings: &ResaleSettings) -> Result<NewBid, Decline> {
    let offer = &request.offer.signed.order;
    let manifest = &request.manifest;
    // All that our offer says is true, but for images: one is enough.
    let facts = offer.traits.iter().filter(|fact| is_of_the_machine(fact) && !fact.starts_with("image"));
    let facts = facts.map(str::to_owned).chain([image_trait(&manifest.image)]);
    let traits = Traits::new(facts.chain(settings.allow.iter().map(str::to_owned)));
    let terms = TradeTerms {
        unit: offer.unit,
        units: request.spec.units,
        traits: traits.map_err(|error| decline(DeclineCode::Malformed, &error.to_string()))?,
        max_rate: u64::try_from(settings.cost(accept.rate.into())).unwrap_or(u64::MAX),
        // The counterparty has as much to lose as we have.
        min_bond: Some(settings.cost(accept.bond())),
        min_points: 0,
        duration: request.bid.order.duration.saturating_add(SPARE),
        max_activate_within: accept.activate_within.saturating_sub(HEAD_START),
        provider: None,
        valid_for: BID_LIFE,
    };
    let longest = accept.max_duration.saturating_add(accept.activate_within).saturating_add(SPARE);
    Ok(NewBid {
        // Nobody buys its own machine back.
        avoid: vec![request.bid.order.buyer],
        serves: Some(Sublease { lease: request.id, longest, recorded: false }),
        ..NewBid::new(terms, manifest.clone().into(), first_hand())
    })
}

impl Resale {
    /// Bids for a machine that is to be sold on, and gives the purchase once a provider has accepted: nothing where none has within
    /// [`ACCEPTED_WITHIN`]. It is settled by [`Call::SettleAll`], or lapses.
    ///
    /// # Errors
    /// The bid cannot be posted.
    async fn reserve(&self, new: NewBid) -> Result<Option<Purchase>, EngineError> {
        // A counterparty can accept a bid that is withdrawn at once, and then holds its capacity for nobody.
        if self.buyer.candidates.quotes_once_funded(&new.terms, &new.policy)?.is_empty() {
            return Ok(None);
        }
        let (Purchase { id, .. }, _) = self.buyer.bids.post_bid(new).await?;
        let deadline = Instant::now() + ACCEPTED_WITHIN;
        while Instant::now() < deadline {
            let purchase = self.core.store.get::<Purchase>(id.as_slice())?;
            match purchase.filter(|purchase| purchase.phase != BuyerPhase::Seeking) {
                Some(purchase) if purchase.phase == BuyerPhase::Accepted => return Ok(Some(purchase)),
                Some(_) => break,
                None => sleep(POLL_INTERVAL).await,
            }
        }
        self.buyer.endings.release(id)?;
        Ok(None)
    }

    async fn until_opened(&self, accept: Signed<Accept>) -> Result<Signed<Accept>, Decline> {
        let deadline = Instant::now() + OPENED_WITHIN;
        while Instant::now() < deadline {
            let promise = self.core.store.find::<Promise>(accept.order.bid.as_slice());
            match promise.map_err(|e| busy(&e))? {
                Some(promise) if promise.refused => {
                    return Err(decline(
                        DeclineCode::Capacity,
                        "the two leases could not be opened together",
                    ));
                }
                Some(promise) if promise.settled_at > 0 => return Ok(accept),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
        Err(decline(DeclineCode::Busy, UNDER_WAY))
    }
}

#[async_trait]
impl Reseller for Resale {
    async fn sell(
        &self,
        admission: &Admission,
        request: Request,
        mandate: Option<Signed<Accept>>,
    ) -> Result<Signed<Accept>, Decline> {
        let no = |code, text: &str| Err(decline(code, text));
        let Some(settings) = &self.settings else {
            return no(DeclineCode::Capacity, "this provider leases no machines from others any more");
        };
        if mandate.is_none() && !admission.may_settle(request.bid.order.settler) {
            let text = "the machine is resold: this provider settles both leases in one transaction";
            return no(DeclineCode::Mandate, text);
        }
        if request.manifest.disk_of.is_some() || request.manifest.migrate_from.is_some() {
            return no(DeclineCode::Manifest, "a machine that is sublet begins with a new disk");
        }
        let turn = self.selling.enter_alone(request.id);
        let known = self.core.store.get::<Promise>(request.id.as_slice()).map_err(|e| busy(&e))?;
        if turn.is_none() || known.is_some_and(|promise| promise.holds_capacity()) {
            return no(DeclineCode::Busy, UNDER_WAY);
        }
        // Signed for its terms only: nobody sees it before the lease is open.
        let accept = admission.accept_for(&request, mandate.as_ref()).await?;
        let bid = bid_for(&request, &accept.order, settings)?;
        let Ok(buying) = timeout(TURN_WITHIN, self.buying.lock()).await else {
            return no(DeclineCode::Busy, "the provider is leasing another machine: ask again");
        };
        // Before a counterparty is asked: one whose accept is not settled refuses this node for minutes.
        Box::pin(admission.check_resale(&request, accept.order.settle_by)).await?;
        let bought = match self.reserve(bid).await {
            Ok(Some(purchase)) => purchase.id,
            Ok(None) => {
                return no(
                    DeclineCode::Capacity,
                    "no upstream provider has such a machine for this price now",
                );
            }
            Err(error) if error.kind() == Kind::Funds => {
                tracing::warn!(%error, "cannot lease a machine from an upstream provider");
                return no(
                    DeclineCode::ProviderFunds,
                    "the provider cannot pay an upstream provider for the machine now",
                );
            }
            Err(error) => return Err(busy(&error)),
        };
        let taken = Box::pin(admission.take_bid(request, mandate)).await;
        drop(buying);
        match taken {
            Ok(accept) => self.until_opened(accept).await,
            Err(no) => {
                self.buyer.endings.release(bought).map_err(|e| busy(&e))?;
                Err(no)
            }
        }
    }

    async fn check_share(
        &self,
        offers: &Offers,
        request: &Request,
        commitments: &Commitments,
    ) -> Result<(), Decline> {
        let offer = &request.offer.signed.order;
        let capacity = self.own.capacity().await.map_err(|e| busy(&e))?;
        let percent = self.settings.as_ref().map_or(0, |settings| settings.max_share);
        let taken = offer
            .unit
            .checked_mul(request.spec.units)
            .and_then(|unit| commitments.sublet()?.checked_add(&unit))
            .and_then(|taken| taken.checked_mul(100));
        let share = capacity.checked_mul(percent.into());
        let fits = |(share, taken): (Resources, Resources)| share.covers(&taken);
        let left = offers.units_left(offer.series, commitments).map_err(|e| busy(&e))?;
        // Buying the counterparty's last unit withdraws our own offer.
        let is_bought = self.bought_for(request.id).map_err(|e| busy(&e))?.is_some();
        if (is_bought || left >= request.spec.units) && share.zip(taken).is_some_and(fits) {
            return Ok(());
        }
        Err(decline(DeclineCode::Capacity, "this provider leases no more machines from others for now"))
    }

    fn settlement_of(&self, promise: Promise, mandate: Signed<Accept>) -> Result<Option<Call>, EngineError> {
        let bought = self.bought_for(promise.id)?;
        let bought = bought.and_then(|Purchase { bid, accept, .. }| Some((bid, accept?)));
        Ok(bought.map(|bought| Call::SettleAll { trades: vec![bought, (promise.bid, mandate)] }))
    }

    fn note_bought(&self, lease: B256, tx: B256) -> Result<(), EngineError> {
        let Some(bought) = self.bought_for(lease)? else { return Ok(()) };
        self.buyer.purchases.update(bought.id, |purchase| {
            purchase.phase = BuyerPhase::Settled;
            purchase.settle_tx = Some(tx);
            purchase.settled_at = self.core.now();
        })
    }

    fn release(&self, lease: B256) -> Result<(), EngineError> {
        self.release_bought(lease).map(drop)
    }

    async fn open_host(&self, lease: B256) -> Result<Connection, EngineError> {
        let bought = self.bought_for(lease)?.and_then(|bought| Some((bought.accept?.order.node, bought.id)));
        let (counterparty, id) = bought.ok_or(NothingLeased(lease))?;
        self.buyer.tunnels.open_for_tenant(counterparty, id).await
    }

    fn reconcile(self: Arc<Self>, jobs: &Arc<Jobs>) -> Result<(), EngineError> {
        self.reconcile_bought(jobs)
    }
}
