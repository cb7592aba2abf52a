//! Access to the machine: its state and address as the provider gives them, and whether it answers this node.
//! What follows from it is decided in [`machines`](super::machines).

use std::{io, net::SocketAddr, time::Duration};

use alloy_primitives::B256;
use sublet_adapter::Connection;
use sublet_base::{history::Outcome, phase::OnFailure, reach::Reach, ssh};
use sublet_core::{
    EngineError,
    error::Kind,
    guest::SshError,
    guest::inspect::{Finding, inspect},
};
use sublet_market::{
    Access, AccessState, DeclineCode, LeaseState, Manifest, REMADE, TradeRequest, TradeResponse,
    TunnelTarget, limits::SSH_PORT, manifest::is_own,
};
use sublet_runtime::JobEnd;
use sublet_store::{ChainLease, Purchase};
use tokio::io::AsyncReadExt as _;

use super::{
    Buyer,
    hooks::Unusable,
    machine_report::Word,
    machines::{FIRST_PAUSE, Known, Trouble},
    power::trouble_of_stopped,
};

/// How long a machine may take to greet.
const GREETING_LIMIT: Duration = Duration::from_secs(5);
/// How often a machine is asked for that is expected any moment.
const ASK_EVERY: Duration = Duration::from_millis(50);
/// How long a new machine is its owner's alone: a first login is slow where the processor is emulated, and two are slower.
const HEAD_START: Duration = Duration::from_secs(2);
/// For so many seconds after its settlement it is.
const EXPECTED_FOR: u64 = 15;
/// What an ssh server says first.
const GREETING: &[u8; 4] = b"SSH-";

/// How a machine's ssh server is reached.
enum Route {
    /// Through its provider's node, with the first stream.
    Tunnel(Connection),
    /// An address, because a name could lead elsewhere a moment later.
    Direct(SocketAddr),
}

/// What is known of a machine besides what a look has shown. A first boot may last until `booted_by`.
fn known(purchase: &Purchase, trouble: Option<&Trouble>, now: u64, booted_by: u64) -> Known {
    let boots =
        matches!(trouble, Some(Trouble::Unseen(_))) && is_first_boot_with_set_up(purchase) && now < booted_by;
    // What its owner has written may keep this node out. That is no reason to end the lease, and no proof of a machine.
    let by_owner = matches!(trouble, Some(Trouble::Locked(_))) && starts_as_its_owner_wrote(purchase);
    Known {
        reached: purchase.reached || purchase.stopped || by_owner,
        starts: (!purchase.stopped && purchase.downtimes.touch(now, now + 1))
            || boots
            || purchase.maintenance.covers(now),
    }
}

