//! `make demo`: tells the story of a trade, writes reports/demo.json, leaves nothing behind.

use std::{os::unix::process::CommandExt as _, path::PathBuf, process::ExitCode};

use anyhow::Context as _;
use clap::Args;
use sublet::{
    devnet::{DEVNET_PARAMS, DevChain as _, Development, Devnet, DevnetOptions},
    offline::how_to_play,
};
use sublet_api::types::ConsoleLink;
use sublet_tests::{
    demo::{Facts, rent_debian, run_container, tell},
    images,
    network::{Ended, Tale, conclude, with_network},
    outside::{Internet, on_host},
    reach::{Homes, enter_if_allowed},
    story::{Story, complain, say},
    write_report,
};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// Keep the network running afterwards until Ctrl-C, and print how to use it.
    #[arg(long)]
    keep: bool,
    /// Put the buyer and the provider that it finds behind home routers, where this host allows that: as root.
    #[arg(long, conflicts_with = "keep")]
    routers: bool,
    /// Then rent a whole Debian, which installs a package from a mirror: some minutes under software emulation.
    #[arg(long, conflicts_with_all = ["keep", "routers"])]
    debian: bool,
    /// Then run a container, and fetch its page: some minutes under software emulation.
    #[arg(long, conflicts_with_all = ["keep", "routers", "debian"])]
    container: bool,
}

impl Arguments {
    pub(crate) async fn run(self) -> ExitCode {
        if self.routers {
            enter_if_allowed();
        }
        conclude("demo", &run(self).await)
    }
}

async fn run(Arguments { keep, debian, container, .. }: Arguments) -> anyhow::Result<Ended> {
    let internet = if debian { Some(outside()?) } else { None };
    let (images, story, facts) = (images()?, Story::default(), Facts::default());
    let homes = Homes::new().unwrap_or_else(|error| {
        complain(&format!("all nodes are on one network: {error:#}"));
        None
    });
    let mut trade = OneTrade { keep, container, images, homes, internet, story, facts, kept: false };
    // Boxed: it carries all that is told.
    Box::pin(with_network("demo", &mut trade)).await
}

/// The internet of a host that this process is on; it runs itself again there.
fn outside() -> anyhow::Result<Internet> {
    if let Some(mut again) = on_host(std::env::args_os().skip(1))? {
        return Err(again.exec()).context("a Debian with a network needs user namespaces");
    }
    let mut internet = Internet::connect()?;
    internet.serve_packages()?;
    Ok(internet)
}

struct OneTrade {
    keep: bool,
    container: bool,
    images: PathBuf,
    /// Home routers, where this host allows that.
    homes: Option<Homes>,
    /// Where a Debian gets its packages, if one is rented.
    internet: Option<Internet>,
    story: Story,
    facts: Facts,
    /// The story is told and the network stays up for play: ending it is no interruption.
    kept: bool,
}

impl Tale<Development> for OneTrade {
    async fn start(&mut self, options: DevnetOptions) -> anyhow::Result<Devnet<Development>> {
        self.story
            .step("a development chain comes up and the contracts are deployed", bring_chain(options))
            .await
    }

    async fn tell(&mut self, net: &mut Devnet<Development>) -> anyhow::Result<()> {
        if let Some(homes) = &self.homes {
            homes.settle(net)?;
            say(
                "the buyer and the provider cleo are behind home routers of their own; ada and ben are public",
            )?;
        }
        let buyer = tell(net, self.homes.is_some(), &self.images, &mut self.story, &mut self.facts).await?;
        if self.internet.is_some() {
            rent_debian(net, &buyer, &self.images, &mut self.story).await?;
        }
        if self.container {
            run_container(net, &buyer, &self.images, &mut self.story).await?;
        }
        if self.keep {
            say(&format!("\n{}", how_to_play(net, &buyer)))?;
            let link: ConsoleLink = buyer.client()?.post("/v1/console/links", &()).await?;
            say(&format!("The buyer's console, for five minutes (later: sublet console):\n  {}", link.url))?;
            self.kept = true;
            std::future::pending::<()>().await;
        }
        Ok(())
    }

    fn close(&mut self, net: &Devnet<Development>, told: anyhow::Result<Ended>) -> anyhow::Result<Ended> {
        let verdict = match &told {
            Ok(Ended::Interrupted) if !self.kept => return told,
            Ok(_) => "ok",
            Err(_) => "failed",
        };
        let written = write_report("demo", &self.facts.report(&self.story, net, verdict));
        told?;
        let path = written?;
        // Nobody has to read it.
        let _ = say(&format!("\nreport: {}", path.display()));
        Ok(Ended::Told)
    }
}

async fn bring_chain(options: DevnetOptions) -> anyhow::Result<(Devnet<Development>, Vec<String>)> {
    let net = Development::begin(options, 0).await?;
    let gas: u64 = net.deploy_reports.iter().map(|report| report.gas_used).sum();
    let said = vec![
        format!("the embedded chain {} at {}", net.deployment.chain_id, net.chain.url()),
        format!("CloudToken {}", net.deployment.token),
        format!("Market     {}  (gas for all contracts {gas})", net.deployment.market),
        format!(
            "HOLD is {} s and NOTICE {} s on this devnet; a real market has minutes",
            DEVNET_PARAMS.hold, DEVNET_PARAMS.notice
        ),
    ];
    Ok((net, said))
}
