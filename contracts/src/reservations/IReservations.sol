// SPDX-License-Identifier: Apache-2.0 OR MIT
pragma solidity 0.8.37;

import { IERC1155 } from "@openzeppelin/contracts/token/ERC1155/IERC1155.sol";

import { IMarket } from "../market/interfaces/IMarket.sol";

/// @title Reserved capacity as ERC-1155 tokens
/// @notice A provider issues a series: some units of one size, for consecutive hours. A token is one unit for a range of those
/// hours, and can be split down to one unit-hour. Its price is paid in advance, and goes to the provider as its hours pass.
/// Its holder redeems it for a lease in the Market, which then costs one base unit a second for each unit.
/// @dev A token's id is `series << 32 | from << 16 | until`: the hours `from` up to but not including `until`, counted from
/// the series' start. Tokens that are not sold yet belong to the contract itself. Amounts are the ERC-20's smallest coins, and
/// move between wallets and this contract. What is burned goes to 0x…dEaD. Times are Unix seconds of chain time.
interface IReservations is IERC1155 {
    /// @notice What one unit has, as in the Market's offers.
    struct Size {
        uint32 vcpus;
        uint32 memoryMib;
        uint32 diskGib;
        uint32 gpus;
        uint32 diskIops;
        uint32 netMbps;
    }

    /// @notice What a provider issues.
    struct Terms {
        /// ed25519 key of the provider's node.
        bytes32 node;
        /// When hour 0 begins: less than an hour ago, and at most 366 days ahead.
        uint64 start;
        /// How many hours there are: 1 to 8,784.
        uint16 length;
        /// How many units there are in each hour.
        uint32 units;
        /// The part of the price that a holder gets for hours that it gives back, in 1/10,000.
        uint16 returnBps;
        /// Coins for one unit-hour.
        uint96 price;
        /// Coins that the provider locks for one unit-hour: at least a tenth of the price.
        uint96 bond;
        Size unit;
        /// The machines' traits, `key=value`, separated by spaces; at most 2,080 bytes.
        string traits;
    }

    /// @notice A series as views return it.
    struct SeriesView {
        /// From 1; zero if there is no such series.
        uint32 number;
        address provider;
        /// The hours before this one are paid out.
        uint16 claimed;
        /// How often tokens were retired, refunded or given back. While it is zero, every hour has all units.
        uint32 voided;
        Terms terms;
    }

    /// @notice An account's tokens of one id.
    struct Holding {
        uint256 id;
        uint256 units;
        SeriesView series;
    }

    /// @notice Tokens that stand behind one bid.
    struct Redemption {
        /// The bid's digest, which is the lease's id.
        bytes32 bid;
        /// Zero if there is no such redemption.
        address holder;
        uint64 id;
        uint32 units;
        /// When it was made.
        uint64 madeAt;
        /// Last second in which the bid may be settled.
        uint64 validUntil;
        /// Whether the provider has called answer, or need not: less than the shortest lease was left of its hours.
        bool answered;
    }

    /// @notice A holder's order to sell, signed in the Market's EIP-712 domain.
    struct Sale {
        address seller;
        /// The tokens that the seller holds.
        uint64 id;
        /// Which of their hours are sold.
        uint16 from;
        uint16 until;
        /// Most units, counted over all of the seller's orders with this salt.
        uint32 units;
        /// Coins for one unit-hour.
        uint96 price;
        /// Last second in which it may be filled.
        uint64 validUntil;
        uint64 salt;
    }

    /// @notice `provider` has issued a series, and locked `bond` coins.
    event Issued(address indexed provider, uint32 indexed series, uint256 bond);

    /// @notice `provider` has withdrawn unsold tokens, and got `bond` coins back.
    event Retired(address indexed provider, uint256 id, uint32 units, uint256 bond);

    /// @notice `buyer` has paid `coins` for tokens; `seller` is this contract where they were unsold.
    event Bought(address indexed buyer, address indexed seller, uint256 id, uint32 units, uint256 coins);

    /// @notice The seller's orders with this salt are void.
    event SaleCancelled(address indexed seller, uint64 salt);

    /// @notice Tokens stand behind `bid` now.
    event Redeemed(bytes32 indexed bid, address indexed holder, address indexed provider, uint256 id, uint32 units);

    /// @notice The provider is ready to serve `bid`.
    event Answered(bytes32 indexed bid);

    /// @notice The tokens behind `bid` are their holder's again.
    event Released(bytes32 indexed bid);

    /// @notice The tokens behind `bid` were not honoured: `holder` got `coins`, and `burned` coins of the bond are gone.
    event Refunded(
        address indexed holder, bytes32 indexed bid, uint256 id, uint32 units, uint256 coins, uint256 burned
    );

    /// @notice `holder` gave tokens back for `coins`; the rest of their price is burned. `provider` got `bond` coins back.
    event Returned(
        address indexed holder, address indexed provider, uint256 id, uint32 units, uint256 coins, uint256 bond
    );

    /// @notice `provider` got `pay` coins for past hours and `bond` coins back; `fee` coins were burned.
    event Claimed(address indexed provider, uint32 indexed series, uint256 pay, uint256 fee, uint256 bond);

    /// @notice A field of the terms is out of bounds.
    error TermsInvalid();

    /// @notice No units, no hours, or hours that the token does not have or that are over.
    error PieceInvalid(uint256 id, uint256 from, uint256 until, uint256 units);

    /// @notice The token's hours have not begun, or are over.
    error NotCurrent(uint256 id);