impl Buyer {
    pub(super) async fn fetch_access(&self, id: B256) -> Result<JobEnd, EngineError> {
        // The chain says whose machine it is, whatever became of our own note of the accept.
        let lease = self.core.store.get::<ChainLease>(id.as_slice())?;
        let node = lease.as_ref().and_then(ChainLease::provider_node);
        let (Some(lease), Some(node)) = (lease, node) else { return Ok(JobEnd::Later(FIRST_PAUSE)) };
        let purchase = self.purchase_of(id)?;
        let word = self.checked(node, &lease, self.ask_state(&purchase, node).await).await?;
        if purchase.adopted
            && !purchase.reached
            && matches!(&word, Word::Runs(access) if *access == sublet_market::storage::access())
        {
            return self.note_storage(id).map(|()| JobEnd::Done);
        }
        if !matches!(word, Word::Runs(_))
            && !purchase.pooled
            && ((word.has_left() && self.handovers.recall(self, id)?)
                || self.handovers.is_moving(self, id)?)
        {
            // Where it is, is the other lease's matter.
            self.machines.note_away(id);
            return Ok(JobEnd::Later(FIRST_PAUSE));
        }
        if let (LeaseState::Opened, Some(_), Word::DoesNotRun(why)) =
            (lease.view.state, purchase.manifest.migrate_from, &word)
            && purchase.trouble.as_ref() != Some(why)
        {
            self.update(id, |p| p.trouble = Some(why.clone()))?;
        }
        if lease.view.state == LeaseState::Opened && !matches!(word, Word::Runs(_)) {
            // Nobody pays for it yet, so nothing is wrong.
            if self.core.now() > purchase.settled_at.saturating_add(EXPECTED_FOR) {
                return Ok(JobEnd::Later(FIRST_PAUSE));
            }
            tokio::time::sleep(ASK_EVERY).await;
            return Ok(JobEnd::Later(Duration::ZERO));
        }
        self.repeat_power(id, node, &word).await?;
        self.repeat_withdrawals(&purchase, node).await;
        let (access, trouble) = if purchase.stopped {
            // A top-up prolongs it.
            Box::pin(self.send_stop_notice(id, node)).await?;
            (None, trouble_of_stopped(word))
        } else {
            self.look(&purchase, node, word).await
        };
        let newest = self.core.store.get::<Purchase>(id.as_slice())?;
        if newest.is_none_or(|newest| newest.stopped != purchase.stopped) {
            // Over, and the file closed, or something else is wanted of the machine, while we looked.
            return Ok(JobEnd::Done);
        }
        let well = trouble.is_none();
        if well && !purchase.stopped && !purchase.reached && purchase.policy.on_failure != OnFailure::Keep {
            self.note_provider(lease.view.provider, node, Outcome::Worked, self.core.now());
        }
        self.note_look(&purchase, &lease, access.clone(), trouble)?;
        if !well {
            return Ok(JobEnd::Later(FIRST_PAUSE));
        }
        if let Some(access) = access.filter(|_| purchase.adopted && purchase.manifest.hostname.is_none()) {
            self.learn_name(id, &access).await?;
        }
        self.handovers.on_healthy(self, &purchase).await?;
        Ok(JobEnd::Done)
    }

    /// Records what a poll of a machine has shown.
    fn note_look(
        &self,
        purchase: &Purchase,
        lease: &ChainLease,
        access: Option<Access>,
        trouble: Option<Trouble>,
    ) -> Result<(), EngineError> {
        let (id, now, well) = (purchase.id, self.core.now(), trouble.is_none());
        let text = trouble.as_ref().map(|trouble| trouble.text().to_owned());
        let booted_by = lease.started_at().unwrap_or(now).saturating_add(self.machines.first_boot());
        self.machines.note_look(id, known(purchase, trouble.as_ref(), now, booted_by), trouble);
        if !well && purchase.trouble.is_none() {
            // Its provider may have ended the lease.
            self.core.chain.take_hint();
        }
        let remade = text.as_ref().is_some_and(|text| text.contains(REMADE));
        if remade {
            tracing::warn!(lease = %id, "{REMADE}");
        }
        self.update(id, |p| {
            p.access = access;
            p.reached |= well && !p.stopped;
            p.remade |= remade;
            p.trouble = text;
            if !well {
                p.maintenance.note_down(now);
            } else if p.ending.is_none() {
                p.claim_by = 0;
            }
        })
    }

