// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { Math } from "@openzeppelin/contracts/utils/math/Math.sol";
import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";
import { Sla, SlaArbiter } from "../trust/Sla.sol";
import { Validators2 } from "./Validators2.sol";

/// @title Service levels under one contract of validators, with a record for each provider
/// @notice As `ISla`, with these differences. Only terms that name its own validators count, so the funds here pay no others.
/// What a provider pays each buyer is bounded by the stake behind it. What was attested and could not be paid stays in its
/// record. A slot counts once its rent can no longer be refunded. Validators are paid seat by seat.
contract Sla2 is Sla {
    using SafeCast for uint256;

    /// @dev Amounts are base units.
    struct Record {
        uint128 credited;
        uint128 unpaid;
    }

    /// @dev Base units of credits that count against the bound, and when that was so.
    struct Used {
        uint128 recent;
        uint64 since;
    }

    /// @notice In this time a provider's credits to one buyer are one part in STAKE_PART at most of the stake that a quorum takes.
    /// That stake is locked for so long at least, so false outages bring an account no more than 5.2 % a year on it.
    uint256 public constant PERIOD = 7 days;
    uint256 public constant STAKE_PART = 1000;

    /// @dev Seats by which a quorum exceeds the rest of its committee, as in 48 of 71. A third of all validators draws such a
    /// lead less than once in 2^25 slots.
    uint256 private constant SAFE_LEAD = 25;

    Validators2 public immutable VALIDATORS;
    /// @dev The Market's.
    uint256 private immutable NOTICE;
    uint256 private immutable FEE_BPS;

    mapping(address provider => Record) private _records;
    /// @dev For each buyer: a provider could use up, on a second account of its own, whatever its buyers share.
    mapping(address provider => mapping(address buyer => Used)) private _used;
    /// @dev A bit for each seat that has had its share.
    mapping(bytes32 lease => mapping(uint64 slot => uint256)) private _paidSeats;
    /// @notice Seconds of a lease's rent that were attested as owed, and not paid.
    mapping(bytes32 lease => uint256) public unpaid;

    /// @notice `amount` base units are owed and were not paid: the provider has closed the lease, or they exceed the bound.
    event Unpaid(bytes32 indexed lease, address indexed provider, uint256 amount);

    constructor(address market, address validators) Sla(market) {
        VALIDATORS = Validators2(validators);
        IMarket.Params memory params = IMarket(market).params();
        (NOTICE, FEE_BPS) = (params.notice, params.feeBps);
    }

    /// @notice As `ISla.credit`; for a lease that its provider has closed too, where it only adds to the record.
    function credit(bytes32 lease, Finding[] calldata findings) external override nonReentrant {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        bool isActive = leased.state == IMarket.LeaseState.Active;
        if (!isActive && leased.reason != IMarket.EndReason.ProviderClosed) revert NotRunning(lease);
        uint256 secs = Math.min(_note(lease, leased, terms, findings), leased.bondSeconds);
        Used storage used = _used[leased.provider][leased.buyer];
        (uint256 recent, uint256 most) = _recent(used, terms);
        uint256 paid = isActive ? Math.min(secs, Math.saturatingSub(most, recent) / leased.rate) : 0;
        _record(lease, leased, paid, secs - paid);
        // slither-disable-next-line incorrect-equality
        if (paid == 0) return;
        uint256 amount = paid * leased.rate;
        (used.recent, used.since) = ((recent + amount).toUint128(), block.timestamp.toUint64());
        SlaArbiter(leased.arbiter).penalize(lease, amount);
    }

    /// @notice As `ISla.pay`, but each seat gets its whole share or waits for it. A later call pays those that were left out, or
    /// for which the buyer's balance was too small. Reverts with `SlotUnpaid` if it would pay nobody.
    function pay(bytes32 lease, Finding calldata finding) external override {
        IMarket.LeaseView memory leased = MARKET.lease(lease);
        Terms memory terms = _termsOf(lease, leased.arbiter);
        uint64 slot = finding.slot;
        _within(lease, leased, terms, slot);
        _checkBilled(terms, slot);
        uint256 number = slot / terms.window;
        _windows[lease][number].paid |= _bit(terms, number, slot);
        if (!_isDrawn(lease, terms, slot)) revert SlotUnpaid(slot);
        // What the first one says, or nobody.
        bool up = finding.votes.length != 0 && _isKept(terms, finding.votes[0]);
        (uint256 seats, address[] memory voters) = _judge(lease, terms, finding, up);
        uint256 share = _payout(leased.rate, terms, slot) / seats;
        emit Paid(lease, slot, _paySeats(lease, finding, voters, leased.buyer, share));
    }

    /// @notice What a provider has paid in credits, which cost it as many points in the Market, and what it has not paid.
    function recordOf(address provider) external view returns (uint256 credited, uint256 unpaid_) {
        return (_records[provider].credited, _records[provider].unpaid);
    }

    /// @notice The bound on a provider's credits to one buyer in a PERIOD under terms with this quorum, in base units.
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
            _checkBilled(terms, findings[i].slot);
            window.missed |= bit;
        }
        secs = _owed(terms, window.missed) - before;
        emit Credited(lease, number, window.missed, secs);
    }

    /// @dev Reverts while a close would still refund a part of the slot's rent.
    function _checkBilled(Terms memory terms, uint64 slot) private view {
        if (uint256(slot) + terms.slot > block.timestamp + NOTICE) revert OutsideLease(slot);
    }

    /// @dev Adds seconds of rent to the provider's record. Unpaid ones count up to the bond that is left, and take none of it.
    function _record(bytes32 lease, IMarket.LeaseView memory leased, uint256 paid, uint256 missing) private {
        Record storage record = _records[leased.provider];
        record.credited += (paid * leased.rate).toUint128();
        uint256 secs = Math.min(missing, Math.saturatingSub(leased.bondSeconds - paid, unpaid[lease]));
        // slither-disable-next-line incorrect-equality
        if (secs == 0) return;
        unpaid[lease] += secs;
        uint256 amount = secs * leased.rate;
        record.unpaid += amount.toUint128();
        emit Unpaid(lease, leased.provider, amount);
    }

    /// @dev Earlier credits fade at the rate of the bound.
    function _recent(Used storage used, Terms memory terms) private view returns (uint256 recent, uint256 most) {
        most = backing(terms.quorum, terms.committee);
        recent = Math.saturatingSub(used.recent, most * (block.timestamp - used.since) / PERIOD);
    }

    /// @dev Coins for a slot's whole committee. One that a minority can win by luck earns the Market's fee at most, so that a
    /// buyer who pays its balance to its own validators burns as much in fees.
    function _payout(uint256 rate, Terms memory terms, uint64 slot) private view returns (uint256) {
        bool isSample = VALIDATORS.count(slot / VALIDATORS.EPOCH()) > terms.committee;
        bool isWeak = isSample && terms.quorum < terms.committee - terms.quorum + SAFE_LEAD;
        uint256 bps = isWeak ? Math.min(terms.payBps, FEE_BPS) : terms.payBps;
        return rate * terms.slot * bps * terms.lot / (ALL * UNIT);
    }

    /// @dev Moves `share` coins for each seat that has not had them, as far as the payer's balance goes.
    function _paySeats(bytes32 lease, Finding calldata finding, address[] memory voters, address payer, uint256 share)
        private
        returns (uint256 spent)
    {
        uint256 seats = _paidSeats[lease][finding.slot];
        uint256 there = _balances[payer].coins;
        uint256 bringers = 0;
        bool isVoter = false;
        for (uint256 i = 0; i < voters.length; ++i) {
            if (voters[i] == msg.sender) isVoter = true;
            uint256 bit = 2 ** uint256(finding.votes[i].seat);
            if (seats & bit != 0 || spent + share > there) continue;
            seats |= bit;
            spent += share;
            bringers += share / BRINGERS_PART;
            _earn(voters[i], share - share / BRINGERS_PART);
        }
        if (!isVoter) revert NotYours(msg.sender, voters[0]);
        if (seats == _paidSeats[lease][finding.slot]) revert SlotUnpaid(finding.slot);
        _paidSeats[lease][finding.slot] = seats;
        _balances[payer].coins -= spent.toUint128();
        _earn(msg.sender, bringers);
    }
}
