//! A new home on a well-known chain.

use sublet_base::home::Home;
use sublet_chain::Finality;
use sublet_daemon::config::Config;
use sublet_tests::{command::succeed, sublet_binary};

use crate::support::instant_market;

#[tokio::test]
async fn init_takes_the_chains_preset_unless_flags_say_otherwise() {
    let (_anvil, mut deployment, _) = instant_market().await;
    for (chain_id, flags, expected) in [
        (137, &[][..], (2, 24, Finality::Finalized)),
        (137, &["--confirmations", "2"], (2, 2, Finality::Depth)),
        (137, &["--poll", "1s"], (1, 24, Finality::Finalized)),
        (31_337, &[], (1, 2, Finality::Depth)),
    ] {
        let dir = tempfile::tempdir().unwrap();
        let (file, home) = (dir.path().join("deployment.json"), Home::new(dir.path().join("home")));
        deployment.chain_id = chain_id;
        deployment.write(&file).unwrap();
        let args = [&["init", "--deployment", file.to_str().unwrap()], flags].concat();
        succeed(&sublet_binary().unwrap(), home.path(), &args).await.unwrap();
        let chain = Config::load(&home).unwrap().chain;
        assert_eq!((chain.poll.as_secs(), chain.confirmations, chain.finality), expected, "{flags:?}");
    }
}