    /// Why a machine whose address is known cannot be used yet, while that is to be expected.
    ///
    /// # Errors
    /// The store cannot be read.
    pub fn waits_for(&self, purchase: &Purchase) -> Result<Option<&'static str>, EngineError> {
        let has_arrived = purchase.manifest.migrate_from.is_some() && !purchase.reached;
        if (has_arrived || is_first_boot_with_set_up(purchase)) && self.machines.is_unseen(purchase.id) {
            return Ok(Some("the machine is still booting"));
        }
        self.handovers.waits_for(self, purchase)
    }

    /// The word of a provider, as far as the host of a machine that it sublets bears it out. Fails by this node's own faults.
    async fn checked(&self, node: B256, lease: &ChainLease, word: Word) -> Result<Word, EngineError> {
        let Word::Runs(access) = &word else { return Ok(word) };
        match Box::pin(self.tunnels.check_access(node, lease, access)).await {
            Ok(()) => Ok(word),
            Err(error) if error.kind() == Kind::Invalid => Ok(Word::DoesNotRun(error.to_string())),
            Err(error) if error.kind() == Kind::Unavailable => {
                Ok(Word::None { why: error.to_string(), answered: true })
            }
            Err(error) => Err(error),
        }
    }

    /// Where a machine is, as far as the services accept its provider's word.
    pub(super) async fn admitted(
        &self,
        purchase: &Purchase,
        node: B256,
        mut access: Access,
    ) -> Result<Access, Trouble> {
        for hook in &self.hooks {
            access = hook.admit_machine(self, purchase, node, access).await.map_err(|why| match why {
                Unusable::NotYet(why) => Trouble::Unseen(why),
                Unusable::Locked(why) => Trouble::Locked(why),
                Unusable::Rejected(why) => Trouble::Disproved(why),
            })?;
        }
        Ok(access)
    }

    /// Where the machine is, if that is known, and what is wrong with it.
    async fn look(&self, purchase: &Purchase, node: B256, word: Word) -> (Option<Access>, Option<Trouble>) {
        let looks = purchase.policy.on_failure != OnFailure::Keep;
        match word {
            Word::DoesNotRun(why) => (None, Some(Trouble::Gone(why))),
            Word::Runs(access) => {
                let access = match self.admitted(purchase, node, access).await {
                    Ok(access) => access,
                    Err(trouble) => return (None, Some(trouble)),
                };
                let place = self.place_of(&access, self.reach_of(node).await).await;
                let tunnel = self.tunnels.open(purchase.id, TunnelTarget::Port(SSH_PORT)).await;
                let (route, access) = match (tunnel, place) {
                    (Ok(stream), Ok(_)) => (Route::Tunnel(stream), access),
                    // Only through the tunnel: nobody is to be led to the place that the provider names.
                    (Ok(stream), Err(_)) => {
                        let host = format!("{}.sublet", purchase.id);
                        (Route::Tunnel(stream), Access { host, port: SSH_PORT, ..access })
                    }
                    (Err(_), Ok(place)) => (Route::Direct(place), access),
                    (Err(_), Err(why)) => return (None, Some(Trouble::Unseen(why))),
                };
                let trouble = if looks { self.look_at(purchase, &access, route).await.err() } else { None };
                (Some(access), trouble)
            }
            Word::None { why, answered } => {
                let Some(access) = purchase.access.clone() else {
                    let gone = answered || self.hears_others(node, Reach::Everywhere).await;
                    return (None, Some(if gone { Trouble::Gone(why) } else { Trouble::Absent(why) }));
                };
                if !looks {
                    return (Some(access), None);
                }
                // Where this node was let in before it may look again, with the provider or without it.
                let trouble = match self.place_of(&access, Reach::Host).await {
                    Err(lost) => Some(Trouble::Absent(format!("{lost}; {why}"))),
                    Ok(place) => match self.look_at(purchase, &access, Route::Direct(place)).await {
                        Err(Trouble::Unseen(seen)) => {
                            let why = format!("{seen}; {why}");
                            let gone = answered || self.hears_others(node, Reach::of(place.ip())).await;
                            Some(if gone { Trouble::Gone(why) } else { Trouble::Absent(why) })
                        }
                        seen => seen.err(),
                    },
                };
                (Some(access), trouble)
            }
        }
    }

    /// Whether the machine is there, and is what is paid for. `route` leads to where `access` says that it is.
    async fn look_at(&self, purchase: &Purchase, access: &Access, route: Route) -> Result<(), Trouble> {
        let (greeting, direct) = match route {
            Route::Tunnel(stream) => (greeted(async { Ok(stream) }, access).await, None),
            Route::Direct(place) => (greeted(self.core.ssh.connect(place), access).await, Some(place)),
        };
        greeting.map_err(Trouble::Unseen)?;
        if !purchase.reached {
            // Its owner need not wait until it was looked into.
            let noted = self.update(purchase.id, |p| {
                if p.stopped == purchase.stopped {
                    p.access = Some(access.clone());
                }
            });
            if let Err(error) = noted {
                tracing::debug!(lease = %purchase.id, %error, "cannot record where the machine is yet");
            }
        }
        if !ssh::may_log_in(&self.home, &purchase.manifest) {
            return Ok(());
        }
        if !purchase.reached {
            tokio::time::sleep(HEAD_START).await;
        }
        // The provider has checked it: the product fits.
        let paid = purchase.spec.total().unwrap_or(purchase.spec.unit);
        let dial = || async {
            Ok::<_, SshError>(match direct {
                Some(place) => self.core.ssh.connect(place).await?,
                None => self.tunnels.open(purchase.id, TunnelTarget::Port(SSH_PORT)).await?,
            })
        };
        match inspect(&*self.core.ssh, access, dial, &paid).await {
            Finding::Right => Ok(()),
            Finding::Unknown(why) => {
                tracing::debug!(lease = %purchase.id, why, "cannot look into the machine from here");
                Ok(())
            }
            Finding::Refused(why) => Err(Trouble::Locked(format!(
                "{} port {} answers as an ssh server, but lets nobody in: {why}",
                access.host, access.port
            ))),
            Finding::Short(why) => Err(Trouble::Short(why)),
            Finding::Another(why) => Err(Trouble::Another(why)),
        }
    }

    /// What the provider says of the machine.
    pub async fn ask_state(&self, purchase: &Purchase, node: B256) -> Word {
        let question = TradeRequest::Access { lease: purchase.id };
        match self.core.p2p.request(node, Vec::new(), question).await {
            Ok(TradeResponse::Access(AccessState::Ready(access))) => Word::Runs(access),
            Ok(TradeResponse::Access(AccessState::Pending { state })) => {
                Word::DoesNotRun(format!("the provider says: {state}"))
            }
            Ok(TradeResponse::Access(AccessState::Gone { reason })) => {
                Word::DoesNotRun(format!("the provider says that the lease is over: {reason}"))
            }
            Ok(TradeResponse::Declined(no)) if no.code == DeclineCode::Busy => {
                Word::None { why: format!("the provider cannot tell now: {}", no.detail), answered: true }
            }
            Ok(TradeResponse::Declined(no)) => {
                // A home whose node key was replaced is not the one that the bid names.
                let answered = purchase.bid.order.node == self.core.node;
                Word::None { why: format!("the provider gives no access: {}", no.detail), answered }
            }
            Ok(_) => Word::None { why: "the provider's answer is invalid".to_owned(), answered: true },
            Err(error) => Word::None { why: format!("cannot reach the provider: {error}"), answered: false },
        }
    }

    /// Counts the machines that are not well, and names each in the log once.
    pub(super) fn warn_of_machines(&self) {
        let (count, news) = self.machines.count_ill();
        self.core.counters.machines_in_trouble(count);
        for id in news {
            tracing::warn!(lease = %id, "{}", self.machine_warning(id).unwrap_or_default());
        }
    }

    /// For how many seconds a machine has been gone by its provider's doing, and how that shows.
    pub fn missed(&self, id: B256) -> Option<(u64, String)> {
        self.machines.missed(&id)
    }

    /// Whether a lease's machine is down for a migration.
    pub fn is_migrating(&self, id: B256) -> bool {
        self.machines.is_away(id)
    }

    /// What the owner of a lease should know of its machine now, and can do.
    pub fn machine_warning(&self, id: B256) -> Option<String> {
        let purchase = self.core.store.get::<Purchase>(id.as_slice()).ok().flatten();
        let waits = purchase.map_or(0, |one| one.claim_by.saturating_sub(self.core.now()));
        match self.machines.missed(&id).filter(|_| waits > 0) {
            None => self.machines.warning(id),
            Some((seconds, why)) => Some(format!(
                "the machine is gone since {seconds} s: {why}; the lease is kept for up to {waits} s more, until validators have \
                 attested the outage and its rent is credited. End it now, without the credit, with `sublet lease reject {id}`"
            )),
        }
    }
}

