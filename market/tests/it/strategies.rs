//! Generators of orders that pass their own checks.

use std::net::{Ipv4Addr, Ipv6Addr};

use alloy_primitives::{Address, B256};
use proptest::collection::{btree_map, btree_set, vec};
use proptest::prelude::*;
use sublet_market::{
    Accept, Access, AccessState, Bid, Decline, DeclineCode, Domain, GrantedAction, Login, Manifest,
    MarketCall, Offer, Order, OrderKey, OrderMessage, PortAction, Power, PublishedPort, Resources, Signed,
    SignedCall, Snapshot, SnapshotAction, Spec, TradeRequest, TradeResponse, Traits, Voucher,
    manifest::MachineFile,
};

pub(crate) fn domain() -> Domain {
    Domain { chain_id: 1, market: Address::repeat_byte(1), salt: B256::repeat_byte(2) }
}

pub(crate) fn key() -> OrderKey {
    OrderKey::from_bytes(&[7; 32]).unwrap()
}

pub(crate) fn signed<T: Order>(order: T) -> Signed<T> {
    key().sign(order, &domain())
}

/// Signed by an operator, or as if the maker had signed.
fn sent<T: Order>(order: T) -> Signed<T> {
    let operated = order.digest(&domain())[0] & 1 == 1;
    let signed = signed(order);
    Signed { operator: signed.operator.filter(|_| operated), ..signed }
}

pub(crate) fn word() -> impl Strategy<Value = B256> {
    any::<[u8; 32]>().prop_filter("not zero", |bytes| *bytes != [0; 32]).prop_map(B256::from)
}

fn address() -> impl Strategy<Value = Address> {
    any::<[u8; 20]>().prop_filter("not zero", |bytes| *bytes != [0; 20]).prop_map(Address::from)
}

fn resources() -> impl Strategy<Value = Resources> {
    (1..100_u32, any::<[u16; 5]>()).prop_map(|(vcpus, rest)| {
        let [memory_mib, disk_gib, gpus, disk_iops, net_mbps] = rest.map(u32::from);
        Resources { vcpus, memory_mib, disk_gib, gpus, disk_iops, net_mbps }
    })
}

fn traits() -> impl Strategy<Value = Traits> {
    btree_set("[a-z][a-z0-9._-]{0,20}=[!-~]{1,40}", 0..=32).prop_map(|texts| Traits::new(texts).unwrap())
}

pub(crate) fn offer() -> impl Strategy<Value = Offer> {
    let terms = (1..=u64::MAX, 0..=86_400_u32, 300..=31_622_400_u32, 300..=31_622_400_u32, 1..=1_800_u32);
    let rest = (any::<bool>(), traits(), any::<u64>(), any::<u64>(), any::<u64>());
    (address(), word(), resources(), any::<u32>(), terms, rest).prop_map(
        |(provider, node, unit, units, terms, rest)| {
            let (price_per_second, bond_seconds, one, other, activate_within) = terms;
            let (burn, traits, series, seq, valid_until) = rest;
            Offer {
                provider,
                node,
                unit,
                units,
                price_per_second,
                bond_seconds,
                min_duration: one.min(other),
                max_duration: one.max(other),
                activate_within,
                burn,
                traits,
                series,
                seq,
                valid_until,
            }
        },
    )
}

fn spec() -> impl Strategy<Value = Spec> {
    (resources(), 1..1_000_u32, traits(), word()).prop_map(|(unit, units, traits, manifest)| Spec {
        unit,
        units,
        traits,
        manifest,
    })
}

pub(crate) fn bid() -> impl Strategy<Value = (Bid, Spec)> {
    let terms =
        (1..=u64::MAX, 0..=86_400_u128, any::<u64>(), 300..=31_622_400_u32, any::<u64>(), any::<u32>());
    let parties = (address(), address(), address(), address(), 1..=1_800_u32);
    (parties, word(), spec(), terms, any::<u64>()).prop_map(|(parties, node, spec, terms, salt)| {
        let (buyer, settler, provider, arbiter, max_activate_within) = parties;
        let (max_rate, min_bond, min_points, duration, valid_until, epoch) = terms;
        let bid = Bid {
            buyer,
            settler,
            provider,
            arbiter,
            spec: spec.hash_struct(),
            node,
            max_rate,
            min_bond: min_bond * u128::from(max_rate),
            min_points,
            duration,
            max_activate_within,
            valid_until,
            epoch,
            salt,
        };
        (bid, spec)
    })
}

