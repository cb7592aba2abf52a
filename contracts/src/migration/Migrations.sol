// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { ECDSA } from "@openzeppelin/contracts/utils/cryptography/ECDSA.sol";
import { EIP712 } from "@openzeppelin/contracts/utils/cryptography/EIP712.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { IMigrations } from "./interfaces/IMigrations.sol";

/// @title Where machines ran: moves between providers, signed by both
/// @dev One word for each machine says where it is: the lease without its last five bytes, which make room for the time. To
/// find a lease that agrees in the other 216 bits is out of reach. All else is in the events.
contract Migrations is IMigrations, EIP712 {
    bytes32 private constant TYPEHASH = keccak256(
        "Migration(bytes32 machine,bytes32 fromLease,bytes32 toLease,bytes32 constraints,uint64 stoppedAt,uint64 startedAt,bytes32 performance,bytes32 charge)"
    );
    uint256 private constant TIME = 2 ** 40 - 1;

    IMarket private immutable MARKET;

    mapping(bytes32 machine => uint256) private _places;

    constructor(address market_) EIP712("Sublet Migrations", "1") {
        MARKET = IMarket(market_);
    }

    /// @inheritdoc IMigrations
    function record(Migration calldata m, bytes calldata giverSignature, bytes calldata takerSignature) external {
        uint64 startedAt = m.startedAt;
        if (startedAt > block.timestamp) revert InTheFuture(startedAt, block.timestamp);
        // It is signed for activateAndRecord, and says nothing without the activation.
        if (startedAt == 0) revert NotStarted(m.toLease);
        _record(m, startedAt, giverSignature, takerSignature);
    }

    /// @inheritdoc IMigrations
    function activateAndRecord(
        Migration calldata m,
        bytes calldata giverSignature,
        bytes calldata takerSignature,
        bytes calldata activationSignature
    ) external {
        if (m.startedAt != 0) revert StartIsNamed(m.startedAt);
        // forge-lint: disable-next-line(unsafe-typecast)
        address signer = _record(m, uint64(block.timestamp), giverSignature, takerSignature);
        IMarket.Call memory activation =
            IMarket.Call(signer, abi.encodeCall(IMarket.activate, (m.toLease)), type(uint64).max, 0);
        // slither-disable-next-line unused-return
        MARKET.callFor(activation, activationSignature);
    }

    /// @inheritdoc IMigrations
    function where(bytes32 machine) external view returns (bytes27 lease, uint64 startedAt) {
        uint256 place = _places[machine];
        // Cutting a word into its fields is what the casts are for.
        // forge-lint: disable-next-line(unsafe-typecast)
        return (bytes27(bytes32(place)), uint64(place & TIME));
    }

    /// @inheritdoc IMigrations
    function market() external view returns (IMarket) {
        return MARKET;
    }

    /// @inheritdoc IMigrations
    function digest(Migration calldata m) public view returns (bytes32) {
        return _hashTypedDataV4(keccak256(abi.encode(TYPEHASH, m)));
    }

    /// @return signer the key that has signed for the taker
    function _record(
        Migration calldata m,
        uint64 startedAt,
        bytes calldata giverSignature,
        bytes calldata takerSignature
    ) private returns (address signer) {
        _follow(m, startedAt);
        (address giver, address taker) = _parties(m.fromLease, m.toLease);
        bytes32 id = digest(m);
        signer = _recover(id, giverSignature);
        if (!_speaksFor(signer, giver)) revert GiverSignatureInvalid(signer, giver);
        signer = _recover(id, takerSignature);
        if (!_speaksFor(signer, taker)) revert TakerSignatureInvalid(signer, taker);
        _tell(m, startedAt, giver, taker);
    }

    /// @dev Puts the machine into its new place, if it was in the old one.
    function _follow(Migration calldata m, uint64 startedAt) private {
        // Read once: each look at call data checks its bits.
        uint64 stoppedAt = m.stoppedAt;
        if (m.toLease == m.fromLease || m.toLease == m.machine) revert SameLease(m.toLease);
        if (startedAt < stoppedAt) revert TimeRunsBackwards(stoppedAt, startedAt);
        uint256 place = _places[m.machine];
        // Before its first move a machine is in the lease that names it: the word is zero then, whatever the time.
        // slither-disable-start incorrect-equality
        uint256 current = place == 0 ? uint256(m.machine) : place;
        if (current | TIME != uint256(m.fromLease) | TIME || (place == 0 && m.machine != m.fromLease)) {
            revert NotThere(bytes27(m.fromLease), bytes27(bytes32(current)));
        }
        // slither-disable-end incorrect-equality
        // forge-lint: disable-next-line(unsafe-typecast)
        if (stoppedAt < place & TIME) revert TimeRunsBackwards(uint64(place & TIME), stoppedAt);
        _places[m.machine] = (uint256(m.toLease) & ~TIME) | startedAt;
    }

    /// @dev The providers of both leases, which must belong together.
    function _parties(bytes32 fromLease, bytes32 toLease) private view returns (address giver, address taker) {
        address fromBuyer;
        address toBuyer;
        (fromBuyer, giver, toBuyer, taker) = MARKET.makersOf(fromLease, toLease);
        if (giver == address(0)) revert NoLease(fromLease);
        if (taker == address(0)) revert NoLease(toLease);
        if (toBuyer != fromBuyer && toBuyer != giver) revert OtherBuyer(toBuyer, fromBuyer, giver);
    }

    /// @dev Apart, for the sake of the stack.
    function _tell(Migration calldata m, uint64 startedAt, address giver, address taker) private {
        emit Moved(
            m.machine,
            m.fromLease,
            m.toLease,
            giver,
            taker,
            m.constraints,
            m.stoppedAt,
            startedAt,
            m.performance,
            m.charge
        );
    }

    function _speaksFor(address signer, address provider) private view returns (bool) {
        return signer == provider || (signer != address(0) && MARKET.isOperator(provider, signer));
    }

    /// @dev Zero for what is no signature, as in the Market.
    function _recover(bytes32 hash, bytes calldata signature) private pure returns (address signer) {
        if (signature.length == 64) {
            // slither-disable-next-line unused-return
            (signer,,) = ECDSA.tryRecover(hash, bytes32(signature[:32]), bytes32(signature[32:]));
        } else {
            // slither-disable-next-line unused-return
            (signer,,) = ECDSA.tryRecoverCalldata(hash, signature);
        }
    }
}
