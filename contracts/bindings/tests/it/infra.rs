//! The lot of the contract `Application` against that of the crate `sublet-infra`: two rules that have to be one.

use alloy::primitives::{Address, B256, U256, keccak256};
use alloy::sol_types::SolCall as _;
use sublet_contracts::{Infra, infra::factory::IApplication};
use sublet_infra::allot::{Groups, Member, Worker, allot};
use sublet_market::lease::Params;

use crate::evm::Chain;

/// Hosts with numbers for addresses, packed as the contract has them.
fn hosts(count: u64, seats: impl Fn(u64) -> u16) -> (Vec<Member>, Vec<U256>) {
    let member =
        |n: u64| Member { host: Address::left_padding_from(&(n << 7).to_be_bytes()), seats: seats(n) };
    let members: Vec<_> = (1..=count).map(member).collect();
    let pack = |one: &Member| {
        let host = U256::from_be_slice(one.host.as_slice()) << 96_usize;
        // What stands behind the seats is no part of the lot.
        host | (U256::from(one.seats) << 80_usize) | U256::from(0xffff_u64)
    };
    let packed = members.iter().map(pack).collect();
    (members, packed)
}

/// How many each host has staked for.
type Seats = fn(u64) -> u16;

#[test]
fn the_contract_and_every_node_deal_the_same_seats() {
    compare(&Infra::BYTECODE, allot);
}

#[test]
fn the_second_contract_and_every_node_deal_the_same_seats() {
    compare(&sublet_contracts::Infra2::BYTECODE, sublet_infra::allot::allot_seats);
}

fn compare(code: &alloy::primitives::Bytes, allot: fn(&[Member], B256, &[Groups]) -> Vec<Worker>) {
    let mut chain = Chain::new(&Params::default(), 1_800_000_000);
    let infra = chain.companion(code);
    let group = |count, workers| Groups { count, workers };
    let cases: [(u64, Seats, Vec<Groups>); 5] = [
        (1_000, |_| 5, vec![group(20, 250)]),
        (1_000, |n| (n % 9) as u16, vec![group(7, 90), group(1, 3), group(40, 31)]),
        (1, |_| 3, vec![group(1, 5)]),
        (2, |_| 1, vec![group(1, 1)]),
        (0, |_| 1, vec![group(1, 1)]),
    ];
    for (at, (count, seats, groups)) in (0_u32..).zip(cases) {
        let (members, packed) = hosts(count, seats);
        let seed = keccak256(at.to_be_bytes());
        let typed =
            |one: &Groups| IApplication::Group { name: B256::ZERO, count: one.count, workers: one.workers };
        let call = Infra::dealCall { members: packed, seed, groups: groups.iter().map(typed).collect() };
        let (answer, gas) = chain.ask(infra, call.abi_encode());
        let theirs = Infra::dealCall::abi_decode_returns(&answer).unwrap();
        let theirs: Vec<Worker> = theirs.into_iter().map(Worker::unpack).collect();
        assert_eq!(theirs, allot(&members, seed, &groups), "{count} hosts");
        // What endpoints let a question use.
        assert!(gas < 30_000_000, "{count} hosts take {gas} gas");
    }
}
