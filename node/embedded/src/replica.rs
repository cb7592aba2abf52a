//! One node's copy of the chain, in one file. A block is on disk before anybody hears of it.

mod builder;

use std::{fs, path::Path, sync::Arc};

use alloy_primitives::{B256, FixedBytes};
use parking_lot::Mutex;
use sublet_market::OrderKey;
use sublet_store::Tables;
use tokio::{sync::watch, time::Instant};

use self::builder::Builder;
use crate::{
    Block, Charter, Error, Head, Roster, Transaction,
    block::{self, MAX_BLOCK_BYTES, Place},
    files::unusable,
    history::History,
    rows::{Key, Rows as _, TABLE, Table, failed, put, remove},
    state::{Codes, State},
};

/// The version of the rows' layout.
const FORMAT: u8 = 1;
/// Blocks that are read or imported at once.
const MAX_BLOCKS: usize = 2_048;

/// The newest block, and the members as of it.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Tip {
    /// The block.
    pub head: Head,
    /// The members.
    pub roster: Arc<Roster>,
    /// When this node stored it, or opened its copy.
    pub seen: Instant,
}

impl Tip {
    fn of(history: History<'_>) -> Result<Self, Error> {
        Ok(Self { head: history.head()?, roster: Arc::new(history.roster()?), seen: Instant::now() })
    }

    /// The time that a block would have now, Unix seconds.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.head.timestamp.saturating_add(self.seen.elapsed().as_secs())
    }
}

/// A copy of the chain with the state after every block. Its methods block.
pub struct Replica {
    tables: Tables,
    charter: Charter,
    codes: Codes,
    tip: watch::Sender<Tip>,
    /// Held until a write is announced, so that tips come in order.
    writing: Mutex<()>,
}

impl std::fmt::Debug for Replica {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Replica").field(&self.tip.borrow().head).finish()
    }
}

impl Replica {
    /// Opens the copy at `path`, or creates one that has only block 0.
    ///
    /// # Errors
    /// The file is in use, damaged, of a later release or of another market.
    pub fn open(path: &Path, charter: Charter) -> Result<Self, Error> {
        if !path.exists() {
            // A crash while the file is made would leave one that does not open.
            let partial = path.with_extension("partial");
            let _ = fs::remove_file(&partial);
            drop(Self::open_at(&partial, charter.clone())?);
            fs::rename(&partial, path).map_err(|error| unusable(path, error))?;
        }
        Self::open_at(path, charter)
    }

    fn open_at(path: &Path, charter: Charter) -> Result<Self, Error> {
        let tables = Tables::open(path)?;
        let codes = Codes::default();
        let mut tip = None;
        write(&tables, |table| {
            let format = table.row(&Key::Format.bytes())?;
            match format.as_deref() {
                Some([FORMAT]) => {}
                Some(other) => return Err(Error::Newer(other.first().copied().unwrap_or_default())),
                None => {
                    put(table, Key::Format, &[FORMAT])?;
                    let at = Place::of_genesis(&charter);
                    Builder::new(table, (&charter, &codes), at, &mut Arc::default())?
                        .finish(|_| Ok(FixedBytes::ZERO))?;
                }
            }
            let history = History { rows: table, charter: &charter };
            if history.hash(0)? != Some(history.header(0)?.0.hash_slow()) {
                return Err(Error::OtherChain(path.to_owned()));
            }
            tip = Some(Tip::of(history)?);
            // A copy that exists opens on a full disk too.
            Ok(format.is_none())
        })?;
        let tip = watch::Sender::new(tip.ok_or(Error::Stopping)?);
        Ok(Self { tables, charter, codes, tip, writing: Mutex::default() })
    }

    /// What the market was founded with.
    #[must_use]
    pub fn charter(&self) -> &Charter {
        &self.charter
    }

    /// The newest block.
    #[must_use]
    pub fn tip(&self) -> Tip {
        self.tip.borrow().clone()
    }

    /// Follows the newest block.
    #[must_use]
    pub fn tips(&self) -> watch::Receiver<Tip> {
        self.tip.subscribe()
    }