/// Whether a machine has not answered yet and has more to do than the provider's image alone. Its provider then bills it before
/// its ssh server is up.
fn is_first_boot_with_set_up(purchase: &Purchase) -> bool {
    let Manifest { user_data, files, env, image, migrate_from, .. } = &purchase.manifest;
    let has_set_up = user_data.is_some() || !files.is_empty() || !env.is_empty() || is_own(image);
    has_set_up && migrate_from.is_none() && !purchase.reached
}

/// Whether the owner's own words or disk decide what a machine does when it starts.
fn starts_as_its_owner_wrote(Purchase { manifest, policy, .. }: &Purchase) -> bool {
    policy.withheld.user_data.is_some()
        || manifest.user_data.is_some()
        || manifest.disk_of.is_some()
        || manifest.migrate_from.is_some()
}

/// Whether an ssh server greets on `stream`, which leads to where the machine is said to be.
async fn greeted(
    stream: impl Future<Output = io::Result<Connection>>,
    access: &Access,
) -> Result<(), String> {
    let named = format!("{}:{}", access.host, access.port);
    let look = async {
        let mut stream = stream.await?;
        let mut said = [0; GREETING.len()];
        stream.read_exact(&mut said).await?;
        Ok::<_, io::Error>(said)
    };
    match tokio::time::timeout(GREETING_LIMIT, look).await {
        Ok(Ok(said)) if said == *GREETING => Ok(()),
        Ok(Ok(_)) => Err(format!("not an ssh server at {named}")),
        Ok(Err(error)) => Err(format!("the machine does not answer at {named}: {error}")),
        Err(_) => Err(format!("no SSH banner from {named} within {} s", GREETING_LIMIT.as_secs())),
    }
}

