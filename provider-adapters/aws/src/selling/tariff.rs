//! What AWS bills for a machine besides its instance: the public IPv4 address, the disks and outgoing traffic.

use super::{Dollars, Selling, prices::read_file};
use crate::{ec2::Ec2, egress::Allowance};
use sublet_adapter::AdapterError;

/// A public IPv4 address for an hour: $0.005.
const IPV4_HOUR: Dollars = Dollars(5_000_000);
/// A GiB of gp3 for a month, where neither the Price List API nor the price file gives it: $0.10.
const GP3_GIB_MONTH: Dollars = Dollars(100_000_000);
/// A GiB sent to the internet from Europe or the United States: $0.09.
const EGRESS_GIB: Dollars = Dollars(90_000_000);
const HOURS_PER_DAY: u64 = 24;
const HOURS_PER_MONTH: u64 = 30 * HOURS_PER_DAY;

/// A region's prices, and the disk sizes that its images impose.
#[derive(Debug, Default)]
pub(crate) struct Tariff {
    /// Zero for IPv6-only machines.
    ipv4_hour: Dollars,
    gp3_gib_month: Dollars,
    egress_gib: Dollars,
    /// The largest root disk among the images: a smaller lease gets that much too.
    root_gib: u64,
    /// The maximum that an image has in further disks.
    other_gib: u64,
}

/// One machine's costs besides its instance, in dollars an hour.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Surcharges {
    pub(crate) address: Dollars,
    pub(crate) disk: Dollars,
    /// The whole allowance; `None` if traffic is unlimited.
    pub(crate) egress: Option<Dollars>,
}

impl Surcharges {
    pub(crate) fn total(self) -> Dollars {
        self.address.saturating_add(self.disk).saturating_add(self.egress.unwrap_or_default())
    }
}

impl Tariff {
    pub(crate) fn surcharges(&self, disk_gib: u32, egress: Option<Allowance>) -> Surcharges {
        let hourly = |price: Dollars, gib, hours| Dollars(price.saturating_mul(gib).0.div_ceil(hours));
        let disk_gib = self.root_gib.max(disk_gib.into()).saturating_add(self.other_gib);
        Surcharges {
            address: self.ipv4_hour,
            disk: hourly(self.gp3_gib_month, disk_gib, HOURS_PER_MONTH),
            egress: egress.map(|allowance| hourly(self.egress_gib, allowance.gib(), HOURS_PER_DAY)),
        }
    }
}

impl Ec2 {
    /// `last` supplies the disk price while the Price List API fails.
    pub(super) async fn tariff(
        &self,
        selling: &Selling,
        last: Option<&Tariff>,
    ) -> Result<Tariff, AdapterError> {
        let file =
            selling.price_file.as_deref().map(|file| read_file(file, &self.config.region)).transpose()?;
        let filed = |key: &str| file.as_ref().and_then(|prices| prices.get(key).copied());
        let gp3_gib_month = match file {
            Some(_) => filed("gp3").unwrap_or(GP3_GIB_MONTH),
            None => {
                let listed =
                    self.list_price("gp3", &[("productFamily", "Storage"), ("volumeApiName", "gp3")]);
                listed.await.unwrap_or_else(|error| {
                    let assumed = last.map_or(GP3_GIB_MONTH, |last| last.gp3_gib_month);
                    tracing::warn!(%error, %assumed, "the price of a GiB of disk for a month is assumed");
                    assumed
                })
            }
        };
        let mut tariff =
            Tariff { gp3_gib_month, egress_gib: filed("egress").unwrap_or(EGRESS_GIB), ..Tariff::default() };
        if self.has_ipv4().await? {
            tariff.ipv4_hour = filed("ipv4").unwrap_or(IPV4_HOUR);
        }
        for image in self.config.images.values() {
            let image = self.image(&image.ami).await?;
            let gib = |root: bool| -> u64 {
                let disks = image.block_device_mappings().iter();
                let disks = disks.filter(|disk| (disk.device_name() == image.root_device_name()) == root);
                disks.filter_map(|disk| u64::try_from(disk.ebs()?.volume_size()?).ok()).sum()
            };
            tariff.root_gib = tariff.root_gib.max(gib(true));
            tariff.other_gib = tariff.other_gib.max(gib(false));
        }
        Ok(tariff)
    }
}
