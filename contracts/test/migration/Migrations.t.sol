// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { Migrations } from "../../src/migration/Migrations.sol";
import { IMigrations } from "../../src/migration/interfaces/IMigrations.sol";
import { MarketFixture } from "../market/MarketFixture.sol";

/// @dev A machine of `buyer` that begins with `provider` and moves among three.
abstract contract MigrationsFixture is MarketFixture {
    uint256 internal constant OTHER_KEY = 0x07e4;
    uint256 internal constant THIRD_KEY = 0x7814d;

    IMigrations internal migrations;
    bytes32 internal first;
    bytes32 internal second;
    bytes32 internal third;
    /// @dev Of the same provider as `second`, and not activated.
    bytes32 internal waiting;

    function setUp() public virtual override {
        super.setUp();
        migrations = IMigrations(deployCompanion("Migrations", address(market)));
        (first, second, third) = (leaseOf(PROVIDER_KEY, 1), leaseOf(OTHER_KEY, 2), leaseOf(THIRD_KEY, 3));
        waiting = openedLeaseOf(OTHER_KEY, 9, BUYER_KEY);
        VM.warp(START + 200);
    }

    function leaseOf(uint256 key, uint64 salt) internal returns (bytes32 id) {
        return leaseOf(key, salt, BUYER_KEY);
    }

    /// @dev An active lease of whoever has `buyerKey` with whoever has `key`.
    function leaseOf(uint256 key, uint64 salt, uint256 buyerKey) internal returns (bytes32 id) {
        id = openedLeaseOf(key, salt, buyerKey);
        VM.prank(VM.addr(key));
        market.activate(id);
    }

    /// @dev The same, waiting for its machine.
    function openedLeaseOf(uint256 key, uint64 salt, uint256 buyerKey) internal returns (bytes32 id) {
        Trade memory t = goodTrade();
        (t.bid.salt, t.bid.buyer, t.bid.settler) = (salt, VM.addr(buyerKey), VM.addr(buyerKey));
        t.accept.provider = VM.addr(key);
        fund(t.accept.provider, 10 ether);
        fund(t.bid.buyer, 10 ether);
        t.accept.bid = market.bidDigest(t.bid);
        t.bidSignature = sign(buyerKey, t.accept.bid);
        t.acceptSignature = sign(key, market.acceptDigest(t.accept));
        id = settle(t);
    }

    /// @dev From one lease to another, within a second.
    function move(bytes32 from, bytes32 to, uint64 moment) internal view returns (IMigrations.Migration memory) {
        return IMigrations.Migration({
            machine: first,
            fromLease: from,
            toLease: to,
            constraints: keccak256("spec"),
            stoppedAt: moment,
            startedAt: moment + 1,
            performance: keccak256("counters"),
            charge: keccak256("cost")
        });
    }

    function record(IMigrations.Migration memory m, uint256 giver, uint256 taker) internal {
        bytes32 id = migrations.digest(m);
        migrations.record(m, sign(giver, id), sign(taker, id));
    }

    /// @dev From the first lease to the one that waits, as it is signed before the activation.
    function arrival() internal view returns (IMigrations.Migration memory m) {
        m = move(first, waiting, START + 10);
        m.startedAt = 0;
    }

    /// @dev The call of activateAndRecord, for which `taker` signs the record and the activation of `lease`.
    function arriving(IMigrations.Migration memory m, uint256 taker, bytes32 lease)
        internal
        view
        returns (bytes memory)
    {
        bytes32 id = migrations.digest(m);
        bytes32 activation =
            callDigest(IMarket.Call(VM.addr(taker), abi.encodeCall(IMarket.activate, (lease)), type(uint64).max, 0));
        return abi.encodeCall(
            IMigrations.activateAndRecord, (m, sign(PROVIDER_KEY, id), sign(taker, id), sign(taker, activation))
        );
    }

    /// @return why the selector of the error with which a call is refused; zero if it is not
    function send(bytes memory data) internal returns (bytes32 why) {
        (bool done, bytes memory said) = address(migrations).call(data);
        return done ? bytes32(0) : bytes32(bytes4(said));
    }

    /// @dev Recording `m` must fail with `data`, whoever sends it.
    function refuse(IMigrations.Migration memory m, uint256 giver, uint256 taker, bytes memory data) internal {
        bytes32 id = migrations.digest(m);
        (bytes memory gave, bytes memory took) = (sign(giver, id), sign(taker, id));
        VM.expectRevert(data);
        migrations.record(m, gave, took);
    }
}