#[cfg(test)]
mod tests {
    use tokio::{io::AsyncWriteExt as _, net::TcpListener};

    use super::*;
    use sublet_core::guest::SshClient as _;

    async fn greeted(place: SocketAddr) -> Result<(), String> {
        let (user, host_key) = (String::new(), String::new());
        let ssh = sublet_core::guest::Russh::new(sublet_base::home::Home::new("unused"));
        super::greeted(
            ssh.connect(place),
            &Access { user, host: place.ip().to_string(), port: place.port(), host_key },
        )
        .await
    }

    async fn served(greeting: &'static [u8]) -> SocketAddr {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let place = listener.local_addr().unwrap();
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.unwrap();
            stream.write_all(greeting).await.unwrap();
        });
        place
    }

    #[test]
    fn a_first_boot_with_user_data_and_announced_maintenance_get_their_time() {
        let mut purchase = sublet_core::samples::purchase(sublet_base::phase::BuyerPhase::Leased);
        let (unseen, gone) = (Trouble::Unseen(String::new()), Trouble::Gone(String::new()));
        let has_time = |purchase: &Purchase, trouble, now| known(purchase, Some(trouble), now, 600).starts;
        assert!(!has_time(&purchase, &unseen, 599), "its provider has seen it up");
        purchase.manifest.user_data = Some("#!/bin/sh".into());
        assert!(has_time(&purchase, &unseen, 599) && !has_time(&purchase, &unseen, 600));
        assert!(!has_time(&purchase, &gone, 599));
        purchase.maintenance.announce(700, 600, 100);
        assert!(has_time(&purchase, &gone, 699) && !has_time(&purchase, &gone, 700));
    }

    #[tokio::test]
    async fn only_an_ssh_server_counts_as_a_machine() {
        assert_eq!(greeted(served(b"SSH-2.0-dropbear\r\n").await).await, Ok(()));
        let other = greeted(served(b"HTTP/1.1 400\r\n").await).await.unwrap_err();
        assert!(other.contains("not an ssh server"), "{other}");
        let short = greeted(served(b"SS").await).await.unwrap_err();
        assert!(short.contains("does not answer"), "{short}");
        let gone = SocketAddr::from(([127, 0, 0, 1], 1));
        assert!(greeted(gone).await.unwrap_err().contains("does not answer"));
    }
}
