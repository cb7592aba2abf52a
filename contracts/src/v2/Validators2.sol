// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { ECDSA } from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import { MessageHashUtils } from "@openzeppelin/contracts/utils/cryptography/MessageHashUtils.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IValidators } from "../trust/interfaces/IValidators.sol";
import { Beacon } from "./Beacon.sol";
import { Stakes } from "./Stakes.sol";

/// @title Who says whether machines are up, drawn by random numbers of their own making
/// @notice As `IValidators`, but for `join` and `draw`. A committee has three seats at least, and only the word of a validator
/// whose stake can still be burned counts.
/// @dev Attestations are signed for the first contract `Validators`, so that one signature and one gossip topic serve both.
contract Validators2 is Beacon {
    /// @notice One or two validators are no committee.
    uint256 public constant LEAST_SEATS = 3;
    /// @notice Seconds after its slot for which a word counts: less than a validator needs to get its stake back.
    uint256 public constant LATEST = 6 days;

    bytes32 private constant DOMAIN_TYPEHASH =
        keccak256("EIP712Domain(string name,string version,uint256 chainId,address verifyingContract)");
    bytes32 private constant TYPEHASH = keccak256("Attestation(bytes32 lease,uint64 slot,bool up,uint32 latencyMs)");

    address private immutable FIRST;

    error TooFewValidators(uint256 seats, uint256 least);
    /// @notice The slot is to come, or older than LATEST.
    error SlotOutOfTime(uint64 slot);

    constructor(address market, address first) Stakes(IMarket(market)) {
        FIRST = first;
    }

    /// @notice Locks the stake of the caller, who has approved this contract to take it.
    /// @param commitment The end of a chain of Keccak-256 hashes that is new, and that nobody else knows.
    function join(bytes32 commitment) external nonReentrant {
        commitments[msg.sender] = commitment;
        _join();
    }

    /// @notice Gives back what is left of the stake, LEAVE_DELAY after the caller has left.
    function withdraw() external nonReentrant {
        _fineAbsent();
        _withdraw();
    }

    /// @notice Burns the stake of whoever has signed both. Anybody may call it.
    function slash(
        IValidators.Attestation calldata one,
        bytes calldata signature,
        IValidators.Attestation calldata other,
        bytes calldata second
    ) external nonReentrant {
        (bytes32 first, bytes32 last) = (digest(one), digest(other));
        address validator = ECDSA.recover(first, signature);
        bool differs = one.lease == other.lease && one.slot == other.slot && first != last;
        if (!differs || ECDSA.recover(last, second) != validator) revert IValidators.NoContradiction();
        emit IValidators.Slashed(validator, one.lease, one.slot);
        _slash(validator);
    }

    /// @notice Reverts unless each vote is by whoever has its seat in the committee of that slot, and still has its stake.
    function check(bytes32 lease, uint64 slot, uint8 committee, IValidators.Vote[] calldata votes)
        external
        view
        returns (uint256 seats, address[] memory voters)
    {
        if (slot > block.timestamp || slot + LATEST < block.timestamp) revert SlotOutOfTime(slot);
        uint256 length = count(slot / EPOCH);
        seats = length < committee ? length : committee;
        if (seats < LEAST_SEATS) revert TooFewValidators(seats, LEAST_SEATS);
        bytes32 seed = length > seats ? seeds(slot / EPOCH - 1) : bytes32(0);
        voters = new address[](votes.length);
        for (uint256 i = 0; i < votes.length; ++i) {
            uint8 seat = votes[i].seat;
            if (seat >= seats || (i != 0 && seat <= votes[i - 1].seat)) revert IValidators.WrongSeat(seat, seats);
            voters[i] = _seated(seed, lease, slot, seat, length);
            _checkVote(lease, slot, votes[i], voters[i]);
        }
    }

    /// @notice What a validator signs (EIP-712).
    function digest(IValidators.Attestation calldata a) public view returns (bytes32) {
        return _digest(a.lease, a.slot, a.up, a.latencyMs);
    }

    /// @dev Without a seed each validator has one seat; with one it may be drawn twice.
    function _seated(bytes32 seed, bytes32 lease, uint64 slot, uint8 seat, uint256 length)
        private
        view
        returns (address)
    {
        // The clock only picks the epoch; the seed is what validators have revealed.
        // slither-disable-next-line weak-prng,incorrect-equality
        return _at(slot / EPOCH, seed == 0 ? seat : uint256(keccak256(abi.encode(seed, lease, slot, seat))) % length);
    }

    function _checkVote(bytes32 lease, uint64 slot, IValidators.Vote calldata vote, address validator) private view {
        address signer = ECDSA.recover(_digest(lease, slot, vote.up, vote.latencyMs), vote.r, vote.vs);
        if (signer != validator) revert IValidators.NotSeated(signer, vote.seat, validator);
        if (_members[validator].isSlashed) revert WasSlashed(validator);
    }

    function _digest(bytes32 lease, uint64 slot, bool up, uint32 latencyMs) private view returns (bytes32) {
        bytes32 domain = keccak256(
            abi.encode(DOMAIN_TYPEHASH, keccak256("Sublet Validators"), keccak256("1"), block.chainid, FIRST)
        );
        return MessageHashUtils.toTypedDataHash(domain, keccak256(abi.encode(TYPEHASH, lease, slot, up, latencyMs)));
    }
}
