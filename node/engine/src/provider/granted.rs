//! Visitors who have the role `ssh` on a lease, by their buyer's grant on the chain. The chain is asked when they come, and
//! again at each block while they are there, so that a grant that was taken back ends their streams within a block.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use alloy_primitives::{Address, B256};
use futures::{StreamExt as _, stream};
use sublet_market::{Roles, TunnelRefusal, TunnelRequest, Voucher};
use sublet_runtime::{Runner, changed};
use tokio::{
    sync::{Notify, Semaphore, SemaphorePermit},
    time::Instant,
};
use tokio_util::sync::CancellationToken;

use super::{Provider, tunnel::Visitor};
use crate::vouchers::NoRole;

/// Visitors about whom the chain is asked at a time: strangers cost this node no more.
const MOST_ASKED: usize = 16;
/// For so long a visitor may stay while the chain says nothing.
const LONGEST_BLIND: Duration = Duration::from_secs(60);
/// How often visitors are looked at while there is no new block: the chain may be silent.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// Who is asked about.
pub(super) struct Granted {
    asked: Semaphore,
    /// Somebody has come: what was taken back while he was let in is to be seen.
    came: Notify,
}

impl Default for Granted {
    fn default() -> Self {
        Self { asked: Semaphore::new(MOST_ASKED), came: Notify::new() }
    }
}

impl Granted {
    /// A place among those about whom the chain is asked.
    pub(super) fn turn(&self) -> Result<SemaphorePermit<'_>, TunnelRefusal> {
        self.asked.try_acquire().map_err(|_| TunnelRefusal::Busy)
    }
}

impl Provider {
    /// The visitor for whom the peer `node` speaks, if he has the role.
    pub(super) async fn granted_visitor(
        &self,
        node: B256,
        voucher: &Voucher,
        request: &TunnelRequest,
    ) -> Result<Visitor, TunnelRefusal> {
        let visitor = Visitor::Granted { node, account: voucher.account };
        // What needs no question comes first.
        self.gate().judge(&visitor, request)?;
        let _turn = self.granted.turn()?;
        match self.core.check_role(node, request.lease, voucher, Roles::SSH).await {
            Ok(()) => Ok(visitor),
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

    /// Has the visitors looked at once more, now that one has his place.
    pub(super) fn look_at_granted(&self) {
        self.granted.came.notify_one();
    }

    /// Ends the streams of those who do not have the role any more, until `stop`.
    pub(super) async fn keep_granted(&self, stop: &CancellationToken) {
        let mut heads = self.core.chain.heads();
        let mut sure = HashMap::<(B256, Address), Instant>::new();
        let mut runner = Runner::every(LOOK_AGAIN, stop).woken_by(&self.granted.came).delayed();
        while runner.next_or(changed(&mut heads)).await {
            let open = self.tunnels.granted();
            if !open.is_empty() {
                self.core.chain.follow_closely();
            }
            sure.retain(|visitor, _| open.contains(visitor));
            let over = self.without_role(open, &mut sure).await;
            if !over.is_empty() {
                self.tunnels.retain(|lease, visitor, _| match visitor {
                    Visitor::Granted { account, .. } => !over.contains(&(lease, *account)),
                    _ => true,
                });
            }
        }
    }

    /// Which of these visitors may not stay. `sure` says when the chain has last spoken for each.
    async fn without_role(
        &self,
        open: HashSet<(B256, Address)>,
        sure: &mut HashMap<(B256, Address), Instant>,
    ) -> HashSet<(B256, Address)> {
        let ask = |(lease, account)| async move {
            ((lease, account), self.core.chain.roles_of(lease, account).await)
        };
        let asked: Vec<_> = stream::iter(open).map(ask).buffer_unordered(MOST_ASKED).collect().await;
        let mut over = HashSet::new();
        for (visitor, answer) in asked {
            let since = sure.entry(visitor).or_insert_with(Instant::now);
            match answer {
                Ok(roles) if roles.has(Roles::SSH) => *since = Instant::now(),
                Err(_) if since.elapsed() < LONGEST_BLIND => {}
                _ => {
                    over.insert(visitor);
                }
            }
        }
        over
    }
}
