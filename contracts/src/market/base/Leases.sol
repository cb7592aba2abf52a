// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { SafeCast } from "@openzeppelin/contracts/utils/math/SafeCast.sol";

import { IMarket } from "../interfaces/IMarket.sol";
import { Account } from "../types/Account.sol";
import { LeaseRun } from "../types/LeaseRun.sol";
import { LeaseTerms } from "../types/LeaseTerms.sol";
import { Burn } from "./Burn.sol";
import { Points } from "./Points.sol";

/// @title Leases: how money moves from the escrow, second by second, until each lease has ended
/// @dev An active lease holds exactly `rate * (fundedUntil - paidUntil)` and its bond. Every end splits those seconds
/// in three: paid, then burned, then refunded.
abstract contract Leases is Points, Burn {
    using SafeCast for uint256;

    /// @dev Two slots, and a third for a lease with an arbiter.
    struct Lease {
        LeaseTerms terms;
        LeaseRun run;
        address arbiter;
    }

    /// @dev Base units of one payment or end; see LeaseEnded.
    struct Flows {
        uint256 net;
        uint256 fee;
        uint256 burned;
        uint256 refunded;
        uint256 bondToProvider;
        uint256 penalty;
    }

    /// @dev Above any bond (Orders: at most a day): all of it.
    uint256 private constant WHOLE_BOND = type(uint256).max;

    mapping(bytes32 id => Lease) internal _leases;

    /// @inheritdoc IMarket
    function activate(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Opened);
        _onlyProvider(run);
        uint32 start = _now();
        if (start > terms.since()) revert ActivationLate(terms.since(), start);
        terms = terms.rebased(start);
        stored.terms = terms;
        stored.run = run.activated();
        emit LeaseActivated(id, start, _time(terms, run.funded()), _time(terms, run.longest()));
    }

    /// @inheritdoc IMarket
    function abort(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Opened);
        (uint32 moment, uint32 activateBy) = (_now(), terms.since());
        bool early = moment <= activateBy;
        if (early && !_speaksFor(_msgSender(), run.provider())) revert AbortEarly(activateBy, moment);
        // As if it had started now: all of its seconds are refunded.
        terms = terms.rebased(moment);
        stored.terms = terms;
        _end(stored, id, terms, run, EndReason.Aborted, 0, 0, early ? NOTICE : WHOLE_BOND);
    }

    /// @inheritdoc IMarket
    function topUp(bytes32 id, uint32 secs) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        _onlyBuyer(terms);
        _topUp(stored, id, terms, run, secs, terms.buyer());
    }

    /// @inheritdoc IMarket
    function topUpFor(bytes32 id, uint32 secs) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        _topUp(stored, id, terms, run, secs, _msgSender());
    }

    /// @inheritdoc IMarket
    function claim(bytes32[] calldata ids) external {
        bool paid = false;
        for (uint256 i = 0; i < ids.length; i++) {
            if (_claim(ids[i])) paid = true;
        }
        if (!paid) revert NothingToClaim();
    }

    /// @inheritdoc IMarket
    function close(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        _onlyBuyer(terms);
        uint256 end = _billed(terms, run);
        _end(stored, id, terms, run, EndReason.Closed, end, end, 0);
    }

    /// @inheritdoc IMarket
    function reject(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        _onlyBuyer(terms);
        _beforeItsFundsEnd(terms, run);
        (uint256 from, uint256 end) = (_undisputed(terms, run), _billed(terms, run));
        _end(stored, id, terms, run, EndReason.Rejected, from, end, end - from);
    }

    /// @inheritdoc IMarket
    function providerClose(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        _onlyProvider(run);
        _beforeItsFundsEnd(terms, run);
        // What is not beyond dispute is burned: a refund would pay a buyer for breaking its machine.
        _end(stored, id, terms, run, EndReason.ProviderClosed, _undisputed(terms, run), _age(terms), NOTICE);
    }

    /// @inheritdoc IMarket
    function penalize(bytes32 id, uint256 amount) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        address arbiter = stored.arbiter;
        if (arbiter == address(0) || _msgSender() != arbiter) revert NotArbiter(_msgSender(), arbiter);
        (uint256 rate, uint256 bond) = (terms.rate(), run.bondSeconds());
        uint256 secs = amount / rate;
        if (secs > bond) secs = bond;
        if (secs == 0) revert ZeroAmount();
        uint256 taken = _times(rate, secs);
        stored.run = run.withBond(bond - secs);
        _credit(terms.buyer(), taken);
        Maker storage m = _makers[run.provider()];
        m.account = _scored(m.account, 0, 0, taken);
        emit LeasePenalized(id, run.provider(), taken);
    }

    /// @inheritdoc IMarket
    function finish(bytes32 id) external {
        (Lease storage stored, LeaseTerms terms, LeaseRun run) = _load(id, LeaseState.Active);
        uint256 earliest = uint256(terms.since()) + run.funded() + HOLD;
        if (block.timestamp < earliest) revert FinishEarly(earliest, block.timestamp);
        _end(stored, id, terms, run, EndReason.Finished, run.funded(), run.funded(), 0);
    }

    /// @inheritdoc IMarket
    function lease(bytes32 id) external view returns (LeaseView memory) {
        return _view(_leases[id]);
    }

    /// @inheritdoc IMarket
    function leases(bytes32[] calldata ids) external view returns (LeaseView[] memory views) {
        views = new LeaseView[](ids.length);
        for (uint256 i = 0; i < ids.length; i++) {
            views[i] = _view(_leases[ids[i]]);
        }
    }

    /// @inheritdoc IMarket
    function makersOf(bytes32 one, bytes32 other) external view returns (address, address, address, address) {
        (Lease storage first, Lease storage second) = (_leases[one], _leases[other]);
        return (first.terms.buyer(), first.run.provider(), second.terms.buyer(), second.run.provider());
    }

    function _view(Lease storage stored) private view returns (LeaseView memory v) {
        LeaseTerms terms = stored.terms;
        LeaseRun run = stored.run;
        v.state = run.state();
        v.reason = run.reason();
        v.buyer = terms.buyer();
        v.provider = run.provider();
        v.rate = terms.rate();
        v.bondSeconds = run.bondSeconds().toUint24();
        v.burn = run.burn();
        v.arbiter = stored.arbiter;
        if (v.state == LeaseState.Opened) {
            (v.activateBy, v.duration) = (terms.since(), run.funded().toUint32());
            v.maxDuration = run.longest().toUint32();
        } else {
            v.fundedUntil = _time(terms, run.funded());
            v.paidUntil = v.state == LeaseState.Active ? _time(terms, run.paid()) : v.fundedUntil;
            if (v.reason == EndReason.Aborted) v.maxDuration = run.longest().toUint32();
            else v.maxEnd = _time(terms, run.longest());
        }
    }

    /// @dev The state of an id.
    function _state(bytes32 id) internal view returns (LeaseState) {
        return _leases[id].run.state();
    }

    /// @dev Funds `secs` more seconds out of the payer's free balance.
    function _topUp(Lease storage stored, bytes32 id, LeaseTerms terms, LeaseRun run, uint256 secs, address payer)
        private
    {
        _beforeItsFundsEnd(terms, run);
        if (secs == 0) revert ZeroSeconds();
        uint256 funded = run.funded() + secs;
        if (funded > run.longest()) revert TopUpTooLong(terms.since() + funded, _time(terms, run.longest()));
        uint256 amount = _times(terms.rate(), secs);
        _debit(payer, amount);
        stored.run = run.withFunded(funded);
        emit LeaseToppedUp(id, payer, _time(terms, funded), amount);
    }

    /// @dev Pays what is due; false if nothing is.
    function _claim(bytes32 id) private returns (bool) {
        Lease storage stored = _leases[id];
        LeaseRun run = stored.run;
        if (run.state() != LeaseState.Active) return false;
        LeaseTerms terms = stored.terms;
        uint256 to = _undisputed(terms, run);
        if (to == run.paid()) return false;
        (uint256 net, uint256 fee) = _pay(terms.rate(), to - run.paid());
        stored.run = run.withPaid(to);
        _creditProvider(terms, run, to, net, fee, 0, 0);
        _collect(run.burn() ? net : 0, fee);
        emit LeaseClaimed(id, run.provider(), _time(terms, to), net, fee);
        return true;
    }

    /// @dev Ends a lease, all in seconds since its activation: pays up to `payTo`, burns from there to `endAt`, refunds the
    /// rest. Of the bond, it burns `forfeit` seconds, as far as it has them; the rest is the provider's.
    function _end(
        Lease storage stored,
        bytes32 id,
        LeaseTerms terms,
        LeaseRun run,
        EndReason reason,
        uint256 payTo,
        uint256 endAt,
        uint256 forfeit
    ) private {
        uint256 rate = terms.rate();
        if (forfeit > run.bondSeconds()) forfeit = run.bondSeconds();
        // The penalty stays zero unless it is a reject.
        // slither-disable-next-line uninitialized-local
        Flows memory flows;
        (flows.net, flows.fee) = _pay(rate, payTo - run.paid());
        flows.burned = _times(rate, endAt - payTo + forfeit);
        flows.refunded = _times(rate, run.funded() - endAt);
        flows.bondToProvider = _times(rate, run.bondSeconds() - forfeit);
        // Rounded up, and never let off: spite is not free for who has emptied its account either.
        if (reason == EndReason.Rejected) flows.penalty = (flows.burned * REJECT_BPS + BPS - 1) / BPS;

        stored.run = run.ended(endAt, reason);
        uint256 bondLost = _times(rate, forfeit);
        _settleBuyer(terms, payTo, flows, reason == EndReason.Rejected ? bondLost : 0);
        _creditProvider(terms, run, payTo, flows.net, flows.fee, flows.bondToProvider, bondLost);
        _collect(run.burn() ? flows.net : 0, flows.fee + flows.burned + flows.penalty);
        emit LeaseEnded(
            id,
            run.provider(),
            reason,
            _time(terms, endAt),
            flows.net,
            flows.fee,
            flows.burned,
            flows.refunded,
            flows.bondToProvider,
            flows.penalty
        );
    }

    /// @dev Books a buyer's refund, its penalty, and the points for all seconds of the lease that it has paid: at its end,
    /// for a claim would have to write another account each time.
    function _settleBuyer(LeaseTerms terms, uint256 paid, Flows memory flows, uint256 pointsLost) private {
        Maker storage m = _makers[terms.buyer()];
        Account a = m.account;
        if (paid + pointsLost != 0) {
            a = _scored(a, _times(_feePerSecond(terms.rate()), paid), terms.since() + paid / 2, pointsLost);
        }
        uint256 free = a.free() + flows.refunded;
        if (free < flows.penalty) revert InsufficientFree(terms.buyer(), free, flows.penalty);
        m.account = a.withFree((free - flows.penalty).toUint96());
    }

    /// @dev Books what a provider gets from one payment, up to second `to`, and its points.
    function _creditProvider(
        LeaseTerms terms,
        LeaseRun run,
        uint256 to,
        uint256 net,
        uint256 fee,
        uint256 bondBack,
        uint256 bondLost
    ) private {
        Maker storage m = _makers[run.provider()];
        Account a = _scored(m.account, fee, terms.since() + (run.paid() + to) / 2, bondLost);
        uint256 free = a.free() + (run.burn() ? 0 : net) + bondBack;
        m.account = a.withFree(free.toUint96());
    }

    /// @dev A lease that must be in the state `needed`: where it is stored, and both of its slots.
    function _load(bytes32 id, LeaseState needed)
        private
        view
        returns (Lease storage stored, LeaseTerms terms, LeaseRun run)
    {
        stored = _leases[id];
        run = stored.run;
        LeaseState state = run.state();
        if (state != needed) revert WrongState(id, state, needed);
        terms = stored.terms;
    }

    function _beforeItsFundsEnd(LeaseTerms terms, LeaseRun run) private view {
        if (_age(terms) >= run.funded()) revert LeaseOver(_time(terms, run.funded()), block.timestamp);
    }

    function _onlyBuyer(LeaseTerms terms) private view {
        if (!_speaksFor(_msgSender(), terms.buyer())) revert NotBuyer(_msgSender(), terms.buyer());
    }

    function _onlyProvider(LeaseRun run) private view {
        if (!_speaksFor(_msgSender(), run.provider())) revert NotProvider(_msgSender(), run.provider());
    }

    /// @dev Pay and fee of `secs` seconds.
    function _pay(uint256 rate, uint256 secs) private view returns (uint256 net, uint256 fee) {
        uint256 feePerSecond = _feePerSecond(rate);
        return (_times(rate - feePerSecond, secs), _times(feePerSecond, secs));
    }

    /// @dev Unchecked: a rate has 64 bits, seconds have 32. What is subtracted or added stays checked.
    function _times(uint256 rate, uint256 secs) private pure returns (uint256) {
        unchecked {
            return rate * secs;
        }
    }

    /// @dev The time at which a lease is so many seconds old.
    function _time(LeaseTerms terms, uint256 age) private pure returns (uint32) {
        uint256 moment = terms.since() + age;
        return moment.toUint32();
    }

    /// @dev Seconds since the activation.
    function _age(LeaseTerms terms) private view returns (uint256) {
        return block.timestamp - terms.since();
    }

    /// @dev How many seconds' pay is beyond dispute: they are `hold` old, within paid..funded.
    function _undisputed(LeaseTerms terms, LeaseRun run) private view returns (uint256) {
        uint256 age = _age(terms);
        uint256 old = age > HOLD ? age - HOLD : 0;
        if (old > run.funded()) return run.funded();
        return old > run.paid() ? old : run.paid();
    }

    /// @dev How many seconds a close bills: up to `notice` from now, within paid..funded. (No second is paid before it has
    /// passed.)
    function _billed(LeaseTerms terms, LeaseRun run) private view returns (uint256) {
        uint256 end = _age(terms) + NOTICE;
        return end < run.funded() ? end : run.funded();
    }
}
