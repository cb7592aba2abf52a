//! Orders and the messages of a trade.

use alloy_primitives::{Address, B256, B512, keccak256};
use sublet_market::{
    Accept, Access, AccessState, Bid, Decline, DeclineCode, Domain, Form, Left, Manifest, MarketCall,
    Migration, MoveAnswer, MoveOrder, MoveRequest, Offer, Order, OrderKey, OrderMessage, Packed, Pass,
    PortAction, Power, PublishedPort, Release, Resources, Rule, Signed, SignedCall, SignedUsage, Snapshot,
    SnapshotAction, Spec, Ticket, TradeRequest, TradeResponse, Traits, Traveller, TunnelRequest,
    TunnelTarget, Usage, UsageEntry, UsageReceipt, UsageRecord,
    codec::{encode_manifest, encode_order, encode_trade_request, encode_trade_response},
    manifest::MachineFile,
    usage::{UsageChain, UsageProof, merkle},
};

/// The market that the seeds are signed for.
pub(crate) fn domain() -> Domain {
    Domain { chain_id: 31_337, market: Address::repeat_byte(1), salt: B256::repeat_byte(2) }
}

pub(crate) fn key() -> OrderKey {
    OrderKey::from_bytes(&[7; 32]).unwrap_or_else(|error| unreachable!("{error}"))
}

fn sign<T: Order>(order: T) -> Signed<T> {
    key().sign(order, &domain())
}

fn traits(count: usize) -> Traits {
    let long = (0..count).map(|n| format!("key-{n:02}={}", "v".repeat(if count > 4 { 57 } else { n + 1 })));
    Traits::new(long).unwrap_or_else(|error| unreachable!("{error}"))
}

fn unit(scale: u32) -> Resources {
    Resources {
        vcpus: scale,
        memory_mib: scale.saturating_mul(256),
        disk_gib: scale,
        gpus: scale / 2,
        disk_iops: scale / 3,
        net_mbps: scale / 4,
    }
}

fn offer(scale: u32, traits: Traits) -> Offer {
    Offer {
        provider: key().address(),
        node: B256::repeat_byte(3),
        unit: unit(scale),
        units: scale,
        price_per_second: u64::from(scale) * 1_000_000,
        bond_seconds: 600.min(scale),
        min_duration: 300,
        max_duration: 86_400,
        activate_within: 300,
        burn: scale.is_multiple_of(2),
        traits,
        series: u64::from(scale) << 20,
        seq: u64::from(scale),
        valid_until: 1_900_000_000,
    }
}

fn spec(scale: u32, traits: Traits, manifest: B256) -> Spec {
    Spec { unit: unit(scale), units: scale, traits, manifest }
}

fn bid(scale: u32, spec: &Spec) -> Bid {
    Bid {
        buyer: key().address(),
        settler: Address::repeat_byte(4),
        provider: Address::ZERO,
        arbiter: Address::ZERO,
        spec: spec.hash_struct(),
        node: B256::repeat_byte(5),
        max_rate: u64::from(scale) << 30,
        min_bond: u128::from(scale) << 36,
        min_points: u64::from(scale),
        duration: 3_600,
        max_activate_within: 1_800,
        valid_until: 1_900_000_000,
        epoch: scale,
        salt: u64::MAX - u64::from(scale),
    }
}

/// Sizes that integers are encoded in: 1, 3 and 5 bytes.
const SCALES: [(u32, usize); 4] = [(1, 0), (7, 1), (300, 3), (70_000, 32)];

pub(crate) fn orders() -> Vec<Vec<u8>> {
    let mut messages = Vec::new();
    for (scale, count) in SCALES {
        messages.push(OrderMessage::from(sign(offer(scale, traits(count)))));
        let spec = spec(scale, traits(count), B256::repeat_byte(6));
        messages.push(OrderMessage::Bid { bid: sign(bid(scale, &spec)), spec });
    }
    // Signed by an operator, for a maker of another key.
    let (operated, spec) =
        (Offer { provider: Address::repeat_byte(17), ..offer(7, traits(1)) }, spec(7, traits(1), B256::ZERO));
    messages.push(sign(operated).into());
    let bid = sign(Bid { buyer: Address::repeat_byte(18), ..bid(7, &spec) });
    messages.push(OrderMessage::Bid { bid, spec });
    // A cancel.
    messages.push(sign(Offer { units: 0, ..offer(7, traits(1)) }).into());
    messages.iter().map(encode_order).collect()
}

