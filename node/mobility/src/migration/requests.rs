//! Routes other nodes' migration requests to the buyer or provider engine.

use alloy_primitives::B256;
use sublet_core::moves::{Request, answer_with};
use sublet_market::{
    MoveAnswer, MoveRequest,
    inquiry::{Inquiry, Reply},
};
use sublet_p2p::TunnelStream;
use sublet_provider::{Provider, inquiries};

use super::{Migrations, evacuate::Evacuation};

impl Migrations {
    /// Answers what the peer `node` asks for because a machine moves.
    pub async fn take(
        &self,
        provider: Option<&Provider>,
        node: B256,
        request: Request,
        mut stream: TunnelStream,
    ) {
        let request = match request {
            Request::Move(request) => request,
            Request::Inquiry(inquiry) => return self.take_inquiry(provider, node, inquiry, stream).await,
        };
        let answer = match (request, provider) {
            (MoveRequest::Evacuate { lease }, _) => {
                Box::pin(self.evacuate(node, lease, Evacuation::Move)).await
            }
            (MoveRequest::Replace { lease }, _) => {
                Box::pin(self.evacuate(node, lease, Evacuation::Replace)).await
            }
            (request, Some(provider)) => {
                return self.host.take_migration(&provider.machines, node, request, stream).await;
            }
            (_, None) => MoveAnswer::Refused("this node runs no machines".to_owned()),
        };
        answer_with(&mut stream, &answer).await;
    }

    async fn take_inquiry(
        &self,
        provider: Option<&Provider>,
        node: B256,
        inquiry: Inquiry,
        mut stream: TunnelStream,
    ) {
        let as_buyer = match &inquiry {
            Inquiry::Maintenance(notice) => Some(self.buyer.notices.take_notice(node, notice)),
            Inquiry::Window(notice) => Some(self.buyer.notices.take_window(node, notice)),
            Inquiry::Isolation { lease, isolated } => {
                Some(self.buyer.notices.take_isolation(node, *lease, *isolated))
            }
            Inquiry::LeaseChanged { lease } => {
                sublet_core::hints::take(&self.core, node, *lease);
                Some(Reply::Noted)
            }
            Inquiry::StopNotice { lease } => {
                self.buyer.stop_notice(*lease).ok().flatten().map(Reply::Stopped)
            }
            _ => None,
        };
        if let Some(reply) = as_buyer {
            return answer_with(&mut stream, &reply).await;
        }
        let Some(provider) = provider else {
            return answer_with(&mut stream, &Reply::Refused("this node runs no machines".to_owned())).await;
        };
        let source = self.host.source(&provider.machines);
        match inquiry {
            Inquiry::ImageFiles { order, digest } => source.serve_image(node, &order, &digest, stream).await,
            Inquiry::Image { lease } => match source.image_of(node, lease).await {
                Ok(reply) => answer_with(&mut stream, &reply).await,
                Err(no) => answer_with(&mut stream, &no).await,
            },
            other => inquiries::answer(&self.core.store, node, other, stream).await,
        }
    }
}
