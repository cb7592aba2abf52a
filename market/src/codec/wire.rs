//! Mirrors of the messages in types that `bincode` can derive for. Converting back runs each type's own validation.

use std::convert::Infallible;

use bincode::{Decode, Encode};

use super::CodecError;
use crate::{
    access,
    call::{self, SignedCall},
    machine::{self, SnapshotAction},
    manifest,
    message::OrderMessage,
    orders,
    ports::{PortAction, PublishedPort},
    resources,
    signature::Signed,
    trade::{self, AccessState, TradeRequest, TradeResponse},
};

type Word = [u8; 32];
type Account = [u8; 20];
type Signature = [u8; 65];

/// Defines the mirror of a plain struct and both conversions, field by field.
macro_rules! wire_struct {
    ($name:ident => $original:ty { $($field:ident: $kind:ty),+ $(,)? }) => {
        #[derive(Encode, Decode)]
        pub(in crate::codec) struct $name { $($field: $kind),+ }

        impl From<$original> for $name {
            fn from(original: $original) -> Self {
                Self { $($field: original.$field.into()),+ }
            }
        }

        impl TryFrom<$name> for $original {
            type Error = CodecError;

            fn try_from(wire: $name) -> Result<Self, CodecError> {
                Ok(Self { $($field: wire.$field.try_into().map_err(CodecError::from)?),+ })
            }
        }
    };
}

mod grant;
mod usage;

wire_struct!(Resources => resources::Resources {
    vcpus: u32, memory_mib: u32, disk_gib: u32, gpus: u32, disk_iops: u32, net_mbps: u32,
});
wire_struct!(Offer => orders::Offer {
    provider: Account, node: Word, unit: Resources, units: u32, price_per_second: u64, bond_seconds: u32,
    min_duration: u32, max_duration: u32, activate_within: u32, burn: bool, traits: Vec<String>, series: u64,
    seq: u64, valid_until: u64,
});
wire_struct!(Spec => orders::Spec { unit: Resources, units: u32, traits: Vec<String>, manifest: Word });
wire_struct!(Bid => orders::Bid {
    buyer: Account, settler: Account, provider: Account, arbiter: Account, spec: Word, node: Word, max_rate: u64,
    min_bond: u128, min_points: u64, duration: u32, max_activate_within: u32, valid_until: u64, epoch: u32, salt: u64,
});
wire_struct!(Accept => orders::Accept {
    bid: Word, offer: Word, provider: Account, arbiter: Account, node: Word, rate: u64, bond_seconds: u32,
    activate_within: u32, max_duration: u32, burn: bool, settle_by: u64,
});
wire_struct!(MarketCall => call::MarketCall { from: Account, data: Vec<u8>, valid_until: u64, salt: u64 });
wire_struct!(Decline => trade::Decline { code: String, detail: String });
wire_struct!(Access => access::Access { user: String, host: String, port: u16, host_key: String });

#[derive(Encode, Decode)]
pub(super) struct Manifest {
    salt: Word,
    image: String,
    ssh_authorized_keys: Vec<String>,
    disk_of: Option<Word>,
    hostname: Option<String>,
    user_data: Option<String>,
    ports: Vec<u32>,
    env: Vec<(String, String)>,
    files: Vec<(String, u16, Vec<u8>)>,
}

/// What is added to the number of a UDP port, so that a manifest has one list of them.
const UDP: u32 = 1 << 16;
/// The last number of that list where `disk_of` names a machine that moves, and not a disk that is kept: older nodes take it
/// for no port, and decline.
const MOVES: u32 = 1 << 17;

impl From<manifest::Manifest> for Manifest {
    fn from(manifest: manifest::Manifest) -> Self {
        let manifest::Manifest {
            salt,
            image,
            ssh_authorized_keys,
            disk_of,
            migrate_from,
            hostname,
            user_data,
            ports,
            udp_ports,
            env,
            files,
        } = manifest;
        let udp_ports = udp_ports.into_iter().map(|port| UDP + u32::from(port));
        let moves = migrate_from.map(|_| MOVES);
        let ports = ports.into_iter().map(u32::from).chain(udp_ports).chain(moves).collect();
        let (salt, disk_of) = (salt.into(), disk_of.or(migrate_from).map(Into::into));
        let files = files.into_iter().map(|(path, file)| (path, file.mode, file.content.into())).collect();
        let env = env.into_iter().collect();
        Self { salt, image, ssh_authorized_keys, disk_of, hostname, user_data, ports, env, files }
    }
}

