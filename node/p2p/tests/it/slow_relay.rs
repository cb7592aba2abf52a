//! A reservation that is given up leaves the connection to the relay, and the sessions on it, alone.

use std::{io, time::Duration};

use futures::{AsyncRead, AsyncWrite, AsyncWriteExt as _, StreamExt as _};
use libp2p::{
    Multiaddr, StreamProtocol, Swarm, SwarmBuilder, identify, noise,
    relay::HOP_PROTOCOL_NAME,
    request_response::{self, Event, Message, ProtocolSupport},
    swarm::{NetworkBehaviour, SwarmEvent},
    tcp, yamux,
};
use sublet_p2p::Choice;

use crate::support::Node;

/// A node gives up after 15 s and asks again 5 s later; the grant arrives in between.
const GRANT_AFTER: Duration = Duration::from_secs(18);
const LIMIT: Duration = Duration::from_secs(120);

/// Grants every request for a reservation, too late.
#[derive(Clone)]
struct LateGrant(Multiaddr);

impl request_response::Codec for LateGrant {
    type Protocol = StreamProtocol;
    type Request = ();
    type Response = ();

    async fn read_request<T: AsyncRead + Send>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<()> {
        Ok(())
    }

    async fn read_response<T: AsyncRead + Send>(&mut self, _: &StreamProtocol, _: &mut T) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn write_request<T: Send>(&mut self, _: &StreamProtocol, _: &mut T, (): ()) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    async fn write_response<T: AsyncWrite + Unpin + Send>(
        &mut self,
        _: &StreamProtocol,
        io: &mut T,
        (): (),
    ) -> io::Result<()> {
        let sized = |bytes: &[u8]| [&[u8::try_from(bytes.len()).unwrap()], bytes].concat();
        // HopMessage { type: STATUS, reservation: { expire: 2^35, addrs: [ours] }, status: OK }
        let reservation =
            [&[0x08, 0x80, 0x80, 0x80, 0x80, 0x80, 0x01, 0x12][..], &sized(self.0.as_ref())].concat();
        let message = [&[0x08, 2, 0x1a][..], &sized(&reservation), &[0x28, 100]].concat();
        tokio::time::sleep(GRANT_AFTER).await;
        io.write_all(&sized(&message)).await
    }
}

#[derive(NetworkBehaviour)]
struct FakeRelay {
    identify: identify::Behaviour,
    hop: request_response::Behaviour<LateGrant>,
}

fn fake_relay(address: &Multiaddr) -> Swarm<FakeRelay> {
    let mut swarm = SwarmBuilder::with_new_identity()
        .with_tokio()
        .with_tcp(tcp::Config::default(), noise::Config::new, yamux::Config::default)
        .unwrap()
        .with_behaviour(|key| FakeRelay {
            identify: identify::Behaviour::new(identify::Config::new("fake".into(), key.public())),
            hop: request_response::Behaviour::with_codec(
                LateGrant(address.clone()),
                [(HOP_PROTOCOL_NAME, ProtocolSupport::Inbound)],
                request_response::Config::default().with_request_timeout(LIMIT),
            ),
        })
        .unwrap()
        .with_swarm_config(|config| config.with_idle_connection_timeout(LIMIT))
        .build();
    swarm.listen_on(address.clone()).unwrap();
    swarm
}

#[tokio::test]
async fn a_reservation_that_is_given_up_keeps_the_connection_and_its_late_grant_is_ignored() {
    let address: Multiaddr = format!("/ip4/127.0.0.1/tcp/{}", crate::support::free_port()).parse().unwrap();
    let mut relay = fake_relay(&address);
    let node = Node::start_with(&[address], |config| config.routers.seek = Choice::Always).await;
    let mut requests = 0;
    let asked_twice = async {
        while requests < 2 {
            match relay.select_next_some().await {
                SwarmEvent::Behaviour(FakeRelayEvent::Hop(Event::Message {
                    message: Message::Request { channel, .. },
                    ..
                })) => {
                    requests += 1;
                    relay.behaviour_mut().hop.send_response(channel, ()).unwrap();
                }
                SwarmEvent::ConnectionClosed { .. } => panic!("the node has closed the connection"),
                _ => {}
            }
        }
    };
    tokio::time::timeout(LIMIT, asked_twice).await.expect("the node does not ask again");
    assert_eq!(node.p2p.status().await.unwrap().reach.relays, []);
}