pub(crate) fn accept() -> impl Strategy<Value = Accept> {
    let terms =
        (1..=u64::MAX, 0..=86_400_u32, 1..=1_800_u32, 300..=31_622_400_u32, any::<bool>(), any::<u64>());
    (word(), word(), address(), address(), word(), terms).prop_map(
        |(bid, offer, provider, arbiter, node, terms)| {
            let (rate, bond_seconds, activate_within, max_duration, burn, settle_by) = terms;
            Accept {
                bid,
                offer,
                provider,
                arbiter,
                node,
                rate,
                bond_seconds,
                activate_within,
                max_duration,
                burn,
                settle_by,
            }
        },
    )
}

pub(crate) fn message() -> impl Strategy<Value = OrderMessage> {
    prop_oneof![
        offer().prop_map(|offer| OrderMessage::Offer(sent(offer))),
        bid().prop_map(|(bid, spec)| OrderMessage::Bid { bid: sent(bid), spec }),
    ]
}

pub(crate) fn ask() -> impl Strategy<Value = TradeRequest> {
    (bid(), word(), vec(any::<u8>(), 0..20_000)).prop_map(|((bid, spec), offer, manifest)| {
        TradeRequest::Ask { bid: sent(bid), spec, offer, manifest }
    })
}

pub(crate) fn request() -> impl Strategy<Value = TradeRequest> {
    prop_oneof![
        ask(),
        (bid(), accept(), vec(any::<u8>(), 0..200)).prop_map(|((bid, spec), mandate, manifest)| {
            TradeRequest::Buy { bid: sent(bid), spec, manifest, mandate: Box::new(sent(mandate)) }
        }),
        (word(), address(), vec(any::<u8>(), 0..200), any::<(u64, u64)>()).prop_map(
            |(lease, from, data, (valid_until, salt))| {
                let call = MarketCall { from, data, valid_until, salt };
                let signature = key().sign_digest(call.digest(&domain()));
                TradeRequest::Send { lease, call: SignedCall { call, signature } }
            }
        ),
        word().prop_map(|lease| TradeRequest::Access { lease }),
        word().prop_map(|lease| TradeRequest::Console { lease }),
        (word(), offer(), any::<u64>()).prop_map(|(bid, offer, rate)| TradeRequest::Quote {
            bid,
            offer: signed(offer),
            rate
        }),
        ".{0,200}".prop_map(TradeRequest::Present),
        (word(), power()).prop_map(|(lease, power)| TradeRequest::Power { lease, power }),
        (word(), snapshot_action()).prop_map(|(lease, action)| TradeRequest::Snapshots { lease, action }),
        (word(), port_action()).prop_map(|(lease, action)| TradeRequest::Ports { lease, action }),
        (word(), address(), any::<u64>(), granted_action()).prop_map(|(lease, account, until, action)| {
            let signature = key().sign_digest(Voucher::digest(account, lease, until, &domain()));
            TradeRequest::Granted { lease, voucher: Voucher { account, until, signature }, action }
        }),
    ]
}

fn granted_action() -> impl Strategy<Value = GrantedAction> {
    prop_oneof![
        "[ -~]{0,200}".prop_map(GrantedAction::LogIn),
        Just(GrantedAction::Console),
        power().prop_map(GrantedAction::Power),
        any::<u32>().prop_map(GrantedAction::TopUp),
    ]
}

fn port_action() -> impl Strategy<Value = PortAction> {
    prop_oneof![
        Just(PortAction::List),
        (any::<u16>(), any::<bool>()).prop_map(|(port, by_name)| PortAction::Publish { port, by_name }),
        any::<u16>().prop_map(PortAction::Unpublish),
        any::<u64>().prop_map(PortAction::Withdraw),
    ]
}

fn power() -> impl Strategy<Value = Power> {
    proptest::sample::select(vec![Power::Start, Power::Stop, Power::Reboot])
}

fn snapshot_action() -> impl Strategy<Value = SnapshotAction> {
    const NAME: &str = "[a-z][a-z0-9._-]{0,31}";
    prop_oneof![
        Just(SnapshotAction::List),
        NAME.prop_map(SnapshotAction::Take),
        NAME.prop_map(SnapshotAction::Restore),
        NAME.prop_map(SnapshotAction::Delete),
    ]
}

