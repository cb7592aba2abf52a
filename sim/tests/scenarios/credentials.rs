//! Bids that require a credential.

use serde_json::Value;
use sublet_sim::{credentials, sleep};

use crate::{answering, id_of, scenario};

#[test]
fn a_provider_gets_such_bids_only_until_its_credential_is_revoked() {
    scenario(async |world| {
        world.provider("ada", "").await?;
        let (certified, buyer) = ([world.provider("ben", "").await?], world.buyer("kim", "").await?);
        let required = credentials(&buyer, &certified).await?;
        let lease = buyer.rent("web", required.clone()).await?;
        world.until_running(lease).await?;
        assert_eq!(world.lease(lease).provider, certified[0].node.address);
        let issued = id_of(&buyer.node.get::<Value>("credentials").await?[0]);
        buyer.node.post(&format!("credentials/{issued}/revoke"), Value::Null).await?;
        let refused = buyer.rent("db", required).await?;
        sleep(130).await;
        assert_eq!((world.lease(refused).opened_at, answering(world).len()), (0, 1));
        Ok(())
    });
}
