//! Cold migration for the fake backend. A parcel holds the disk and the host key.

use std::{
    fs::{self, File},
    io::Cursor,
};

use alloy::primitives::B256;
use async_trait::async_trait;
use ring::digest::{SHA256, digest};
use sublet_adapter::{AdapterError, Expected, LeaseOrder, Mover, Parcel, backend::Migration};
use sublet_market::{SnapshotHead, migration::Packed};

use super::{
    backend::{FakeBackend, failed, refused},
    machines::Machine,
};
use crate::dice;

fn summary(parcel: &[u8]) -> Packed {
    Packed { bytes: parcel.len() as u64, sha256: B256::from_slice(digest(&SHA256, parcel).as_ref()) }
}

fn require_stopped(machine: &Machine) -> Result<(), AdapterError> {
    if machine.state.is_up() { Err(failed("the machine still runs")) } else { Ok(()) }
}

impl Migration for FakeBackend {
    fn live_kind(&self) -> Option<String> {
        None
    }

    fn takes_builds(&self) -> bool {
        false
    }
}

#[async_trait]
impl Mover for FakeBackend {
    async fn stands_on(&self, lease: B256) -> Result<SnapshotHead, AdapterError> {
        let (image, disk_gib) = self
            .with(lease, |machine| (machine.image(), machine.order.total().unwrap_or_default().disk_gib))
            .await?;
        Ok(SnapshotHead { image: format!("{image}@sha256:{:x}", B256::repeat_byte(1)), disk_gib })
    }

    async fn pack(&self, lease: B256) -> Result<Packed, AdapterError> {
        self.host.delay(dice::between(100..=5_000)).await;
        let pack = |machine: &mut Machine| {
            require_stopped(machine)?;
            let parcel = serde_json::to_vec(&(&machine.disk, machine.key_seed, &machine.access.host_key))
                .map_err(failed)?;
            Ok(summary(machine.parcel.insert(parcel)))
        };
        self.with(lease, pack).await?
    }

    async fn packed(&self, lease: B256, skip: u64) -> Result<Parcel, AdapterError> {
        let parcel = self
            .with(lease, |machine| machine.parcel.clone())
            .await?
            .ok_or_else(|| refused("it is not packed"))?;
        let (bytes, mut content) = ((parcel.len() as u64).saturating_sub(skip), Cursor::new(parcel));
        content.set_position(skip);
        Ok(Parcel { bytes, content: Box::new(content) })
    }

    async fn expect(&self, order: &LeaseOrder) -> Result<Expected, AdapterError> {
        self.create(order).await?;
        let head = self.stands_on(order.lease).await?;
        let file = File::options()
            .create(true)
            .append(true)
            .open(self.folder.join(order.lease.to_string()))
            .map_err(failed)?;
        Ok(Expected { head, have: file.metadata().map_err(failed)?.len(), file: file.into() })
    }

    async fn keep_room(&self, _: B256, _: u64) -> Result<Box<dyn Send>, AdapterError> {
        Ok(Box::new(()))
    }

    async fn unpack(&self, order: &LeaseOrder, packed: &Packed) -> Result<(), AdapterError> {
        self.host.delay(dice::between(100..=5_000)).await;
        let path = self.folder.join(order.lease.to_string());
        let unpack = |machine: &mut Machine| {
            let parcel = fs::read(&path).map_err(failed)?;
            fs::remove_file(&path).map_err(failed)?;
            if summary(&parcel) != *packed {
                return Err(failed("the parcel is damaged"));
            }
            (machine.disk, machine.key_seed, machine.access.host_key) =
                serde_json::from_slice(&parcel).map_err(failed)?;
            machine.note("arrived");
            Ok(())
        };
        self.with(order.lease, unpack).await?
    }

    async fn fence(&self, lease: B256, fenced: bool) -> Result<(), AdapterError> {
        let fence = |machine: &mut Machine| {
            if fenced {
                require_stopped(machine)?;
            }
            machine.note(if fenced { "fenced" } else { "no longer fenced" });
            machine.fenced = fenced;
            Ok(())
        };
        self.with(lease, fence).await?
    }
}
