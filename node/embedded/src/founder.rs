//! What the founder's key does: it admits and removes members, and hands out credits.

use std::sync::Arc;

use alloy::sol_types::SolCall as _;
use alloy_primitives::{Address, B256, Bytes, U256};
use jiff::{Timestamp, tz::TimeZone};
use revm::context::TxEnv;
use serde::{Deserialize, Serialize};
use sublet_base::wall;
use sublet_chain::Deployment;
use sublet_contracts::{CloudToken, Market};
use sublet_market::{OrderKey, amount::format_about};
use tokio::sync::{Mutex, MutexGuard};

use crate::{
    Error, Invitation, MemberError, Replica, Roster, Sequencer, Transaction, check_name,
    error::blocking,
    evm,
    roster::{Change, ROSTER},
};

/// Each of the founder's transactions takes less than half of this.
const GAS: u64 = 300_000;
/// Members and open invitations. A node takes 192 incoming connections by default, and each member follows the host.
const MAX_MEMBERS: usize = 150;

/// Tokens that a member gets into its free balance in the Market.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Credit {
    /// Base units.
    #[serde(with = "sublet_market::text_number")]
    pub amount: u128,
    /// It comes again at the start of each month, in UTC.
    pub is_monthly: bool,
}

impl Credit {
    /// So many base units, once or in each month.
    #[must_use]
    pub const fn new(amount: u128, is_monthly: bool) -> Self {
        Self { amount, is_monthly }
    }

    /// So many base units, once.
    #[must_use]
    pub const fn once(amount: u128) -> Self {
        Self { amount, is_monthly: false }
    }

    /// So many base units now and in each later month.
    #[must_use]
    pub const fn monthly(amount: u128) -> Self {
        Self { amount, is_monthly: true }
    }
}

/// A contract and the input for it.
type Call = (Address, Bytes);

/// Acts with the founder's key on the host. Each act is one block, so it happens whole or not at all.
#[derive(Debug)]
pub struct Founder {
    key: OrderKey,
    replica: Arc<Replica>,
    sequencer: Sequencer,
    token: Address,
    market: Address,
    /// Held from reading the members until the change is in a block.
    turn: Mutex<()>,
}

impl Founder {
    pub(crate) fn new(
        key: OrderKey,
        replica: Arc<Replica>,
        sequencer: Sequencer,
        contracts: &Deployment,
    ) -> Self {
        Self {
            key,
            replica,
            sequencer,
            token: contracts.token,
            market: contracts.market,
            turn: Mutex::default(),
        }
    }

    pub(crate) fn sequencer(&self) -> &Sequencer {
        &self.sequencer
    }

    /// Makes the first member, whose node hosts the market.
    pub(crate) async fn begin(
        &self,
        name: &str,
        (node, account): (B256, Address),
        credit: Credit,
    ) -> Result<(), Error> {
        let (_turn, _) = self.turn().await;
        let approve = CloudToken::approveCall { spender: self.market, value: U256::MAX }.abi_encode();
        let first = [change(&Change::Host { node })?, (self.token, approve.into())];
        self.send([first.to_vec(), self.admission(name, (node, account), credit).await?].concat()).await
    }

    /// Lets the holder of `ticket` join as `name` until `expires_at`. An earlier invitation of that name ends.
    ///
    /// # Errors
    /// The name is bad or taken, or the market is full or lacks the tokens.
    pub async fn invite(
        &self,
        name: &str,
        ticket: B256,
        credit: Credit,
        expires_at: u64,
    ) -> Result<(), Error> {
        check_name(name)?;
        let (_turn, roster) = self.turn().await;
        if roster.named(name).is_some() {
            return Err(MemberError::NameTaken(name.to_owned()).into());
        }
        if roster.admitted(wall::unix_seconds()).len() >= MAX_MEMBERS {
            return Err(MemberError::Full(MAX_MEMBERS).into());
        }
        self.require_supply(credit.amount).await?;
        let invitation = Invitation { name: name.to_owned(), ticket, credit, expires_at };
        self.send(vec![change(&Change::Invite(invitation))?]).await
    }

    /// Uses the invitation of `ticket` for a node and its account.
    pub(crate) async fn admit(&self, ticket: B256, node: B256, account: Address) -> Result<(), Error> {
        let (_turn, roster) = self.turn().await;
        let mut open = roster.open(wall::unix_seconds());
        let invitation = open.find(|it| it.ticket == ticket).ok_or(MemberError::NoInvitation)?;
        if let Some(known) = roster.current().find(|it| it.node == node || it.account == account) {
            return Err(MemberError::Joined(known.name.clone()).into());
        }
        self.send(self.admission(&invitation.name, (node, account), invitation.credit).await?).await
    }

