// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IApplication } from "../../src/infra/IApplication.sol";
import { ITreasury } from "../../src/infra/ITreasury.sol";
import { History } from "../trust/History.sol";
import { TrustFixture } from "../trust/TrustFixture.sol";

/// @dev Says what the treasury asks of an application, and notes its sanctions. Treasury.t.sol has the real one.
contract FakeApplication {
    uint96 public constant PAY = 1 ether;
    uint96 public constant SEAT_STAKE = 5 ether;
    uint8 public constant MOST_MISSES = 3;

    uint32 public round = 2;
    mapping(address host => uint256) public forfeited;

    function goOn(uint32 rounds) external {
        round += rounds;
    }

    function sanction(address host, uint96 forfeit, bool) external {
        forfeited[host] += forfeit;
    }

    function epoch() external view returns (IApplication.Epoch memory e) {
        e.round = round;
    }

    function settings() external pure returns (IApplication.Settings memory s) {
        (s.pay, s.seatStake, s.mostMisses) = (PAY, SEAT_STAKE, MOST_MISSES);
    }
}

/// @title Two applications share a treasury and two hosts, whose workers are found and missed round after round
contract TreasuryHistoryTest is TrustFixture, History {
    /// @dev Of one host with one application.
    struct Book {
        mapping(uint256 round => uint256) earnedIn;
        uint256 uncollected;
        uint256 missedIn;
        uint256 misses;
        uint256 forfeited;
    }

    ITreasury private treasury;
    FakeApplication[2] private apps;
    address[2] private hosts = [address(0x4051), address(0x4052)];
    mapping(FakeApplication => uint256) private pots;
    mapping(FakeApplication => mapping(address host => Book)) private books;
    mapping(bytes32 worker => ITreasury.Standing) private standings;
    mapping(bytes32 worker => uint256) private paid;

    function setUp() public override {
        super.setUp();
        treasury = ITreasury(deployWith("Treasury", abi.encode(market, validators)));
        apps = [new FakeApplication(), new FakeApplication()];
        token.approve(address(treasury), type(uint256).max);
    }

    function outcomes() internal pure override returns (bytes memory) {
        return bytes.concat(
            bytes.concat(ITreasury.attest.selector, ITreasury.collect.selector, ITreasury.NothingDue.selector),
            bytes.concat(ITreasury.NotNow.selector, ITreasury.NoQuorum.selector, ITreasury.Divided.selector)
        );
    }

    function act() internal override {
        (uint256 kind, FakeApplication app, address host) = (roll(9), apps[roll(2)], hosts[roll(2)]);
        if (kind == 0) funds(app, roll(4 ether));
        else if (kind == 1) app.goOn(oneIn(4) ? 2 : 1);
        else if (kind == 2) collects(app, host);
        else attests(app, host, !oneIn(3));
    }

    function funds(FakeApplication app, uint256 amount) private {
        treasury.fund(address(app), amount);
        pots[app] += amount;
    }

    function collects(FakeApplication app, address host) private {
        (uint256 due, uint256 had) = (books[app][host].uncollected - pending(app, host), token.balanceOf(host));
        bytes4 wanted = due == 0 ? ITreasury.NothingDue.selector : DONE;
        expect(wanted, host, address(treasury), abi.encodeCall(ITreasury.collect, (address(app))));
        assertEq(token.balanceOf(host), had + due, "wallet");
        books[app][host].uncollected -= due;
    }

    /// @dev Rightly, or too late, too early, by too few, or by some who disagree.
    function attests(FakeApplication app, address host, bool up) private {
        uint256 flaw = roll(20);
        ITreasury.Finding[] memory all = new ITreasury.Finding[](1);
        ITreasury.Finding memory f = all[0];
        (f.host, f.seat, f.slot) = (host, uint16(roll(2)), BEGIN);
        f.round = flaw == 0 ? app.round() - 2 : flaw == 1 ? app.round() + 1 : app.round() - uint32(roll(2));
        bytes32 worker = treasury.workerOf(address(app), f.round, host, f.seat);
        f.votes = finding(worker, BEGIN, 0, flaw == 2 ? 3 : 4, up).votes;
        if (flaw == 3) f.votes[3] = vote(FIRST_KEY + 3, 3, worker, BEGIN, !up);
        bytes4 wanted = flaw <= 1 ? ITreasury.NotNow.selector : DONE;
        if (flaw == 2) wanted = ITreasury.NoQuorum.selector;
        if (flaw == 3) wanted = ITreasury.Divided.selector;
        if (!expect(wanted, stranger, address(treasury), abi.encodeCall(ITreasury.attest, (address(app), all)))) {
            return;
        }
        if (up && standings[worker] == ITreasury.Standing.Unknown) isFound(app, f, worker);
        if (!up && standings[worker] != ITreasury.Standing.Missing) isMissed(app, f, worker);
        assertTrue(treasury.standing(address(app), f.round, host, f.seat) == standings[worker], "standing");
    }

    function isFound(FakeApplication app, ITreasury.Finding memory f, bytes32 worker) private {
        uint256 pay = pots[app] < app.PAY() ? pots[app] : app.PAY();
        (standings[worker], paid[worker]) = (ITreasury.Standing.Found, pay);
        pots[app] -= pay;
        books[app][f.host].earnedIn[f.round] += pay;
        books[app][f.host].uncollected += pay;
    }

    function isMissed(FakeApplication app, ITreasury.Finding memory f, bytes32 worker) private {
        Book storage book = books[app][f.host];
        standings[worker] = ITreasury.Standing.Missing;
        pots[app] += paid[worker];
        book.earnedIn[f.round] -= paid[worker];
        book.uncollected -= paid[worker];
        if (f.round > book.missedIn + 2) book.misses = 0;
        if (f.round > book.missedIn) (book.misses, book.missedIn) = (book.misses + 1, f.round);
        if (book.misses >= app.MOST_MISSES()) book.forfeited += app.SEAT_STAKE();
    }

    function compare() internal view override {
        uint256 all = 0;
        for (uint256 i = 0; i < apps.length; ++i) {
            assertEq(treasury.pot(address(apps[i])), pots[apps[i]], "pot");
            all += pots[apps[i]] + compared(apps[i], hosts[0]) + compared(apps[i], hosts[1]);
        }
        assertEq(token.balanceOf(address(treasury)), all, "every token is somebody's");
    }

    /// @dev Gives what the treasury keeps for the host.
    function compared(FakeApplication app, address host) private view returns (uint256) {
        Book storage book = books[app][host];
        (uint256 due, uint256 waits, uint256 misses) = treasury.account(address(app), host);
        assertTrue(waits == pending(app, host) && due + waits == book.uncollected, "earnings");
        assertTrue(misses == book.misses && app.forfeited(host) == book.forfeited, "misses");
        return book.uncollected;
    }

    function pending(FakeApplication app, address host) private view returns (uint256) {
        return books[app][host].earnedIn[app.round()] + books[app][host].earnedIn[app.round() - 1];
    }
}
