//! Clients who have the role `ssh` on a lease, by their buyer's grant on the chain. The chain is asked when they come, and
//! again at each block while they are there, so that a grant that was taken back ends their streams within a block.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use alloy_primitives::{Address, B256};
use futures::{StreamExt as _, stream};
use sublet_core::{
    Core,
    vouchers::{NoRole, check_role, check_voucher},
};
use sublet_market::{Offer, Roles, TunnelRefusal, TunnelRequest, Voucher};
use sublet_runtime::Runner;
use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{Client, Gate, Places};
use crate::{blocks, each_block::EachBlock, hooks::ProviderHook};

/// Who asks for it has so much money in the Market as this many seconds of the unit cost, unless he is a validator.
const PAID_SECONDS: u128 = 600;
/// Clients about whom the chain is asked at a time: untrusted peers cost this node no more.
const MAX_ASKED: usize = 16;
/// For so long a client may stay while the chain says nothing.
const LONGEST_BLIND: Duration = Duration::from_secs(60);
/// How often clients are checked while there is no new block: the chain may be silent.
const RECHECK_EVERY: Duration = Duration::from_secs(10);

/// Checks the rights of clients that show a voucher.
pub(super) struct Granted {
    core: Arc<Core>,
    hooks: Vec<Arc<dyn ProviderHook>>,
    asked: Semaphore,
    /// A client has connected: a grant that was revoked meanwhile must be noticed.
    came: Notify,
}

impl Granted {
    pub(super) fn new(core: &Arc<Core>, hooks: &[Arc<dyn ProviderHook>]) -> Self {
        Self {
            core: Arc::clone(core),
            hooks: hooks.to_vec(),
            asked: Semaphore::new(MAX_ASKED),
            came: Notify::new(),
        }
    }

    /// A place among those about whom the chain is asked.
    fn turn(&self) -> Result<SemaphorePermit<'_>, TunnelRefusal> {
        self.asked.try_acquire().map_err(|_| TunnelRefusal::Busy)
    }

    /// The client for whom the peer `node` speaks, if he has the role.
    pub(super) async fn client(
        &self,
        node: B256,
        voucher: &Voucher,
        request: &TunnelRequest,
    ) -> Result<Client, TunnelRefusal> {
        let client = Client::Granted { node, account: voucher.account };
        // What needs no question comes first.
        Gate::of(&self.core).judge(&client, request)?;
        let _turn = self.turn()?;
        match check_role(&self.core.chain, node, request.lease, voucher, Roles::SSH).await {
            Ok(()) => Ok(client),
            Err(NoRole::NotGranted(why)) => {
                tracing::debug!(lease = %request.lease, %node, why, "a visitor was refused");
                Err(TunnelRefusal::NotGranted)
            }
            Err(error @ NoRole::Unknown(_)) => {
                tracing::debug!(lease = %request.lease, %error, "cannot judge a visitor");
                Err(TunnelRefusal::Busy)
            }
        }
    }

    /// The account for which a service lets the peer `node` probe a lease's machine, or try units.
    pub(super) async fn inspector(
        &self,
        node: B256,
        voucher: &Voucher,
        lease: Option<B256>,
    ) -> Result<Address, TunnelRefusal> {
        for hook in &self.hooks {
            if let Some(account) = hook.inspector(node, voucher, lease).await? {
                return Ok(account);
            }
        }
        Err(TunnelRefusal::NotGranted)
    }

    /// Validators may, and whoever has money enough to rent one and is not blocked.
    pub(super) async fn may_try(
        &self,
        node: B256,
        voucher: &Voucher,
        offer: &Offer,
    ) -> Result<(), TunnelRefusal> {
        let _turn = self.turn()?;
        if self.inspector(node, voucher, None).await.is_ok() {
            return Ok(());
        }
        check_voucher(&self.core.chain, node, voucher).await.map_err(|no| match no {
            NoRole::NotGranted(_) => TunnelRefusal::NotGranted,
            NoRole::Unknown(_) => TunnelRefusal::Busy,
        })?;
        if blocks::covers(&self.core, voucher.account).await.map_err(|_| TunnelRefusal::Busy)? {
            return Err(TunnelRefusal::NotGranted);
        }
        let maker = self.core.refresh_maker(voucher.account).await.map_err(|_| TunnelRefusal::Busy)?;
        let price = u128::from(offer.price_per_second).saturating_mul(PAID_SECONDS);
        if maker.free >= price { Ok(()) } else { Err(TunnelRefusal::NotGranted) }
    }

    /// Has the clients checked once more, now that one has its place.
    pub(super) fn check_soon(&self) {
        self.came.notify_one();
    }

    /// Ends the streams of those who do not have the role any more, until `stop`.
    pub(super) async fn run(&self, places: &Places, stop: &CancellationToken) {
        let sure = tokio::sync::Mutex::new(HashMap::<(B256, Address), Instant>::new());
        let pass = || async {
            let open = places.granted();
            if !open.is_empty() {
                self.core.chain.tempo().follow_closely();
            }
            let mut sure = sure.lock().await;
            sure.retain(|client, _| open.contains(client));
            let over = self.without_role(open, &mut sure).await;
            if !over.is_empty() {
                places.retain(|lease, client, _| match client {
                    Client::Granted { account, .. } => !over.contains(&(lease, *account)),
                    _ => true,
                });
            }
            Ok::<_, !>(())
        };
        let checker = EachBlock { heads: self.core.chain.heads(), pass };
        Runner::every(RECHECK_EVERY, stop).woken_by(&self.came).delayed().run("grants", checker).await;
    }

    /// Which of these clients may not stay. `sure` says when the chain has last spoken for each.
    async fn without_role(
        &self,
        open: HashSet<(B256, Address)>,
        sure: &mut HashMap<(B256, Address), Instant>,
    ) -> HashSet<(B256, Address)> {
        let ask = |(lease, account)| async move {
            ((lease, account), self.core.chain.access().roles_of(lease, account).await)
        };
        let asked: Vec<_> = stream::iter(open).map(ask).buffer_unordered(MAX_ASKED).collect().await;
        let mut over = HashSet::new();
        for (client, answer) in asked {
            let since = sure.entry(client).or_insert_with(Instant::now);
            match answer {
                Ok(roles) if roles.has(Roles::SSH) => *since = Instant::now(),
                Err(_) if since.elapsed() < LONGEST_BLIND => {}
                _ => {
                    over.insert(client);
                }
            }
        }
        over
    }
}
