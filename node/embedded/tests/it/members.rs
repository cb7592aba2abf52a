//! Founding a market.

use alloy_primitives::B256;
use sublet_base::home::Home;
use sublet_embedded::{Credit, Embedded, Error, Files, create};
use sublet_market::amount::BASE_UNITS_PER_CTK as CTK;

use crate::support::{HOST, key};

#[tokio::test]
async fn founding_deploys_the_contracts_pays_the_first_member_and_can_be_repeated_until_it_is_complete() {
    let dir = tempfile::tempdir().unwrap();
    let (home, first) = (Home::new(dir.path()), ("ada", HOST, key(2).address()));
    let found = async |credit| Box::pin(create(&home, "lab", first, Credit::monthly(credit))).await;
    let said = found(u128::MAX).await.unwrap_err().to_string();
    assert!(said.contains("are left to hand out") && !Files::of(&home).has_joined(), "{said}");

    found(100 * CTK).await.unwrap();
    assert!(matches!(found(1).await, Err(Error::OtherMarket)));
    let market = Embedded::open(&home).unwrap();
    let roster = market.roster();
    let ada = roster.named("ada").unwrap();
    assert_eq!((roster.host, ada.monthly, ada.granted), (Some(HOST), 100 * CTK, 100 * CTK));
    assert_eq!(market.usage().await.unwrap().1, 999_900 * CTK);

    let other_host = market.replica().append((&key(1), B256::ZERO), 0, &[]);
    assert!(matches!(other_host, Err(Error::NotHost)));
}
