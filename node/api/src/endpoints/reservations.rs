//! Endpoints for reserved capacity.

use sublet_market::reserved::ReservationId;

use super::declare::endpoints;
use crate::reservations::{
    BuyReservation, IssueSeries, IssuedInfo, ReservationInfo, ReservationOffer, ReservationQuote,
    ReservationWish, ReturnReservation, SellReservation, SplitReservation, TransferReservation,
};

endpoints! {
    /// The reservations that this account holds
    /// - response: list of Reservation: `{"id","start","end","units","free","longest_lease","uses","sales","series"}`
    /// - command: `sublet reserve list`
    reservations(): GET "/v1/reservations", needs Read => Json Vec<ReservationInfo>;

    /// The reservations that providers and holders sell, the cheapest first
    /// - response: list of `{"id","start","end","units","price","seller","series"}`
    /// - command: `sublet reserve offers`
    reservation_offers(): GET "/v1/reservations/offers", needs Read => Json Vec<ReservationOffer>;

    /// Find the cheapest hours for a size and a time
    /// - request: `{"unit":{…},"units":1,"traits":[],"start":null,"duration":86400}`
    /// - response: `{"offer","cost"}`
    quote_reservation(): POST "/v1/reservations/quote", needs Trade, body ReservationWish => Json ReservationQuote;

    /// Buy hours out of the wallet
    /// - request: `{"id":"3:0-24","units":1,"seller":null,"max_cost":"…"}`
    /// - response: all Reservations
    /// - command: `sublet reserve`
    buy_reservation(): POST "/v1/reservations", needs Wallet, body BuyReservation => Json Vec<ReservationInfo>;

    /// Divide a reservation at an hour
    /// - request: `{"hour":12,"units":null}`
    /// - response: all Reservations
    /// - command: `sublet reserve split`
    split_reservation(id: ReservationId): POST "/v1/reservations/{id}/split", needs Wallet, body SplitReservation
        => Json Vec<ReservationInfo>;

    /// Offer a reservation, or some of its hours, to everybody
    /// - request: `{"price":"…","units":null}`
    /// - response: all Reservations
    /// - command: `sublet reserve sell`
    sell_reservation(id: ReservationId): POST "/v1/reservations/{id}/sale", needs Wallet, body SellReservation
        => Json Vec<ReservationInfo>;

    /// Take a reservation off sale
    /// - response: all Reservations
    /// - command: `sublet reserve unlist`
    unlist_reservation(id: ReservationId): DELETE "/v1/reservations/{id}/sale", needs Wallet => Json Vec<ReservationInfo>;

    /// Give a reservation, or some of its hours, to another account
    /// - request: `{"to":"0x…","units":null}`
    /// - response: all Reservations
    /// - command: `sublet reserve transfer`
    transfer_reservation(id: ReservationId): POST "/v1/reservations/{id}/transfer", needs Wallet, body TransferReservation
        => Json Vec<ReservationInfo>;

    /// Give the hours after the current one back, for a part of their price
    /// - request: `{"units":null}`
    /// - response: all Reservations
    /// - command: `sublet reserve return`
    return_reservation(id: ReservationId): POST "/v1/reservations/{id}/return", needs Wallet, body ReturnReservation
        => Json Vec<ReservationInfo>;

    /// The series that this node has issued
    /// - response: list of Issued: `{"series","units_set_aside","unsold_unit_hours","paid_until"}`
    /// - command: `sublet reserve issued`
    issued_series(): GET "/v1/provider/reservations", needs Read => Json Vec<IssuedInfo>;

    /// Issue reservations, and lock their bond out of the wallet
    /// - request: `{"unit":{…},"units":2,"start":null,"hours":720,"price":"…"}`
    /// - response: the Issued
    /// - command: `sublet reserve issue`
    issue_series(): POST "/v1/provider/reservations", needs Wallet, body IssueSeries => Json IssuedInfo;

    /// Withdraw what is unsold of a series
    /// - response: the Issued
    /// - command: `sublet reserve retire`
    retire_series(number: u32): DELETE "/v1/provider/reservations/{number}", needs Wallet => Json IssuedInfo;
}
