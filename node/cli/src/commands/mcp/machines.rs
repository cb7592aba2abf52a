//! What the tools do through the node.

use std::time::Duration;

use alloy_primitives::B256;
use anyhow::{Context as _, bail, ensure};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use rmcp::schemars::{self, JsonSchema};
use serde::Deserialize;
use serde_json::{Value, json};
use sublet_api::{
    client::ApiClient,
    programs::{ExecRequest, FileWanted},
    types::{BidInfo, BidRequest, BidsWanted, OffersWanted},
};
use sublet_base::phase::BuyerPhase;
use sublet_infra::BidPolicy;
use sublet_market::{
    MachineSpec, Resources, Traits,
    amount::{format_about, format_hourly},
};

use crate::{
    commands::{fitting::Wish, follow, quote},
    values,
};

/// Of a file, and of each output of a command: it goes into a model's context.
const MAX_TEXT_BYTES: usize = 64 << 10;
const POLL: Duration = Duration::from_millis(250);
const SHOWN_OFFERS: usize = 10;

#[derive(Deserialize, JsonSchema)]
#[serde(default)]
pub(super) struct Size {
    /// The machine's image, such as debian-12, docker (Debian with Docker) or tiny (BusyBox).
    pub(super) image: String,
    /// Minimum CPUs.
    cpus: u32,
    /// Minimum memory.
    memory_mib: u32,
    /// Minimum disk.
    disk_gib: u32,
    /// Minimum GPUs.
    gpus: u32,
    /// Whether it must reach the internet.
    pub(super) internet: bool,
    /// It ends with its data after this time, at least 5. That is paid in advance, and a close refunds the rest.
    minutes: u32,
}

impl Default for Size {
    fn default() -> Self {
        Self {
            image: "debian-12".into(),
            cpus: 1,
            memory_mib: 512,
            disk_gib: 2,
            gpus: 0,
            internet: false,
            minutes: 15,
        }
    }
}

pub(super) struct Machines(pub(super) ApiClient);

pub(super) fn describe(bid: &BidInfo) -> Value {
    let price = if bid.rate.is_some() { "price" } else { "highest_price" };
    json!({ "machine": bid.id, "ready": bid.access.is_some(), price: format_hourly(bid.rate.unwrap_or(bid.max_rate)) })
}

fn file(path: String) -> FileWanted {
    let mut file = FileWanted::default();
    file.path = path;
    file
}

impl Machines {
    pub(super) async fn overview(&self) -> anyhow::Result<Value> {
        let (left, mut bids) = (self.0.allowance().await?.left, self.0.bids(&BidsWanted::default()).await?);
        bids.retain(|bid| bid.phase.is_open());
        let mut machines = Vec::new();
        for bid in &bids {
            let mut machine = describe(bid);
            if let Some(lease) = self.0.lease(bid.id).await.ok().filter(|lease| lease.funded_until > 0) {
                (machine["ends"], machine["stopped"]) =
                    (values::time(lease.funded_until).into(), lease.stopped.into());
            }
            machines.push(machine);
        }
        let offers = self.0.offers(&OffersWanted::default()).await?.into_iter().filter(|it| !it.mine).take(SHOWN_OFFERS).map(|it| {
            let images: Vec<_> = it.terms.traits.iter().filter_map(|it| it.strip_prefix("image=")).collect();
            let (size, price) = (values::describe(&it.terms.unit), format_hourly(it.terms.price_per_second));
            json!({ "size": size, "price": price, "images": images, "internet": it.terms.traits.contains("net=internet") })
        });
        Ok(
            json!({ "budget_left": format_about(left.0), "machines": machines, "cheapest_offers": offers.collect::<Value>() }),
        )
    }