impl TryFrom<Manifest> for manifest::Manifest {
    type Error = CodecError;

    fn try_from(wire: Manifest) -> Result<Self, CodecError> {
        let Manifest { salt, image, ssh_authorized_keys, disk_of, hostname, user_data, ports, env, files } =
            wire;
        let (salt, disk_of) = (salt.into(), disk_of.map(Into::into));
        // Those that are out of order or repeated are found when it is encoded again.
        let file = |(path, mode, content): (String, u16, Vec<u8>)| {
            (path, manifest::MachineFile { content: content.into(), mode })
        };
        let (env, files) = (env.into_iter().collect(), files.into_iter().map(file).collect());
        let mut ports = ports;
        let moves = disk_of.is_some() && ports.pop_if(|last| *last == MOVES).is_some();
        let (disk_of, migrate_from) = if moves { (None, disk_of) } else { (disk_of, None) };
        let (ports, udp_ports): (Vec<u32>, Vec<u32>) = ports.into_iter().partition(|port| *port < UDP);
        let numbers = |ports: Vec<u32>, base: u32| {
            let numbers = ports.into_iter().map(|port| u16::try_from(port.saturating_sub(base)));
            numbers.collect::<Result<Vec<u16>, _>>().map_err(|_| manifest::ManifestError::Ports)
        };
        let (ports, udp_ports) = (numbers(ports, 0)?, numbers(udp_ports, UDP)?);
        Ok(Self {
            salt,
            image,
            ssh_authorized_keys,
            disk_of,
            migrate_from,
            hostname,
            user_data,
            ports,
            udp_ports,
            env,
            files,
        })
    }
}

/// A signed order, and its signer where that is not the maker.
#[derive(Encode, Decode)]
pub(super) struct SignedOrder<T> {
    order: T,
    signature: Signature,
    operator: Option<Account>,
}

impl<T: From<O>, O> From<Signed<O>> for SignedOrder<T> {
    fn from(signed: Signed<O>) -> Self {
        let Signed { order, signature, operator } = signed;
        Self { order: order.into(), signature: signature.into(), operator: operator.map(Into::into) }
    }
}

impl<T, O: orders::Order + TryFrom<T, Error = CodecError>> TryFrom<SignedOrder<T>> for Signed<O> {
    type Error = CodecError;

    fn try_from(wire: SignedOrder<T>) -> Result<Self, CodecError> {
        let (order, signature) = (O::try_from(wire.order)?, wire.signature.try_into()?);
        let operator = wire.operator.map(Into::into);
        if operator == Some(order.maker()) {
            // The maker signs without being named twice.
            return Err(CodecError::NotCanonical);
        }
        Ok(Self { order, signature, operator })
    }
}

type SignedOffer = SignedOrder<Offer>;
type SignedBid = SignedOrder<Bid>;
type SignedAccept = SignedOrder<Accept>;

#[derive(Encode, Decode)]
pub(super) enum Order {
    Offer(SignedOffer),
    Bid(SignedBid, Spec),
}

impl From<OrderMessage> for Order {
    fn from(message: OrderMessage) -> Self {
        match message {
            OrderMessage::Offer(offer) => Self::Offer(offer.into()),
            OrderMessage::Bid { bid, spec } => Self::Bid(bid.into(), spec.into()),
        }
    }
}

impl TryFrom<Order> for OrderMessage {
    type Error = CodecError;

    fn try_from(wire: Order) -> Result<Self, CodecError> {
        Ok(match wire {
            Order::Offer(offer) => Self::Offer(offer.try_into()?),
            Order::Bid(bid, spec) => Self::Bid { bid: bid.try_into()?, spec: spec.try_into()? },
        })
    }
}

#[derive(Encode, Decode)]
pub(super) enum Power {
    Start,
    Stop,
    Reboot,
}

impl From<machine::Power> for Power {
    fn from(power: machine::Power) -> Self {
        match power {
            machine::Power::Start => Self::Start,
            machine::Power::Stop => Self::Stop,
            machine::Power::Reboot => Self::Reboot,
        }
    }
}

impl From<Power> for machine::Power {
    fn from(wire: Power) -> Self {
        match wire {
            Power::Start => Self::Start,
            Power::Stop => Self::Stop,
            Power::Reboot => Self::Reboot,
        }
    }
}