contract MigrationsTest is MigrationsFixture {
    function test_the_records_of_a_machine_are_one_line() public {
        record(move(first, second, START + 10), PROVIDER_KEY, OTHER_KEY);
        refuse(
            move(first, third, START + 20),
            PROVIDER_KEY,
            THIRD_KEY,
            abi.encodeWithSelector(IMigrations.NotThere.selector, bytes27(first), bytes27(second))
        );
        refuse(
            move(first, second, START + 10),
            PROVIDER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.NotThere.selector, bytes27(first), bytes27(second))
        );
        refuse(
            move(second, third, START + 10),
            OTHER_KEY,
            THIRD_KEY,
            abi.encodeWithSelector(IMigrations.TimeRunsBackwards.selector, START + 11, START + 10)
        );
        record(move(second, third, START + 11), OTHER_KEY, THIRD_KEY);
        (bytes27 lease, uint64 since) = migrations.where(first);
        assertEq(bytes32(lease), bytes32(bytes27(third)), "where");
        assertEq(since, START + 12, "since");
    }

    function test_a_machine_begins_in_the_lease_that_names_it() public {
        IMigrations.Migration memory m = move(second, third, START + 10);
        bytes memory notThere = abi.encodeWithSelector(IMigrations.NotThere.selector, bytes27(second), bytes27(first));
        refuse(m, OTHER_KEY, THIRD_KEY, notThere);
        // Nor in one that only looks like it: all 32 bytes count before the first move.
        m = move(first ^ bytes32(uint256(1)), second, START + 10);
        refuse(
            m,
            PROVIDER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.NotThere.selector, bytes27(first), bytes27(first))
        );
        // Whatever its last bytes are, it is there.
        m.machine = m.fromLease = first | bytes32(uint256(type(uint40).max));
        refuse(m, PROVIDER_KEY, OTHER_KEY, abi.encodeWithSelector(IMigrations.NoLease.selector, m.machine));
    }

    function test_times_are_those_of_a_move_that_was() public {
        IMigrations.Migration memory m = move(first, second, START + 10);
        m.startedAt = m.stoppedAt - 1;
        bytes memory backwards =
            abi.encodeWithSelector(IMigrations.TimeRunsBackwards.selector, m.stoppedAt, m.startedAt);
        refuse(m, PROVIDER_KEY, OTHER_KEY, backwards);
        m.startedAt = START + 201;
        refuse(
            m,
            PROVIDER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.InTheFuture.selector, START + 201, START + 200)
        );
        m = move(first, first, START + 10);
        refuse(m, PROVIDER_KEY, PROVIDER_KEY, abi.encodeWithSelector(IMigrations.SameLease.selector, first));
    }

    function test_a_move_may_take_no_second_and_be_recorded_in_the_same_one() public {
        IMigrations.Migration memory m = move(first, second, START + 200);
        m.startedAt = m.stoppedAt;
        record(m, PROVIDER_KEY, OTHER_KEY);
        (, uint64 since) = migrations.where(first);
        assertEq(since, START + 200, "since");
    }

    function test_a_machine_neither_stays_by_a_move_nor_comes_back_into_its_first_lease() public {
        record(move(first, second, START + 10), PROVIDER_KEY, OTHER_KEY);
        bytes4 same = IMigrations.SameLease.selector;
        refuse(move(second, second, START + 20), OTHER_KEY, OTHER_KEY, abi.encodeWithSelector(same, second));
        refuse(move(second, first, START + 20), OTHER_KEY, PROVIDER_KEY, abi.encodeWithSelector(same, first));
    }

    function test_both_providers_sign_or_their_operators() public {
        IMigrations.Migration memory m = move(first, second, START + 10);
        refuse(
            m,
            OTHER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.GiverSignatureInvalid.selector, VM.addr(OTHER_KEY), provider)
        );
        refuse(
            m,
            PROVIDER_KEY,
            BUYER_KEY,
            abi.encodeWithSelector(IMigrations.TakerSignatureInvalid.selector, buyer, VM.addr(OTHER_KEY))
        );
        VM.prank(VM.addr(OTHER_KEY));
        market.setOperator(operator, true);
        record(m, PROVIDER_KEY, OPERATOR_KEY);
    }

    function test_what_was_signed_is_what_is_recorded() public {
        IMigrations.Migration memory m = move(first, second, START + 10);
        bytes32 id = migrations.digest(m);
        (bytes memory gave, bytes memory took) = (sign(PROVIDER_KEY, id), sign(OTHER_KEY, id));
        m.charge = keccak256("more");
        try migrations.record(m, gave, took) {
            assertTrue(false, "another charge than was signed");
        } catch (bytes memory why) {
            assertEq(bytes32(bytes4(why)), bytes32(IMigrations.GiverSignatureInvalid.selector), "why");
        }
        // No signature at all is nobody's, also where a lease has no provider.
        VM.expectRevert(abi.encodeWithSelector(IMigrations.GiverSignatureInvalid.selector, address(0), provider));
        migrations.record(m, "", took);
    }

    function test_a_machine_without_a_lease_has_no_record() public {
        assertEq(address(migrations.market()), address(market), "market");
        bytes32 none = keccak256("none");
        IMigrations.Migration memory m = move(none, second, START + 10);
        m.machine = none;
        refuse(m, PROVIDER_KEY, OTHER_KEY, abi.encodeWithSelector(IMigrations.NoLease.selector, none));
    }

    /// @dev Hardware wallets give signatures of 64 bytes (EIP-2098).
    function test_a_short_signature_is_as_good() public {
        IMigrations.Migration memory m = move(first, second, START + 10);
        bytes32 id = migrations.digest(m);
        (uint8 v, bytes32 r, bytes32 s) = VM.sign(PROVIDER_KEY, id);
        bytes memory short = abi.encodePacked(r, bytes32(uint256(s) | (uint256(v - 27) << 255)));
        migrations.record(m, short, sign(OTHER_KEY, id));
        (bytes27 lease,) = migrations.where(first);
        assertEq(bytes32(lease), bytes32(bytes27(second)), "where");
    }

    function test_the_new_lease_is_the_buyers_or_of_the_provider_who_sublets() public {
        bytes32 strangers = leaseOf(OTHER_KEY, 4, STRANGER_KEY);
        refuse(
            move(first, strangers, START + 10),
            PROVIDER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.OtherBuyer.selector, stranger, buyer, provider)
        );
        bytes32 sublet = leaseOf(OTHER_KEY, 5, PROVIDER_KEY);
        record(move(first, sublet, START + 10), PROVIDER_KEY, OTHER_KEY);
        bytes32 none = keccak256("none");
        refuse(
            move(sublet, none, START + 20),
            OTHER_KEY,
            OTHER_KEY,
            abi.encodeWithSelector(IMigrations.NoLease.selector, none)
        );
    }
}