    pub(super) async fn rent(&self, size: &Size) -> anyhow::Result<BidInfo> {
        let Size { cpus: vcpus, memory_mib, disk_gib, gpus, .. } = *size;
        ensure!(size.minutes >= 5, "a machine is rented for at least 5 minutes");
        let wish = Wish {
            unit: Resources { vcpus, memory_mib, disk_gib, gpus, ..Resources::default() },
            traits: Traits::new(size.internet.then_some("net=internet"))?,
            image: size.image.clone(),
            image_hint: "",
            duration: size.minutes.saturating_mul(60),
        };
        let (offers, peers) = quote::heard(&self.0).await?;
        let terms = quote::terms(&wish, &quote::estimate(&wish, &offers, peers, None)?)?;
        let machine =
            MachineSpec::new(wish.image, self.0.status().await?.ssh_public_key.into_iter().collect());
        Ok(self.0.post_bid(&BidRequest::new(terms, machine, BidPolicy::default())).await?)
    }

    /// The bid expires, or the node gives the lease up, if no machine comes.
    async fn when_ready(&self, machine: &str) -> anyhow::Result<B256> {
        let id = id_of(machine)?;
        loop {
            let bid = self.0.bid(id).await?;
            ensure!(bid.phase != BuyerPhase::Done, "this machine has ended: rent another");
            ensure!(
                !self.0.lease(id).await.is_ok_and(|lease| lease.stopped),
                "its owner has stopped this machine: close it, and rent another"
            );
            match follow::end(&bid) {
                Some(end) => return end.map(|()| id),
                None => tokio::time::sleep(POLL).await,
            }
        }
    }

    pub(super) async fn exec(
        &self,
        machine: &str,
        command: Vec<String>,
        timeout: Option<u32>,
    ) -> anyhow::Result<Value> {
        let mut request = ExecRequest::default();
        (request.command, request.timeout) = (command, timeout);
        let mut events = self.0.exec(self.when_ready(machine).await?, &request).await?;
        let (mut outputs, mut truncated) = ([Vec::new(), Vec::new()], false);
        while let Some(event) = events.next().await {
            for (output, piece) in outputs.iter_mut().zip([event.stdout, event.stderr]) {
                STANDARD.decode_vec(piece.unwrap_or_default(), output)?;
                truncated |= output.drain(..output.len().saturating_sub(MAX_TEXT_BYTES)).len() > 0;
            }
            if let Some(code) = event.exit_code {
                let [stdout, stderr] = outputs.each_ref().map(|bytes| String::from_utf8_lossy(bytes));
                return Ok(
                    json!({ "exit_code": code, "stdout": stdout, "stderr": stderr, "truncated": truncated }),
                );
            }
        }
        bail!("the connection has ended before the command, which may still run")
    }

    pub(super) async fn read(&self, machine: &str, path: String) -> anyhow::Result<Value> {
        let (mut response, mut content) =
            (self.0.read_file(self.when_ready(machine).await?, &file(path)).await?, Vec::new());
        while let Some(piece) = response.chunk().await? {
            content.extend(piece);
            ensure!(
                content.len() <= MAX_TEXT_BYTES,
                "the file has more than 64 KiB: read a part of it with exec"
            );
        }
        Ok(str::from_utf8(&content)
            .map_or_else(|_| json!({ "base64": STANDARD.encode(&content) }), |text| json!({ "text": text })))
    }

    pub(super) async fn write(&self, machine: &str, path: String, text: String) -> anyhow::Result<Value> {
        Ok(json!(self.0.write_file(self.when_ready(machine).await?, &file(path), text.into()).await?))
    }

    pub(super) async fn close(&self, machine: &str) -> anyhow::Result<Value> {
        let id = id_of(machine)?;
        // Only a bid that nobody has accepted can be cancelled.
        if self.0.bid(id).await?.phase.is_open() && self.0.cancel_bid(id).await.is_err() {
            self.0.close(id).await?;
        }
        Ok(json!({ "closed": id }))
    }
}

fn id_of(machine: &str) -> anyhow::Result<B256> {
    machine.parse().ok().context("name the machine by the whole id that rent or status has returned")
}