pub(crate) fn response() -> impl Strategy<Value = TradeResponse> {
    let codes: Vec<DeclineCode> = DeclineCode::all().collect();
    let host = prop_oneof![
        "[a-z][a-z0-9-]{0,20}(\\.[a-z][a-z0-9-]{0,20}){0,3}",
        (1..=u32::MAX).prop_map(|ip| Ipv4Addr::from(ip).to_string()),
        (1..=u128::MAX).prop_map(|ip| Ipv6Addr::from(ip).to_string()),
    ];
    let access = ("[a-z_][a-z0-9_-]{0,31}", host, 1..=u16::MAX, "[A-Za-z0-9+/]{20,90}={0,2}");
    prop_oneof![
        accept().prop_map(|accept| TradeResponse::Accept(sent(accept))),
        (proptest::sample::select(codes), any::<String>())
            .prop_map(|(code, detail)| TradeResponse::Declined(Decline::new(code, detail))),
        access.prop_map(|(user, host, port, key)| {
            let host_key = format!("ssh-ed25519 {key}");
            TradeResponse::Access(AccessState::Ready(Access { user, host, port, host_key }))
        }),
        "[A-Za-z0-9+/]{20,90}={0,2}".prop_map(|key| {
            let (user, host, host_key) = ("root".into(), "a.sublet".into(), "ssh-ed25519 AAAA".into());
            let certificate = format!("ssh-ed25519-cert-v01@openssh.com {key}");
            let access = Access { user, host, port: 22, host_key };
            TradeResponse::Login(Box::new(Login { access, certificate }))
        }),
        Just(TradeResponse::Noted),
        word().prop_map(TradeResponse::Sent),
        vec("[ -~]{0,80}", 0..=64).prop_map(TradeResponse::Console),
        vec(("[a-z][a-z0-9._-]{0,31}", any::<u64>()), 0..=64).prop_map(|all| {
            let one = |(name, taken_at)| Snapshot { name, taken_at };
            TradeResponse::Snapshots(all.into_iter().map(one).collect())
        }),
        vec((any::<u16>(), "[ -~]{0,80}"), 0..=16).prop_map(|all| {
            let one = |(port, at)| PublishedPort { port, at };
            TradeResponse::Ports(all.into_iter().map(one).collect())
        }),
        "[ -~]{0,512}".prop_map(|state| TradeResponse::Access(AccessState::Pending { state })),
        "[ -~]{0,512}".prop_map(|reason| TradeResponse::Access(AccessState::Gone { reason })),
    ]
}

pub(crate) fn manifest() -> impl Strategy<Value = Manifest> {
    let keys = vec("ssh-ed25519 [A-Za-z0-9+/]{10,200}", 1..=16);
    let what = (word(), "[a-z0-9][a-z0-9.-]{0,63}", keys, proptest::option::of((word(), any::<bool>())));
    let more = (
        proptest::option::of("[a-z0-9]{1,63}"),
        proptest::option::of(".{0,200}"),
        (btree_set(23..=u16::MAX, 0..=16), btree_set(1..=u16::MAX, 0..=16)),
    );
    let file = (vec(any::<u8>(), 0..100), 0..=0o7777_u16)
        .prop_map(|(content, mode)| MachineFile { content: content.into(), mode });
    let given =
        (btree_map("[A-Z_][A-Z0-9_]{0,9}", "[ -~]{0,40}", 0..9), btree_map("/[a-z]{1,9}", file, 0..9));
    (what, more, given).prop_map(|(what, (hostname, user_data, (ports, udp_ports)), (env, files))| {
        let (salt, image, ssh_authorized_keys, disk) = what;
        let disk_of = disk.filter(|(_, moves)| !moves).map(|(lease, _)| lease);
        let migrate_from = disk.filter(|(_, moves)| *moves).map(|(lease, _)| lease);
        let (ports, udp_ports) = (ports.into_iter().collect(), udp_ports.into_iter().collect());
        Manifest {
            salt,
            image,
            ssh_authorized_keys,
            disk_of,
            migrate_from,
            hostname,
            user_data,
            ports,
            udp_ports,
            env,
            files,
        }
    })
}