fn file(bytes: usize) -> MachineFile {
    MachineFile { content: vec![0; bytes].into(), mode: 0o644 }
}

fn manifest(keys: usize, key_bytes: usize) -> Manifest {
    let line = |n: usize| format!("ssh-ed25519 {}{n:02}", "A".repeat(key_bytes.saturating_sub(14)));
    Manifest {
        salt: B256::repeat_byte(8),
        image: match keys {
            1 => "debian-12".into(),
            3 => format!("https://example.org/a.qcow2@sha256:{}", "0f".repeat(32)),
            _ => "debian-12".repeat(7),
        },
        ssh_authorized_keys: (0..keys).map(line).collect(),
        disk_of: (keys > 1).then_some(B256::repeat_byte(9)),
        hostname: (keys > 1).then(|| "web1".into()),
        user_data: (keys > 1).then(|| "#!/bin/sh\n".into()),
        ports: (80..).take(keys - 1).collect(),
        env: (1..keys).map(|n| (format!("A{n:02}"), "#'\"".repeat(n))).collect(),
        files: (1..keys).map(|n| (format!("/etc/{n:02}"), file(n))).collect(),
        udp_ports: (53..).take(keys / 2).collect(),
        ..Manifest::default()
    }
}

pub(crate) fn manifests() -> Vec<Vec<u8>> {
    [(1, 80), (3, 200), (16, 1_024)]
        .iter()
        .filter_map(|(keys, bytes)| encode_manifest(&manifest(*keys, *bytes)).ok())
        .collect()
}

pub(crate) fn requests() -> Vec<Vec<u8>> {
    let mut requests = vec![TradeRequest::Access { lease: B256::repeat_byte(9) }];
    for ((scale, count), manifest) in SCALES.into_iter().zip(manifests()) {
        let spec = spec(scale, traits(count), keccak256(&manifest));
        let bid = sign(bid(scale, &spec));
        let mandate = Box::new(sign(accept()));
        requests.push(TradeRequest::Buy {
            bid: bid.clone(),
            spec: spec.clone(),
            manifest: manifest.clone(),
            mandate,
        });
        requests.push(TradeRequest::Ask { bid, spec, offer: B256::repeat_byte(10), manifest });
    }
    requests.push(TradeRequest::Console { lease: B256::repeat_byte(9) });
    let call = MarketCall { from: key().address(), data: vec![1; 36], valid_until: 1_900_000_000, salt: 0 };
    let signature = sign(accept()).signature;
    requests.push(TradeRequest::Send { lease: B256::repeat_byte(9), call: SignedCall { call, signature } });
    requests.extend(
        [Power::Start, Power::Stop, Power::Reboot]
            .map(|power| TradeRequest::Power { lease: B256::repeat_byte(9), power }),
    );
    let name = || "before-upgrade".to_owned();
    let actions = [
        SnapshotAction::List,
        SnapshotAction::Take(name()),
        SnapshotAction::Restore(name()),
        SnapshotAction::Delete("a".repeat(32)),
    ];
    requests.extend(actions.map(|action| TradeRequest::Snapshots { lease: B256::repeat_byte(9), action }));
    let actions = [
        PortAction::List,
        PortAction::Publish { port: 80, by_name: false },
        PortAction::Publish { port: 80, by_name: true },
        PortAction::Unpublish(80),
        PortAction::Withdraw(7),
    ];
    requests.extend(actions.map(|action| TradeRequest::Ports { lease: B256::repeat_byte(9), action }));
    requests.extend([0, 300, u64::MAX].map(|n| TradeRequest::Usage(usage_record(n))));
    requests.push(TradeRequest::Quote {
        bid: B256::repeat_byte(11),
        offer: sign(offer(7, traits(1))),
        rate: 7_000_000,
    });
    requests.iter().filter_map(|request| encode_trade_request(request).ok()).collect()
}