contract ArrivalTest is MigrationsFixture {
    function test_a_lease_begins_in_the_second_in_which_its_machine_is_on_record() public {
        assertEq(send(arriving(arrival(), OTHER_KEY, waiting)), 0, "refused");
        (bytes27 lease, uint64 since) = migrations.where(first);
        assertEq(bytes32(lease), bytes32(bytes27(waiting)), "where");
        assertEq(since, START + 200, "since");
        assertEq(market.lease(waiting).paidUntil, START + 200, "billed from");
    }

    function test_an_operator_signs_both() public {
        VM.prank(VM.addr(OTHER_KEY));
        market.setOperator(operator, true);
        assertEq(send(arriving(arrival(), OPERATOR_KEY, waiting)), 0, "refused");
    }

    /// @dev It would bar all later records of a machine that has gone back to its giver.
    function test_a_taker_has_no_record_without_beginning() public {
        IMigrations.Migration memory m = arrival();
        refuse(m, PROVIDER_KEY, OTHER_KEY, abi.encodeWithSelector(IMigrations.NotStarted.selector, waiting));
        bytes32 another = openedLeaseOf(OTHER_KEY, 10, BUYER_KEY);
        assertEq(send(arriving(m, OTHER_KEY, another)), IMarket.CallSignatureInvalid.selector, "another lease");
        VM.warp(market.lease(waiting).activateBy + 1);
        assertEq(send(arriving(m, OTHER_KEY, waiting)), IMarket.ActivationLate.selector, "too late");
        (bytes27 lease,) = migrations.where(first);
        assertEq(bytes32(lease), 0, "where");
    }

    function test_the_time_of_an_arrival_is_the_blocks() public {
        IMigrations.Migration memory m = arrival();
        m.startedAt = START + 11;
        assertEq(send(arriving(m, OTHER_KEY, waiting)), IMigrations.StartIsNamed.selector, "named");
        (m.stoppedAt, m.startedAt) = (START + 201, 0);
        assertEq(send(arriving(m, OTHER_KEY, waiting)), IMigrations.TimeRunsBackwards.selector, "before its stop");
    }
}

contract MigrationsGasTest is MigrationsFixture {
    /// @dev Whole transactions over cold storage. The first record of a machine makes the word that says where it is.
    uint256 private constant MOST_RECORD = 75_000;

    function test_gas_of_a_record() public {
        record(move(first, second, START + 10), PROVIDER_KEY, OTHER_KEY);
        uint256 used = VM.snapshotGasLastCall("gas", "record_migration");
        assertTrue(used <= MOST_RECORD, "a first record costs too much");
        record(move(second, third, START + 20), OTHER_KEY, THIRD_KEY);
        used = VM.snapshotGasLastCall("gas", "record_next_migration");
        assertTrue(used <= MOST_RECORD, "a record costs too much");
    }

    function test_gas_of_a_first_record_with_its_activation() public {
        assertEq(send(arriving(arrival(), OTHER_KEY, waiting)), 0, "refused");
        VM.snapshotGasLastCall("gas", "activate_and_record_migration");
    }
}
