// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../market/interfaces/IMarket.sol";

/// @title Where machines ran: moves between providers, signed by both
/// @notice A machine is named by the first lease that it ran in, for ever. Each record says that it went from one lease of the
/// Market to another, when, and by hashes how it had done and what it had cost. The records of a machine are one line: each
/// begins where the last one ended, and no earlier.
/// @dev Nobody owns this contract, and it holds no money.
interface IMigrations {
    /// @notice A machine's move: with some constraints, from one provider to another.
    struct Migration {
        /// The first lease that the machine ran in.
        bytes32 machine;
        /// The lease that it left.
        bytes32 fromLease;
        /// The lease that it went on in.
        bytes32 toLease;
        /// What its buyer wants of whoever runs it: hashStruct of the new bid's Spec.
        bytes32 constraints;
        /// Last second in which it ran in its old place, Unix time.
        uint64 stoppedAt;
        /// First second in which it ran in its new place, Unix time. Zero stands for the second of its activation, in
        /// activateAndRecord.
        uint64 startedAt;
        /// Hash of the counters that the machine left with.
        bytes32 performance;
        /// Hash of what it had cost by then.
        bytes32 charge;
    }

    /// @notice A machine has moved.
    /// @dev `giver` and `taker` are the providers of the two leases, who have signed.
    event Moved(
        bytes32 indexed machine,
        bytes32 indexed fromLease,
        bytes32 indexed toLease,
        address giver,
        address taker,
        bytes32 constraints,
        uint64 stoppedAt,
        uint64 startedAt,
        bytes32 performance,
        bytes32 charge
    );

    /// @notice The Market has no such lease.
    error NoLease(bytes32 lease);

    /// @notice The new lease is neither the buyer's, who moves its machine, nor the old provider's, who sublets.
    error OtherBuyer(address buyer, address fromBuyer, address fromProvider);

    /// @notice The machine is elsewhere: it was recorded to run in another lease, or never began in this one.
    /// @dev Both without their last five bytes, as they are kept.
    error NotThere(bytes27 lease, bytes27 where);

    /// @notice A machine cannot come back into a lease that it has left, and stays where it is without a move.
    error SameLease(bytes32 lease);

    /// @notice The machine would have started before it was stopped, or was stopped before it had started.
    error TimeRunsBackwards(uint64 earlier, uint64 later);

    /// @notice That is still to come.
    error InTheFuture(uint64 startedAt, uint256 nowSeconds);

    /// @notice A record without the time of its start counts only together with the activation of this lease.
    error NotStarted(bytes32 lease);

    /// @notice A record that comes with its activation has the time of that, and names none.
    error StartIsNamed(uint64 startedAt);

    /// @notice Neither the provider of the old lease nor an operator of it has signed this.
    error GiverSignatureInvalid(address signer, address provider);

    /// @notice Neither the provider of the new lease nor an operator of it has signed this.
    error TakerSignatureInvalid(address signer, address provider);

    /// @notice Records a move that both providers have signed. Anybody may send it, once.
    function record(Migration calldata migration, bytes calldata giverSignature, bytes calldata takerSignature) external;

    /// @notice Activates the new lease and records the move, both or neither. So the giver can sign before the machine has
    /// begun, and no record names a lease that never does. Anybody may send it.
    /// @param migration with `startedAt` zero; the event has the block's time in its place
    /// @param activationSignature of the key that has signed for the taker, over the Market's `Call` with `activate(toLease)` as
    /// its data, the largest `validUntil` and the salt zero
    function activateAndRecord(
        Migration calldata migration,
        bytes calldata giverSignature,
        bytes calldata takerSignature,
        bytes calldata activationSignature
    ) external;

    /// @notice Where a machine is by the records: the lease without its last five bytes, and since when. Zero before its first
    /// move.
    function where(bytes32 machine) external view returns (bytes27 lease, uint64 startedAt);

    /// @notice What both sign (EIP-712).
    function digest(Migration calldata migration) external view returns (bytes32);

    /// @notice The Market whose leases these are.
    function market() external view returns (IMarket);
}