    /// @notice The caller is not the series' provider.
    error NotIssuer(address caller, address provider);

    /// @notice The caller is not the redemption's holder.
    error NotHolder(address caller, address holder);

    /// @notice The bid must be the caller's, name the series' provider, and have no redemption yet.
    error BidUnfit(bytes32 bid);

    /// @notice No tokens stand behind this bid.
    error NoRedemption(bytes32 bid);

    /// @notice The bid has a lease that has not ended or can still get one, or its refund is still to be paid.
    error InUse(bytes32 bid);

    /// @notice The provider has answered or served, or has time until `deadline`.
    error NoDefault(bytes32 bid, uint256 deadline);

    /// @notice The provider's time to answer ended at `deadline`.
    error AnswerLate(uint256 deadline);

    /// @notice The order ended at `validUntil`.
    error SaleExpired(uint64 validUntil);

    /// @notice The order is not signed by its seller.
    error SaleSignatureInvalid(address signer, address seller);

    /// @notice Only `left` units of the order are left; none if it was cancelled.
    error SoldOut(uint256 left);

    /// @notice No further hour is old enough.
    error NoHourToClaim();

    /// @notice The ERC-20 delivered less than was sent.
    error TransferShort(uint256 arrived, uint256 sent);

    /// @notice Seconds from a redemption in which its provider must activate the lease, or answer.
    function ANSWER_WITHIN() external view returns (uint32);

    /// @notice Seconds after its end from which an hour can be claimed. Until then it can still be refunded.
    function CLAIM_AFTER() external view returns (uint32);

    /// @notice Puts a series on sale, and takes the bond for all of it from the caller.
    function issue(Terms calldata terms) external returns (uint32 series);

    /// @notice Withdraws unsold tokens, and pays their bond back; with the next claim if the ERC-20 refuses now.
    /// Caller: their provider.
    function retire(uint256 id, uint32 units) external;

    /// @notice Buys hours of unsold tokens at the series' price. The current hour is paid in full; earlier ones are left out.
    function buy(uint256 id, uint16 from, uint16 until, uint32 units) external returns (uint256 bought);

    /// @notice Replaces the caller's tokens by those for the hours before `hour`, and those from it on.
    function split(uint256 id, uint16 hour, uint32 units) external;

    /// @notice Buys all hours of an order that are not over, and pays the seller. Other hours of the tokens stay the seller's.
    function fill(Sale calldata sale, bytes calldata signature, uint32 units) external returns (uint256 bought);

    /// @notice Voids the caller's orders with this salt.
    function cancelSale(uint64 salt) external;

    /// @notice Sets tokens whose hours have begun aside for a bid of the caller that names their provider.
    function redeem(uint256 id, uint32 units, IMarket.Bid calldata bid) external returns (bytes32 digest);

    /// @notice Says that the capacity is ready, where the bid has not become an active lease. A holder can always keep that
    /// from happening. Caller: the provider or its operator in the Market, within ANSWER_WITHIN.
    function answer(bytes32 bid) external;

    /// @notice Takes the tokens back once the lease has ended, or the bid was cancelled or has expired. Caller: the holder.
    function release(bytes32 bid) external;

    /// @notice Where the provider has neither activated the lease nor answered in time: pays the holder the price of all hours
    /// from that of the redemption on, as far as they are not claimed, and burns their bond. If the ERC-20 refuses to
    /// pay the holder, the first call only secures those hours against claims, and the redemption stays open for a later one.
    /// Caller: anyone.
    function refund(bytes32 bid) external;

    /// @notice Gives the hours after the current one back, for `returnBps` of their price. The rest is burned, and the provider
    /// gets their bond. This is the remedy for a provider that answers and does not deliver, which the chain cannot see.
    /// The tokens' hours must have begun; the current hour stays the caller's. A bond that the ERC-20 refuses to pay now comes
    /// with the next claim.
    function giveBack(uint256 id, uint32 units) external;

    /// @notice Pays the provider for up to 744 hours that ended CLAIM_AFTER ago, less the Market's fee, and returns their bond.
    /// Caller: anyone.
    function claim(uint32 series) external;

    /// @notice The block in which an account first issued or held tokens, or zero. No earlier event has paid or charged it.
    function firstBlockOf(address account) external view returns (uint256);

    /// @notice One series; zeros if there is none.
    function seriesOf(uint32 number) external view returns (SeriesView memory);

    /// @notice The most units, sold or not, that any hour from the current one on has. It reads every hour that is not claimed.
    function unitsOwed(uint32 number) external view returns (uint256);

    /// @notice A page of a provider's series, the oldest first.
    function issuedBy(address provider, uint256 skip, uint256 count) external view returns (SeriesView[] memory);

    /// @notice A page of an account's tokens. Those of this contract are for sale.
    function holdingsOf(address account, uint256 skip, uint256 count) external view returns (Holding[] memory);

    /// @notice One redemption; zeros if there is none.
    function redemptionOf(bytes32 bid) external view returns (Redemption memory);

    /// @notice A page of the open redemptions that an account holds or provides.
    function redemptionsOf(address account, uint256 skip, uint256 count) external view returns (Redemption[] memory);

    /// @notice How many units of an order can be filled now, given its seller's tokens. Its signature is not checked.
    function fillable(Sale calldata sale) external view returns (uint256);

    /// @notice What the seller signs.
    function saleDigest(Sale calldata sale) external view returns (bytes32);
}