    pub(crate) fn read<T>(&self, work: impl FnOnce(History<'_>) -> Result<T, Error>) -> Result<T, Error> {
        let table = self.tables.begin_read()?.open_table(TABLE).map_err(failed)?;
        work(History { rows: &table, charter: &self.charter })
    }

    pub(crate) fn state<'a>(&'a self, history: History<'a>, block: u64) -> State<'a> {
        State { history, codes: &self.codes, block }
    }

    /// The next blocks from a height on: at least one if there is one, and otherwise about a megabyte at most.
    ///
    /// # Errors
    /// The copy cannot be read.
    pub fn blocks(&self, from: u64) -> Result<Vec<Block>, Error> {
        self.read(|history| {
            let mut all = Vec::new();
            let mut bytes = 0;
            for number in (from..=u64::MAX).take(MAX_BLOCKS) {
                let Some(block) = history.block(number)?.filter(|_| bytes < MAX_BLOCK_BYTES) else { break };
                bytes += block.transactions.iter().map(|raw| raw.len()).sum::<usize>();
                all.push(block);
            }
            Ok(all)
        })
    }

    /// Makes and signs a block as the node `host`, and returns for each transaction its block or why it has none. One that is in
    /// a block already is not repeated. No block is made if there are transactions and none is new and valid.
    ///
    /// # Errors
    /// Another node hosts the market, or the block cannot be stored.
    pub fn append(
        &self,
        (key, host): (&OrderKey, B256),
        timestamp: u64,
        transactions: &[Transaction],
    ) -> Result<Vec<Result<u64, String>>, Error> {
        let mut results = Vec::new();
        self.change(|table, tip| {
            let at = Place::after(&tip.head, timestamp.max(tip.head.timestamp));
            let mut builder = Builder::new(table, (&self.charter, &self.codes), at, &mut tip.roster)?;
            for tx in transactions {
                let known = builder.block_of(tx)?;
                results.push(match known.map_or_else(|| builder.add(tx).map(|()| at.number), Ok) {
                    Err(Error::Refused(why)) => Err(why),
                    included => Ok(included?),
                });
            }
            if builder.is_empty() && !transactions.is_empty() {
                return Ok(false);
            }
            tip.head = builder.finish(|hash| Ok(block::sign(key, hash)))?;
            // A new chain has no host until its contracts are deployed.
            if tip.roster.host.is_some_and(|named| named != host) { Err(Error::NotHost) } else { Ok(true) }
        })?;
        Ok(results)
    }

    /// Executes consecutive blocks again, and keeps them if the founder has signed those results. Known ones are skipped. With
    /// `may_replace`, they can take the place of newest blocks that have no transactions.
    ///
    /// # Errors
    /// A block is bad or contradicts this copy, and then none is kept; or they cannot be stored.
    pub fn import(&self, blocks: &[Block], may_replace: bool) -> Result<(), Error> {
        self.change(|table, tip| {
            let before = tip.head;
            for block in blocks {
                if block.number <= tip.head.number {
                    let history = History { rows: table, charter: &self.charter };
                    if history.known_seal(block.number)?.signature == block.signature {
                        continue;
                    }
                    if !may_replace || block.number <= tip.head.last_work {
                        return Err(Error::Fork(block.number));
                    }
                    tip.head = self.drop_from(table, block.number, tip.head.number)?;
                }
                tip.head = self.execute(table, tip, block).map_err(|error| match error {
                    Error::Refused(reason) => Error::BadBlock { number: block.number, reason },
                    error => error,
                })?;
            }
            Ok(tip.head != before)
        })
    }

    fn execute(&self, table: &mut Table<'_>, tip: &mut Tip, block: &Block) -> Result<Head, Error> {
        let at = Place::after(&tip.head, block.timestamp);
        if block.number != at.number || block.timestamp < tip.head.timestamp {
            return Err(Error::Refused(format!("it does not follow block {}", tip.head.number)));
        }
        let mut builder = Builder::new(table, (&self.charter, &self.codes), at, &mut tip.roster)?;
        for raw in &block.transactions {
            builder.add(&Transaction::decode(raw.clone(), self.charter.chain_id)?)?;
        }
        builder.finish(|hash| {
            let is_signed = block::is_signed_by(self.charter.founder, hash, block.signature);
            is_signed
                .then_some(block.signature)
                .ok_or_else(|| Error::Refused("its signature does not fit".to_owned()))
        })
    }

    /// Removes the blocks from `first` to `last`, which have no transactions, and returns the head that is left.
    fn drop_from(&self, table: &mut Table<'_>, first: u64, last: u64) -> Result<Head, Error> {
        for number in first..=last {
            let hash = History { rows: table, charter: &self.charter }.known_seal(number)?.hash;
            remove(table, Key::Number(hash))?;
            remove(table, Key::Seal(number))?;
        }
        History { rows: table, charter: &self.charter }.head()
    }

    /// Runs `work` on the stored tip. If it returns true, what it has written is committed and then announced.
    fn change(
        &self,
        work: impl FnOnce(&mut Table<'_>, &mut Tip) -> Result<bool, Error>,
    ) -> Result<(), Error> {
        let _writing = self.writing.lock();
        let mut tip = self.tip();
        let announced = tip.head;
        write(&self.tables, |table| {
            let history = History { rows: table, charter: &self.charter };
            // A commit that has failed may have reached the disk.
            if history.head()? != tip.head {
                tip = Tip::of(history)?;
            }
            work(table, &mut tip)
        })?;
        if tip.head != announced {
            self.tip.send_replace(Tip { seen: Instant::now(), ..tip });
        }
        Ok(())
    }
}

/// One durable transaction, which is dropped unless `work` returns true.
fn write(tables: &Tables, work: impl FnOnce(&mut Table<'_>) -> Result<bool, Error>) -> Result<(), Error> {
    let mut outcome = Ok(());
    tables.transact_if(|tx| match work(&mut tx.open_table(TABLE)?) {
        Ok(is_changed) => Ok(is_changed.then_some(())),
        // The file has to know of these, so that it is opened again.
        Err(Error::Store(error)) => Err(error),
        Err(error) => {
            outcome = Err(error);
            Ok(None)
        }
    })?;
    outcome
}
