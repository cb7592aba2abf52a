// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IMarket } from "../../src/market/interfaces/IMarket.sol";
import { MarketFixture } from "./MarketFixture.sol";

/// @dev One lease as a game: a machine that works or dies, one side that does what it always does, and the other, of which
/// every sequence of up to MOST_CALLS calls at the moments below is tried. What the honest move gets is set against the
/// best of all. The table of docs/reference/contracts.md ("Game analysis") is the result; `bin/test --gas` writes it there.
contract GameTest is MarketFixture {
    /// @dev What the other side does.
    enum Partner {
        // Buyers.
        Uses, // to the end, and rejects a machine 120 s after it died
        Absent, // never calls
        Closes, // a dead machine after 120 s, where it should reject
        Spites, // rejects after 3,000 s, whatever the machine does
        // Providers.
        Honest, // activates, and closes when the machine dies
        Silent, // activates, and says nothing more
        Missing // never activates
    }

    struct Best {
        int256 value;
        string move;
    }

    uint256 private constant MOST_CALLS = 3;
    uint256 private constant NEVER = type(uint32).max;
    uint256 private constant NOTICED = 120;
    uint256 private constant SPITE_AT = 3000;
    string private constant PAGE = "../docs/reference/contracts.md";
    string private constant MARK = "<!-- the game, by contracts/bin/test --gas -->\n";

    /// @dev Seconds since the settlement; a machine dies at one of them.
    uint256[11] private moments = [0, 120, 300, 301, 1500, 1620, 3000, 3120, 3599, 3600, 4200];
    uint256[4] private deaths = [NEVER, 0, 1500, 3000];
    string[7] private partners = [
        "uses it, rejects if it dies",
        "absent",
        "closes if it dies",
        "rejects at 3,000 s out of spite",
        "honest",
        "silent",
        "never activates"
    ];
    bytes32 private id;
    /// @dev When it was ended.
    uint256 private over;
    uint256 private death;
    Partner private partner;
    bool private buyerMoves;

    function test_the_honest_move_is_the_best_up_to_what_the_table_says() public {
        string memory table =
            "| who moves | the machine | the other side | honest | best of all | by |\n| --- | --- | --- | --- | --- | --- |\n";
        id = openedLease();
        for (uint256 p = 0; p < partners.length; p++) {
            partner = Partner(p);
            buyerMoves = partner >= Partner.Honest;
            for (uint256 d = 0; d < deaths.length; d++) {
                death = deaths[d];
                if (partner == Partner.Missing && death != NEVER) continue;
                table = string.concat(table, row());
            }
        }
        keep(table);
    }

    function row() private returns (string memory) {
        uint256 start = VM.snapshotState();
        int256 honest = honestly();
        VM.revertToState(start);
        start = VM.snapshotState();
        Best memory best = search(0, 0);
        VM.revertToState(start);
        assertFair(honest, best.value);
        return string.concat(
            buyerMoves ? "| buyer | " : "| provider | ",
            death == NEVER ? "works" : string.concat("dies at ", VM.toString(death), " s"),
            string.concat(" | ", partners[uint256(partner)], " | "),
            string.concat(VM.toString(honest), " | ", VM.toString(best.value), " | "),
            best.value == honest ? "the honest move" : best.move,
            " |\n"
        );
    }

    // ----------------------------------------------------------------------------------------------------- moves

    /// @dev The best that the mover can still get from moment number `slot` on.
    function search(uint256 slot, uint256 calls) private returns (Best memory best) {
        if (slot == moments.length) return Best(payoff(), "");
        VM.warp(START + moments[slot]);
        uint256 before = VM.snapshotState();
        respond();
        best = search(slot + 1, calls);
        // A buyer knows nothing of a death before it can have noticed it.
        bool blind = buyerMoves && death != NEVER && moments[slot] < death + NOTICED;
        for (uint256 move = 0; calls < MOST_CALLS && !blind && move < 4; move++) {
            VM.revertToState(before);
            before = VM.snapshotState();
            (string memory name, bytes memory call) = moveOf(move);
            if (!attempt(buyerMoves ? buyer : provider, call)) continue;
            respond();
            Best memory next = search(slot + 1, calls + 1);
            // Of equal ones the shorter: a claim or a top-up must gain something to be told.
            if (next.value < best.value || (next.value == best.value && move == 3)) continue;
            best.value = next.value;
            best.move = string.concat("`", name, "` at ", VM.toString(moments[slot]), " s");
            if (bytes(next.move).length != 0) best.move = string.concat(best.move, ", ", next.move);
        }
    }

    function moveOf(uint256 move) private view returns (string memory, bytes memory) {
        if (move == 0) return ("abort", abi.encodeCall(IMarket.abort, (id)));
        if (buyerMoves) {
            if (move == 1) return ("close", abi.encodeCall(IMarket.close, (id)));
            if (move == 2) return ("reject", abi.encodeCall(IMarket.reject, (id)));
            return ("topUp", abi.encodeCall(IMarket.topUp, (id, 600)));
        }
        if (move == 1) return ("activate", abi.encodeCall(IMarket.activate, (id)));
        if (move == 2) return ("providerClose", abi.encodeCall(IMarket.providerClose, (id)));
        return ("claim", abi.encodeCall(IMarket.claim, (one(id))));
    }

    function attempt(address caller, bytes memory call) private returns (bool ok) {
        VM.prank(caller);
        (ok,) = address(market).call(call);
        if (ok && market.lease(id).state == IMarket.LeaseState.Ended) over = block.timestamp;
    }

    /// @dev What the other side does now.
    function respond() private {
        uint256 moment = block.timestamp - START;
        bool noticed = moment >= death + NOTICED;
        if (partner == Partner.Spites && moment == SPITE_AT) attempt(buyer, abi.encodeCall(IMarket.reject, (id)));
        if (partner == Partner.Uses && noticed) attempt(buyer, abi.encodeCall(IMarket.reject, (id)));
        if (partner == Partner.Closes && noticed) attempt(buyer, abi.encodeCall(IMarket.close, (id)));
        if (partner == Partner.Honest || partner == Partner.Silent) provide(moment, partner == Partner.Honest);
    }

    function provide(uint256 moment, bool says) private {
        if (moment == 0) attempt(provider, abi.encodeCall(IMarket.activate, (id)));
        if (says && moment == death) attempt(provider, abi.encodeCall(IMarket.providerClose, (id)));
    }

    /// @dev The honest side of the mover, against the same partner.
    function honestly() private returns (int256) {
        for (uint256 i = 0; i < moments.length; i++) {
            VM.warp(START + moments[i]);
            if (!buyerMoves) {
                provide(moments[i], true);
            } else if (moments[i] >= death + NOTICED) {
                attempt(buyer, abi.encodeCall(IMarket.reject, (id)));
            }
            respond();
        }
        return payoff();
    }

    /// @dev Once all is over, in seconds of the rate: what the mover has more than before, and for a buyer the seconds in
    /// which it had a machine that worked, each worth what it costs.
    function payoff() private returns (int256) {
        IMarket.LeaseView memory v = market.lease(id);
        if (v.state == IMarket.LeaseState.Opened) market.abort(id);
        if (v.state == IMarket.LeaseState.Active) {
            VM.warp(v.fundedUntil + HOLD);
            market.finish(id);
            over = v.fundedUntil;
        }
        int256 money = int256(freeOf(buyerMoves ? buyer : provider)) - int256(DEPOSIT);
        if (!buyerMoves || partner == Partner.Missing) return money / int256(uint256(RATE));
        uint256 used = over - START;
        if (used > v.fundedUntil - START) used = v.fundedUntil - START;
        if (used > death) used = death;
        return money / int256(uint256(RATE)) + int256(used);
    }

    // ----------------------------------------------------------------------------------------------------- table

    /// @dev What the Market promises to who deals with a partner that does its part.
    function assertFair(int256 honest, int256 best) private view {
        assertTrue(best >= honest, "the honest move was not among those that were tried");
        if (buyerMoves) {
            assertTrue(best <= 0, "a buyer gains by a provider's failure");
            assertTrue(best - honest <= 315, "to reject costs more than a quarter of what it burns");
        } else if (partner == Partner.Uses) {
            assertTrue(best - honest <= int256(NOTICED), "silence pays more than it takes to be noticed");
        }
    }

    function keep(string memory table) private {
        string[] memory parts = VM.split(VM.readFile(PAGE), MARK);
        assertEq(parts.length, 3, "the page has no place for the table");
        table = string.concat("\n", table, "\n");
        if (VM.envOr("SUBLET_WRITE_GAME", false)) {
            VM.writeFile(PAGE, string.concat(parts[0], MARK, table, MARK, parts[2]));
        } else {
            bool same = keccak256(bytes(parts[1])) == keccak256(bytes(table));
            assertTrue(same, "docs/reference/contracts.md has another table: contracts/bin/test --gas writes it");
        }
    }
}
