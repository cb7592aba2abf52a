//! Selling instances of AWS: the node generates the offers from `[provider.aws.selling]`.

use anyhow::Context as _;
use sublet_api::types::Amount;
use sublet_base::home::write_atomic;
use sublet_daemon::{config::Config, identity};
use sublet_market::{DEFAULT_BOND_SECONDS, limits::MAX_RAISED_BOND_SECONDS};

use super::{Plan, draft::Draft};
use crate::{
    commands::money::holdings,
    context::Context,
    errors::refuse,
    explicit::Explicit,
    offline::{aws, init::aws::AwsArgs, setup::Backend},
    output::note,
};

const SECTION: &str = "aws";

/// Writes the section, or those of its keys whose flags were typed.
pub(super) fn prepare(flags: &AwsArgs, explicit: &Explicit, draft: &mut Draft) -> anyhow::Result<()> {
    match (flags.settings()?, draft.get(&[SECTION, "region"])) {
        (Some(settings), None) => draft.add(&Backend::Aws(Box::new(settings)))?,
        (Some(settings), Some(region)) if region.as_str() != Some(&settings.region) => {
            refuse!(
                "this home sells in {region}: add another region to node.toml, as docs/providing/aws.md shows"
            );
        }
        (Some(settings), Some(_)) => {
            let wanted = toml::Value::try_from(settings)?;
            // A key that is absent from an existing table has a default of its own.
            let is_new =
                |path: &[&str]| path.split_last().is_some_and(|(_, table)| draft.get(table).is_none());
            let keys = flags.keys().map(|(flag, key)| (flag, [vec![SECTION], key].concat()));
            let due: Vec<_> = keys.iter().filter(|(flag, path)| explicit.has(flag) || is_new(path)).collect();
            for (_, path) in due {
                let value = path.iter().skip(1).try_fold(&wanted, |table, key| table.get(key));
                draft.set(path, value.cloned())?;
            }
        }
        (None, _) => {}
    }
    if draft.get(&[SECTION, "selling"]).is_none() {
        refuse!(
            "AWS bills in dollars, so the node must know what one is worth: pass --aws with --aws-dollar AMOUNT, or with \
             --aws-dollar feed on a market that has a price feed"
        );
    }
    Ok(())
}

/// Adds the IAM policy to the error of a check. `sublet provider aws policy` knows no draft.
pub(super) fn with_policy(context: &Context, draft: &Draft, error: anyhow::Error) -> anyhow::Error {
    let path = context.home.path().join("aws-policy.json");
    let write = || {
        let policy = draft.provider()?.aws.context("there is no [provider.aws]")?.iam_policy()?;
        anyhow::Ok(write_atomic(&path, &serde_json::to_string_pretty(&policy)?, 0o600)?)
    };
    match write() {
        Ok(()) => anyhow::anyhow!("{error:#}. The node's IAM user needs the policy in {}", path.display()),
        Err(_) => error,
    }
}

/// What `sublet provider aws plan` would show.
pub(super) async fn plan(context: &Context, config: &Config) -> anyhow::Result<Plan> {
    let provider = config.provider.as_ref().context("node.toml has no [provider] section")?;
    let settings = provider.aws.as_ref().context("node.toml has no [provider.aws] section")?;
    let account =
        context.sdk.account(settings, identity::owner(&context.home, config)?, provider.aws_sev_snp)?;
    let mut estimates = account.estimates().await?;
    if settings.selling.iter().any(|selling| selling.follows_feed()) {
        Box::pin(aws::convert(context, &mut estimates)).await?;
    }
    let listings = || estimates.iter().map(|estimate| &estimate.listing);
    if listings().all(|one| one.left == 0 && one.running == 0) {
        note(aws::plan(&estimates));
        refuse!(
            "the account has room for no instance: raise its vCPU quota, --aws-max-instances or --aws-dollars-a-day"
        );
    }
    let floor = Box::pin(holdings(context)).await?.floor.0;
    let with_bond = |rate: Option<u128>, seconds: u32| {
        Amount(floor.saturating_add(rate.unwrap_or(0).saturating_mul(seconds.into())))
    };
    let all = listings().map(|one| u128::from(one.price_per_second).saturating_mul(one.left.into()));
    let one = listings().map(|one| u128::from(one.price_per_second)).min();
    let bonds = (
        with_bond(all.reduce(u128::saturating_add), MAX_RAISED_BOND_SECONDS),
        with_bond(one, DEFAULT_BOND_SECONDS),
    );
    let text =
        format!("{}\nAWS bills you a few minutes for a trial boot of each new image", aws::plan(&estimates));
    Ok(Plan { text, card: None, bonds })
}