pub(super) fn usage_record(n: u64) -> SignedUsage {
    let usage =
        Usage { cpu_ms: n, memory_bytes: n / 2, disk_reads: n / 3, net_sent_bytes: n, ..Usage::default() };
    let (lease, previous) = (B256::repeat_byte(9), B256::repeat_byte(10));
    let record =
        UsageRecord { lease, number: n, from: n, until: n, last: n > 300, usage, tunnel_bytes: n, previous };
    SignedUsage { record, signature: key().sign_digest(record.digest(&domain())) }
}

pub(super) fn receipt(record: &UsageRecord, dispute: &str) -> UsageReceipt {
    let signed = UsageReceipt::digest(record.digest(&domain()), dispute, &domain());
    UsageReceipt { dispute: dispute.into(), signature: key().sign_digest(signed) }
}

/// All that is said of a machine that moves.
pub(crate) fn move_messages() -> Vec<Vec<u8>> {
    let word = B256::repeat_byte;
    let order = MoveOrder {
        from: word(1),
        to: word(2),
        giver: word(3),
        taker: word(4),
        signature: B512::repeat_byte(5),
    };
    let form = Form {
        engine: "QEMU 7.2".into(),
        processor: "an emulated qemu64".into(),
        image: "sha256:00".into(),
        vcpus: 1,
        memory_mib: 256,
        disk_gib: 1,
    };
    let left = Left { machine: word(1), stopped_at: 7, performance: word(2), charge: word(3) };
    let signature = key().sign_digest(word(6));
    let migration = Migration {
        machine: word(1),
        from_lease: word(1),
        to_lease: word(2),
        constraints: word(3),
        stopped_at: 7,
        started_at: 8,
        performance: word(2),
        charge: word(3),
    };
    let requests = [
        MoveRequest::Order(order),
        MoveRequest::OrderLive { order, or_cold: true },
        MoveRequest::Live { order, form },
        MoveRequest::Disk { order },
        MoveRequest::Memory { order },
        MoveRequest::Pack { order, image: "sha256:00".into(), disk_gib: 1 },
        MoveRequest::Fetch { order, have: 9 },
        MoveRequest::Release { order, sha256: word(7) },
        MoveRequest::Sign { order, migration },
        MoveRequest::Evacuate { lease: word(1) },
    ];
    let answers = [
        MoveAnswer::Noted,
        MoveAnswer::Packing,
        MoveAnswer::Packed(Packed { bytes: 9, sha256: word(7) }),
        MoveAnswer::Travels(Traveller { machine: word(1), host_key: word(8), bytes: 1 << 30 }),
        MoveAnswer::Released(Release { left, signature, still_ms: 60 }),
        MoveAnswer::Signed(signature),
        MoveAnswer::NotNow("try again".into()),
        MoveAnswer::Refused("no".into()),
    ];
    let requests = requests.iter().filter_map(|request| serde_json::to_vec(request).ok());
    requests.chain(answers.iter().filter_map(|answer| serde_json::to_vec(answer).ok())).collect()
}

/// The records of a lease, and a proof of one of them.
pub(crate) fn usage_files() -> Vec<Vec<u8>> {
    let (domain, account) = (domain(), key().address());
    let mut previous = B256::ZERO;
    let entry = |number: u64| {
        let base = usage_record(number).record;
        let record = UsageRecord { from: number, until: number + 1, previous, ..base };
        previous = record.digest(&domain);
        let signed = SignedUsage { record, signature: key().sign_digest(previous) };
        UsageEntry { signed, receipt: (number < 2).then(|| receipt(&record, "")) }
    };
    let records: Vec<UsageEntry> = (0..3).map(entry).collect();
    let digests: Vec<B256> = records.iter().map(|entry| entry.signed.record.digest(&domain)).collect();
    let proof = UsageProof {
        domain,
        buyer: account,
        provider: account,
        entry: records[1].clone(),
        path: merkle::proof(&digests, digests[1]).unwrap_or_default(),
        root: merkle::root(&digests).unwrap_or_default(),
        ledger: account,
        account,
        tx: B256::ZERO,
    };
    let chain = UsageChain {
        domain,
        lease: records[0].signed.record.lease,
        buyer: account,
        provider: account,
        records,
    };
    [serde_json::to_vec(&chain), serde_json::to_vec(&proof)].into_iter().flatten().collect()
}