#[derive(Encode, Decode)]
pub(super) enum Request {
    Ask(SignedBid, Spec, Word, Vec<u8>),
    Access(Word),
    Quote(Word, SignedOffer, u64),
    Console(Word),
    Power(Word, Power),
    Snapshots(Word),
    TakeSnapshot(Word, String),
    RestoreSnapshot(Word, String),
    DeleteSnapshot(Word, String),
    Buy(SignedBid, Spec, Vec<u8>, Box<SignedAccept>),
    Send(Word, MarketCall, Signature),
    Ports(Word),
    PublishPort(Word, u16),
    PublishName(Word, u16),
    UnpublishPort(Word, u16),
    WithdrawTicket(Word, u64),
    Usage(usage::SignedRecord),
    Granted(Word, grant::Voucher, grant::Action),
    Present(String),
}

impl From<TradeRequest> for Request {
    fn from(request: TradeRequest) -> Self {
        match request {
            TradeRequest::Ask { bid, spec, offer, manifest } => {
                Self::Ask(bid.into(), spec.into(), offer.into(), manifest)
            }
            TradeRequest::Buy { bid, spec, manifest, mandate } => {
                Self::Buy(bid.into(), spec.into(), manifest, Box::new((*mandate).into()))
            }
            TradeRequest::Send { lease, call: SignedCall { call, signature } } => {
                Self::Send(lease.into(), call.into(), signature.into())
            }
            TradeRequest::Access { lease } => Self::Access(lease.into()),
            TradeRequest::Usage(signed) => Self::Usage(signed.into()),
            TradeRequest::Granted { lease, voucher, action } => {
                Self::Granted(lease.into(), voucher.into(), action.into())
            }
            TradeRequest::Present(jwt) => Self::Present(jwt),
            TradeRequest::Console { lease } => Self::Console(lease.into()),
            TradeRequest::Quote { bid, offer, rate } => Self::Quote(bid.into(), offer.into(), rate),
            TradeRequest::Power { lease, power } => Self::Power(lease.into(), power.into()),
            TradeRequest::Snapshots { lease, action } => match action {
                SnapshotAction::List => Self::Snapshots(lease.into()),
                SnapshotAction::Take(name) => Self::TakeSnapshot(lease.into(), name),
                SnapshotAction::Restore(name) => Self::RestoreSnapshot(lease.into(), name),
                SnapshotAction::Delete(name) => Self::DeleteSnapshot(lease.into(), name),
            },
            TradeRequest::Ports { lease, action } => match action {
                PortAction::List => Self::Ports(lease.into()),
                PortAction::Publish { port, by_name: false } => Self::PublishPort(lease.into(), port),
                PortAction::Publish { port, by_name: true } => Self::PublishName(lease.into(), port),
                PortAction::Unpublish(port) => Self::UnpublishPort(lease.into(), port),
                PortAction::Withdraw(ticket) => Self::WithdrawTicket(lease.into(), ticket),
            },
        }
    }
}

impl TryFrom<Request> for TradeRequest {
    type Error = CodecError;

    fn try_from(wire: Request) -> Result<Self, CodecError> {
        Ok(match wire {
            Request::Ask(bid, spec, offer, manifest) => {
                Self::Ask { bid: bid.try_into()?, spec: spec.try_into()?, offer: offer.into(), manifest }
            }
            Request::Buy(bid, spec, manifest, mandate) => Self::Buy {
                bid: bid.try_into()?,
                spec: spec.try_into()?,
                manifest,
                mandate: Box::new((*mandate).try_into()?),
            },
            Request::Send(lease, call, signature) => Self::Send {
                lease: lease.into(),
                call: SignedCall { call: call.try_into()?, signature: signature.try_into()? },
            },
            Request::Access(lease) => Self::Access { lease: lease.into() },
            Request::Usage(signed) => Self::Usage(signed.try_into()?),
            Request::Granted(lease, voucher, action) => {
                Self::Granted { lease: lease.into(), voucher: voucher.try_into()?, action: action.into() }
            }
            Request::Present(jwt) => Self::Present(jwt),
            Request::Console(lease) => Self::Console { lease: lease.into() },
            Request::Quote(bid, offer, rate) => {
                Self::Quote { bid: bid.into(), offer: offer.try_into()?, rate }
            }
            Request::Power(lease, power) => Self::Power { lease: lease.into(), power: power.into() },
            Request::Snapshots(lease) => snapshots(lease, SnapshotAction::List)?,
            Request::TakeSnapshot(lease, name) => snapshots(lease, SnapshotAction::Take(name))?,
            Request::RestoreSnapshot(lease, name) => snapshots(lease, SnapshotAction::Restore(name))?,
            Request::DeleteSnapshot(lease, name) => snapshots(lease, SnapshotAction::Delete(name))?,
            Request::Ports(lease) => ports(lease, PortAction::List),
            Request::PublishPort(lease, port) => ports(lease, PortAction::Publish { port, by_name: false }),
            Request::PublishName(lease, port) => ports(lease, PortAction::Publish { port, by_name: true }),
            Request::UnpublishPort(lease, port) => ports(lease, PortAction::Unpublish(port)),
            Request::WithdrawTicket(lease, ticket) => ports(lease, PortAction::Withdraw(ticket)),
        })
    }
}