    /// Removes a member, or withdraws an invitation. A member keeps its tokens.
    ///
    /// # Errors
    /// There is none of that name, or it is the host.
    pub async fn remove(&self, name: &str) -> Result<(), Error> {
        let (_turn, roster) = self.turn().await;
        match roster.named(name) {
            Some(member) if roster.host == Some(member.node) => {
                return Err(MemberError::IsHost(name.to_owned()).into());
            }
            Some(_) => {}
            None if roster.invitations.iter().any(|it| it.name == name) => {}
            None => return Err(MemberError::Unknown(name.to_owned()).into()),
        }
        self.send(vec![change(&Change::Remove { name: name.to_owned() })?]).await
    }

    /// Gives a member a credit. A monthly one replaces its earlier one, and is first paid next month if this month's was.
    ///
    /// # Errors
    /// There is no such member, or the market lacks the tokens.
    pub async fn grant(&self, name: &str, credit: Credit) -> Result<(), Error> {
        let (_turn, roster) = self.turn().await;
        let member = roster.named(name).ok_or_else(|| MemberError::Unknown(name.to_owned()))?;
        if credit.is_monthly && !is_later_month(wall::unix_seconds(), member.paid_at) {
            self.require_supply(credit.amount).await?;
            return self
                .send(vec![change(&Change::Monthly { name: name.to_owned(), amount: credit.amount })?])
                .await;
        }
        self.send(self.payment(name, member.account, credit).await?).await
    }

    /// Pays the monthly credits that are due at `now`. Months in which the host was off are not made up for.
    ///
    /// # Errors
    /// The market lacks the tokens, or makes no block.
    pub async fn pay_monthly(&self, now: u64) -> Result<(), Error> {
        let (_turn, roster) = self.turn().await;
        for member in roster.current().filter(|it| it.monthly > 0 && is_later_month(now, it.paid_at)) {
            self.send(self.payment(&member.name, member.account, Credit::monthly(member.monthly)).await?)
                .await?;
        }
        Ok(())
    }

    async fn turn(&self) -> (MutexGuard<'_, ()>, Arc<Roster>) {
        let turn = self.turn.lock().await;
        (turn, self.replica.tip().roster)
    }

    async fn admission(
        &self,
        name: &str,
        (node, account): (B256, Address),
        credit: Credit,
    ) -> Result<Vec<Call>, Error> {
        let admit = change(&Change::Admit { name: name.to_owned(), node, account })?;
        Ok([vec![admit], self.payment(name, account, credit).await?].concat())
    }

    async fn payment(&self, name: &str, account: Address, credit: Credit) -> Result<Vec<Call>, Error> {
        self.require_supply(credit.amount).await?;
        let deposit = Market::depositForCall { maker: account, amount: U256::from(credit.amount) };
        let deposit = (credit.amount > 0).then(|| (self.market, deposit.abi_encode().into()));
        Ok(deposit.into_iter().chain([change(&Change::Grant { name: name.to_owned(), credit })?]).collect())
    }

    async fn require_supply(&self, amount: u128) -> Result<(), Error> {
        let replica = Arc::clone(&self.replica);
        let token = self.token;
        let left = blocking(move || supply(&replica, token)).await?;
        if left < amount { Err(MemberError::Supply(format_about(left)).into()) } else { Ok(()) }
    }

    async fn send(&self, calls: Vec<Call>) -> Result<(), Error> {
        let replica = Arc::clone(&self.replica);
        let key = self.key.clone();
        let signed = blocking(move || sign(&replica, &key, calls)).await?;
        self.sequencer.submit(signed).await.map(drop)
    }
}

/// Makes the node `host` the market's host, with a block of its own.
pub(crate) fn take_over(replica: &Replica, key: &OrderKey, host: B256) -> Result<(), Error> {
    let signed = sign(replica, key, vec![change(&Change::Host { node: host })?])?;
    replica.append((key, host), wall::unix_seconds(), &signed).map(drop)
}