fn accept() -> Accept {
    Accept {
        bid: B256::repeat_byte(11),
        offer: B256::repeat_byte(12),
        provider: key().address(),
        arbiter: Address::ZERO,
        node: B256::repeat_byte(13),
        rate: 1_000_000,
        bond_seconds: 600,
        activate_within: 300,
        max_duration: 86_400,
        burn: true,
        settle_by: 1_900_000_000,
    }
}

pub(crate) fn responses() -> Vec<Vec<u8>> {
    let access = Access {
        user: "root".into(),
        host: "2001:db8::1".into(),
        port: 2_222,
        host_key: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIA+/=".into(),
    };
    let responses = [
        TradeResponse::Accept(sign(accept())),
        TradeResponse::Declined(Decline::new(
            DeclineCode::Rule(Rule::Price),
            "the top rate is below the price",
        )),
        TradeResponse::Declined(Decline::new(DeclineCode::Busy, "\u{e9}".repeat(256))),
        TradeResponse::Declined(Decline::new(DeclineCode::ShuttingDown, "")),
        TradeResponse::Access(AccessState::Pending { state: "boots".into() }),
        TradeResponse::Access(AccessState::Ready(access)),
        TradeResponse::Noted,
        TradeResponse::Receipt(receipt(&usage_record(1).record, "")),
        TradeResponse::Receipt(receipt(&usage_record(300).record, "billing started at 1900000000")),
        TradeResponse::Sent(B256::repeat_byte(14)),
        TradeResponse::Console(vec!["login:".into(), "x".repeat(512), String::new()]),
        TradeResponse::Access(AccessState::Gone { reason: "the lease is over".into() }),
        TradeResponse::Snapshots(vec![Snapshot { name: "a".into(), taken_at: 1_795_220_214 }]),
        TradeResponse::Ports(vec![PublishedPort { port: 80, at: "203.0.113.7:30001".into() }]),
    ];
    responses.iter().filter_map(|response| encode_trade_response(response).ok()).collect()
}

pub(crate) fn tickets() -> Vec<Vec<u8>> {
    let ticket = |until| Ticket {
        lease: B256::repeat_byte(7),
        provider: B256::repeat_byte(8),
        port: 80,
        pass: Pass { number: 9, until, signature: [10; 64] },
    };
    [0, 1_900_000_000].map(|until| ticket(until).to_string().into_bytes()).to_vec()
}

/// An answer, and a request for a port.
pub(crate) fn tunnel_requests() -> Vec<Vec<u8>> {
    let request = |target| TunnelRequest { lease: B256::repeat_byte(7), target };
    let targets = [22, 80, 8_080].map(TunnelTarget::Port).into_iter().chain([TunnelTarget::UdpPort(53)]);
    let as_guest = request(TunnelTarget::Port(80)).to_guest_bytes();
    (0..)
        .zip(targets)
        .map(|(answer, target)| [&[answer][..], &request(target).to_bytes()].concat())
        .chain([[&[8][..], &as_guest].concat()])
        .collect()
}

/// Datagrams, each behind its length.
pub(crate) fn datagrams() -> Vec<Vec<u8>> {
    let stream = |lengths: &[u16]| {
        let frame = |length: &u16| [&length.to_be_bytes()[..], &vec![7; usize::from(*length)]].concat();
        lengths.iter().flat_map(frame).collect()
    };
    vec![stream(&[5]), stream(&[0, 1_400, 0]), stream(&[48, 12, 512])]
}
