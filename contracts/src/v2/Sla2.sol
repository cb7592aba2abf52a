// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { Sla, SlaArbiter } from "../trust/Sla.sol";
import { Validators2 } from "./Validators2.sol";

/// @title Service levels under one contract of validators, with a record for each provider
/// @notice As `ISla`, with three differences. Only terms that name its own validators count, so the funds here pay no others.
/// A provider's credits are bounded by the stake behind them. What was attested and could not be paid stays in its record.
contract Sla2 is Sla {
    using SafeCast for uint256;

    /// @dev Amounts are base units.
    struct Record {
        uint128 credited;
        uint128 unpaid;
        /// Credits that count against the bound, and when that was so.
        uint128 recent;
        uint64 since;
    }

    /// @notice In this time a provider's credits are one part in STAKE_PART at most of the stake that a quorum takes. That stake
    /// is locked for so long at least, so false outages bring no more than 5.2 % a year on it.
    uint256 public constant PERIOD = 7 days;
    uint256 public constant STAKE_PART = 1000;

    Validators2 public immutable VALIDATORS;

    mapping(address provider => Record) private _records;
    /// @notice Seconds of a lease's rent that were attested as owed, and not paid.
    mapping(bytes32 lease => uint256) public unpaid;

    /// @notice `amount` base units are owed and were not paid: the provider has closed the lease, or they exceed the bound.
    event Unpaid(bytes32 indexed lease, address indexed provider, uint256 amount);

    constructor(address market, address validators) Sla(market) {
        VALIDATORS = Validators2(validators);
    }

    /// @notice As `ISla.credit`; for a lease that its provider has closed too, where it only adds to the record.
    function credit(bytes32 lease, Finding[] calldata findings) external override nonReentrant {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        bool isActive = leased.state == IMarket.LeaseState.Active;
        if (!isActive && leased.reason != IMarket.EndReason.ProviderClosed) revert NotRunning(lease);
        uint256 secs = Math.min(_note(lease, leased, terms, findings), leased.bondSeconds - unpaid[lease]);
        Record storage record = _records[leased.provider];
        (uint256 recent, uint256 most) = _recent(record, terms);
        uint256 paid = isActive ? Math.min(secs, Math.saturatingSub(most, recent) / leased.rate) : 0;
        if (paid < secs) {
            unpaid[lease] += secs - paid;
            record.unpaid += ((secs - paid) * leased.rate).toUint128();
            emit Unpaid(lease, leased.provider, (secs - paid) * leased.rate);
        }
        // slither-disable-next-line incorrect-equality
        if (paid == 0) return;
        uint256 amount = paid * leased.rate;
        record.credited += amount.toUint128();
        (record.recent, record.since) = ((recent + amount).toUint128(), block.timestamp.toUint64());
        SlaArbiter(leased.arbiter).penalize(lease, amount);
    }

    /// @notice What a provider has paid in credits, which cost it as many points in the Market, and what it has not paid.
    function recordOf(address provider) external view returns (uint256 credited, uint256 unpaid_) {
        return (_records[provider].credited, _records[provider].unpaid);
    }

    /// @notice The bound on a provider's credits in a PERIOD under terms with this quorum, in base units.
    function backing(uint8 quorum, uint8 committee) public view returns (uint256) {
        uint256 length = VALIDATORS.count(block.timestamp / VALIDATORS.EPOCH());
        if (length < VALIDATORS.LEAST_SEATS()) return 0;
        return Math.ceilDiv(length * quorum, committee) * VALIDATORS.stake() * UNIT / STAKE_PART;
    }

    function _termsOf(bytes32 lease, address arbiter_) internal view override returns (Terms memory terms) {
        terms = super._termsOf(lease, arbiter_);
        if (address(terms.validators) != address(VALIDATORS)) revert NoTerms(lease);
    }

    /// @dev Marks the slots as missed, and gives the seconds of rent that are newly owed.
    function _note(bytes32 lease, IMarket.LeaseView memory leased, Terms memory terms, Finding[] calldata findings)
        private
        returns (uint256 secs)
    {
        uint256 number = findings[0].slot / terms.window;
        Window storage window = _windows[lease][number];
        uint256 before = _owed(terms, window.missed);
        for (uint256 i = 0; i < findings.length; ++i) {
            uint256 bit = _bit(terms, number, findings[i].slot);
            if ((window.missed | window.confirmed) & bit != 0) revert SlotDecided(findings[i].slot);
            _within(lease, leased, terms, findings[i].slot);
            _judge(lease, terms, findings[i], false);
            window.missed |= bit;
        }
        secs = _owed(terms, window.missed) - before;
        emit Credited(lease, number, window.missed, secs);
    }

    /// @dev Earlier credits fade at the rate of the bound.
    function _recent(Record storage record, Terms memory terms) private view returns (uint256 recent, uint256 most) {
        most = backing(terms.quorum, terms.committee);
        recent = Math.saturatingSub(record.recent, most * (block.timestamp - record.since) / PERIOD);
    }
}
