//! Ends of leases that their owners ask for.

use alloy_primitives::B256;
use parking_lot::Mutex;
use sublet_chain::{Call, TxReport};

use super::{Core, EngineError, follower};

/// The leases that commands are working on, once for each command.
#[derive(Default)]
pub struct UnderWay(Mutex<Vec<B256>>);

impl UnderWay {
    /// Whether a command is working on a lease.
    pub fn contains(&self, id: &B256) -> bool {
        self.0.lock().contains(id)
    }

    /// Marks a lease until this entry, and every other for it, is dropped.
    pub fn enter(&self, id: B256) -> Entry<'_> {
        self.0.lock().push(id);
        Entry(self, id)
    }

    /// The same, unless the lease is marked already.
    pub fn enter_alone(&self, id: B256) -> Option<Entry<'_>> {
        let mut leases = self.0.lock();
        (!leases.contains(&id)).then(|| {
            leases.push(id);
            Entry(self, id)
        })
    }

    /// Sends the transaction that ends a lease. `note` writes down that the end is wanted, before, and that
    /// it is not, once it is certain that nothing comes of it. Where that is unclear the note stays, and the
    /// engine sees to it.
    pub async fn send(
        &self,
        core: &Core,
        call: Call,
        id: B256,
        note: impl Fn(bool) -> Result<(), EngineError>,
    ) -> Result<TxReport, EngineError> {
        let _entry = self.enter(id);
        note(true)?;
        match core.execute_about(call, id).await {
            Ok(report) => {
                follower::refresh_lease(core, id).await?;
                Ok(report)
            }
            Err(error) if error.is_unclear() => Err(error.into()),
            Err(error) => {
                note(false)?;
                Err(error.into())
            }
        }
    }
}

/// Gone with the command, also with one that nobody waits for any more.
pub struct Entry<'a>(&'a UnderWay, B256);

impl Drop for Entry<'_> {
    fn drop(&mut self) {
        let mut leases = self.0.0.lock();
        if let Some(index) = leases.iter().position(|id| *id == self.1) {
            leases.swap_remove(index);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_marked_until_its_last_command_is_dropped() {
        let (under_way, id) = (UnderWay::default(), B256::repeat_byte(1));
        let (first, second) = (under_way.enter_alone(id).unwrap(), under_way.enter(id));
        drop(first);
        assert!(under_way.enter_alone(id).is_none() && under_way.contains(&id));
        drop(second);
        assert!(!under_way.contains(&id));
    }
}