/// The base units that the founder has not handed out.
pub(crate) fn supply(replica: &Replica, token: Address) -> Result<u128, Error> {
    let charter = replica.charter();
    let data = CloudToken::balanceOfCall { account: charter.founder }.abi_encode().into();
    let output = replica.read(|history| {
        let head = history.head()?.number;
        let call = TxEnv { kind: token.into(), data, gas_limit: GAS, ..TxEnv::default() };
        evm::execute(&replica.state(history, head), charter, history.place(head)?, call)
    })?;
    Ok(output.result.output().and_then(|it| U256::try_from_be_slice(it)).unwrap_or_default().saturating_to())
}

fn sign(replica: &Replica, key: &OrderKey, calls: Vec<Call>) -> Result<Vec<Transaction>, Error> {
    let first = replica.read(|history| replica.state(history, u64::MAX).nonce(key.address()))?;
    let chain_id = replica.charter().chain_id;
    let each =
        |(nonce, (to, input)): (u64, Call)| Transaction::sign(key, chain_id, nonce, (to.into(), input), GAS);
    (first..).zip(calls).map(each).collect()
}

fn change(change: &Change) -> Result<Call, Error> {
    Ok((ROSTER, serde_json::to_vec(change).map_err(|error| Error::Refused(error.to_string()))?.into()))
}

/// Whether `now` is in a later month than `then`, in UTC. Both are Unix seconds.
fn is_later_month(now: u64, then: u64) -> bool {
    let month = |seconds: u64| {
        let time = i64::try_from(seconds).ok().and_then(|seconds| Timestamp::from_second(seconds).ok())?;
        let day = TimeZone::UTC.to_datetime(time);
        Some((day.year(), day.month()))
    };
    month(now) > month(then)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use alloy::signers::local::PrivateKeySigner;
    use sublet_chain::{DeployOptions, deploy};
    use sublet_market::amount::BASE_UNITS_PER_CTK as CTK;

    use super::*;
    use crate::{Charter, HEARTBEAT, rpc::Rpc, sequencer::Pace};

    #[tokio::test]
    async fn a_monthly_credit_is_paid_once_in_a_later_month_and_missed_months_are_not_made_up_for() {
        const HUNDRED_DAYS: u64 = 100 * 86_400;
        let (dir, key) = (tempfile::tempdir().unwrap(), OrderKey::from_bytes(&[1; 32]).unwrap());
        let (then, behind) = (wall::unix_seconds() - HUNDRED_DAYS, Arc::new(AtomicU64::new(HUNDRED_DAYS)));
        let replica = Arc::new(
            Replica::open(&dir.path().join("chain"), Charter::new("lab", key.address(), then)).unwrap(),
        );
        let pace = Pace { heartbeat: HEARTBEAT, behind: Arc::clone(&behind) };
        let (sequencer, task) = Sequencer::at_pace(Arc::clone(&replica), key.clone(), B256::ZERO, pace);
        tokio::spawn(task);
        let mut options = DeployOptions::default();
        options.chain.transport = Some(Arc::new(Rpc::new(Arc::clone(&replica), Arc::new(sequencer.clone()))));
        let signer = PrivateKeySigner::from_slice(&[1; 32]).unwrap();
        let (contracts, _) = deploy("http://embedded.chain", signer, options).await.unwrap();
        let founder = Founder::new(key, Arc::clone(&replica), sequencer, &contracts);
        let all = supply(&replica, contracts.token).unwrap();
        founder.begin("ada", (B256::ZERO, Address::repeat_byte(2)), Credit::monthly(30 * CTK)).await.unwrap();
        let paid_by = async |now| {
            founder.pay_monthly(now).await.unwrap();
            (all - supply(&replica, contracts.token).unwrap()) / CTK
        };
        assert_eq!(paid_by(then).await, 30);
        behind.store(0, Ordering::Relaxed);
        let now = wall::unix_seconds();
        assert_eq!([paid_by(now).await, paid_by(now).await], [60, 60]);
    }

    #[test]
    fn a_month_ends_at_midnight_in_utc() {
        const NEW_YEAR_2027: u64 = 1_798_761_600;
        assert!(is_later_month(NEW_YEAR_2027, NEW_YEAR_2027 - 1) && is_later_month(NEW_YEAR_2027, 0));
        assert!(!is_later_month(NEW_YEAR_2027 + 31 * 86_400 - 1, NEW_YEAR_2027));
        assert!(!is_later_month(NEW_YEAR_2027 - 1, NEW_YEAR_2027), "a clock that goes back pays nothing");
    }
}