fn snapshots(lease: Word, action: SnapshotAction) -> Result<TradeRequest, CodecError> {
    action.check()?;
    Ok(TradeRequest::Snapshots { lease: lease.into(), action })
}

fn ports(lease: Word, action: PortAction) -> TradeRequest {
    TradeRequest::Ports { lease: lease.into(), action }
}

#[derive(Encode, Decode)]
pub(super) enum Response {
    Accept(SignedAccept),
    Declined(Decline),
    Pending(String),
    Ready(Access),
    Gone(String),
    Noted,
    Console(Vec<String>),
    Snapshots(Vec<(String, u64)>),
    Sent(Word),
    Ports(Vec<(u16, String)>),
    Receipt(usage::Receipt),
    Login(Box<grant::Login>),
}

impl From<TradeResponse> for Response {
    fn from(response: TradeResponse) -> Self {
        match response {
            TradeResponse::Accept(accept) => Self::Accept(accept.into()),
            TradeResponse::Declined(decline) => Self::Declined(decline.into()),
            TradeResponse::Access(AccessState::Pending { state }) => Self::Pending(state),
            TradeResponse::Access(AccessState::Ready(access)) => Self::Ready(access.into()),
            TradeResponse::Access(AccessState::Gone { reason }) => Self::Gone(reason),
            TradeResponse::Sent(transaction) => Self::Sent(transaction.into()),
            TradeResponse::Noted => Self::Noted,
            TradeResponse::Receipt(receipt) => Self::Receipt(receipt.into()),
            TradeResponse::Login(login) => Self::Login(Box::new((*login).into())),
            TradeResponse::Console(lines) => Self::Console(lines),
            TradeResponse::Snapshots(all) => {
                Self::Snapshots(all.into_iter().map(|one| (one.name, one.taken_at)).collect())
            }
            TradeResponse::Ports(all) => Self::Ports(all.into_iter().map(|one| (one.port, one.at)).collect()),
        }
    }
}

impl TryFrom<Response> for TradeResponse {
    type Error = CodecError;

    fn try_from(wire: Response) -> Result<Self, CodecError> {
        Ok(match wire {
            Response::Accept(accept) => Self::Accept(accept.try_into()?),
            Response::Declined(decline) => Self::Declined(decline.try_into()?),
            Response::Pending(state) => Self::Access(AccessState::Pending { state }),
            Response::Ready(access) => Self::Access(AccessState::Ready(access.try_into()?)),
            Response::Gone(reason) => Self::Access(AccessState::Gone { reason }),
            Response::Sent(transaction) => Self::Sent(transaction.into()),
            Response::Noted => Self::Noted,
            Response::Receipt(receipt) => Self::Receipt(receipt.try_into()?),
            Response::Login(login) => Self::Login(Box::new((*login).try_into()?)),
            Response::Console(lines) => Self::Console(lines),
            Response::Snapshots(all) => {
                let one = |(name, taken_at)| machine::Snapshot { name, taken_at };
                Self::Snapshots(all.into_iter().map(one).collect())
            }
            Response::Ports(all) => {
                Self::Ports(all.into_iter().map(|(port, at)| PublishedPort { port, at }).collect())
            }
        })
    }
}

impl From<Infallible> for CodecError {
    fn from(never: Infallible) -> Self {
        match never {}
    }
}
