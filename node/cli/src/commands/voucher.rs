//! `sublet voucher`

use alloy_primitives::Address;
use clap::{Args, Subcommand};
use serde::Serialize;
use sublet_api::{
    client::ApiClient,
    payments::{NewVoucher, VoucherInfo},
    types::Amount,
};
use sublet_market::{Token, amount::format_duration};

use crate::{
    ask::confirm,
    context::Context,
    errors::Refused,
    offline::{
        rented::show::given_to,
        voucher_code::{Market, VoucherCode},
    },
    output::{Room, note},
    table::{Facts, Table},
    values::{self, time},
};

/// Make, list and take back vouchers.
#[derive(Debug, Subcommand)]
pub(crate) enum Voucher {
    /// Make a voucher of tokens in the wallet, and print its code.
    ///
    /// Whoever has the code joins with `sublet up --voucher CODE`, and needs neither tokens nor gas. The money can be spent only
    /// on leases, and what is left returns to the wallet. The code is shown once.
    Create(Create),
    /// List the vouchers that this account has paid for.
    List,
    /// Show the voucher that this home spends, or one that it has paid for.
    Show {
        /// The voucher's account, or its first digits.
        #[arg(value_name = "VOUCHER")]
        voucher: Option<String>,
    },
    /// End a voucher now, and take back what is left.
    ///
    /// Its running leases last as long as they are paid for.
    Revoke {
        /// The voucher's account, or its first digits.
        #[arg(value_name = "VOUCHER")]
        voucher: String,
        /// Skip the confirmation.
        #[arg(long, short)]
        yes: bool,
    },
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Its cap, for example `20`.
    #[arg(value_parser = values::some_amount, value_name = "AMOUNT")]
    amount: u128,
    /// How long it lasts.
    #[arg(long = "for", default_value = "30d", value_parser = values::duration, value_name = "DURATION")]
    valid_for: u32,
    /// The most that its holder can spend in a day.
    #[arg(long, value_parser = values::some_amount, value_name = "AMOUNT")]
    daily_limit: Option<u128>,
    /// Pay only this provider (repeatable). Without it, the holder can rent from itself and so cash the voucher.
    #[arg(long = "provider", value_parser = values::provider, value_name = "ADDRESS")]
    providers: Vec<Address>,
    /// The market's network file [default: the one that this home has joined by]. With a URL, the code is a short link.
    #[arg(long, value_name = "FILE|URL")]
    network: Option<String>,
    /// Skip the confirmation.
    #[arg(long, short)]
    yes: bool,
}

#[derive(Serialize)]
struct Created {
    code: String,
    #[serde(flatten)]
    voucher: VoucherInfo,
}

impl Voucher {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        match self {
            Self::Create(create) => create.run(context, &client).await,
            Self::List => context.output.print(&client.vouchers().await?, |all| {
                list(context.room(), &all.iter().map(|one| extended(context, one)).collect::<Vec<_>>())
            }),
            Self::Show { voucher: Some(text) } => {
                context.output.print(&find(&client, &text).await?, |one| describe(&extended(context, one)))
            }
            Self::Show { voucher: None } => {
                let none =
                    "this home spends no voucher: name one that it has paid for, from `sublet voucher list`";
                let held = client.held_voucher().await?.voucher.ok_or_else(|| Refused(none.into()))?;
                context.output.print(&held, |one| describe(&extended(context, one)))
            }
            Self::Revoke { voucher, yes } => {
                let before = find(&client, &voucher).await?;
                note!("ending the voucher {}; its holder cannot renew a machine after that", before.account);
                confirm(yes)?;
                context
                    .output
                    .print(&client.revoke_voucher(before.account).await?, |after| revoked(&before, after))
            }
        }
    }
}

impl Create {
    async fn run(self, context: &Context, client: &ApiClient) -> anyhow::Result<()> {
        let market = Market::of_sponsor(context, self.network.as_deref()).await?;
        let mut code = VoucherCode::generate(market, client.status().await?.node);
        let (amount, daily_limit) = (Amount(self.amount), self.daily_limit.map(Amount));
        note!("a voucher of {amount} from the wallet, for {}", format_duration(self.valid_for.into()));
        if self.providers.is_empty() {
            let pace = daily_limit.map_or_else(|| "at once".to_owned(), |limit| format!("at {limit} a day"));
            note!("  its holder can cash it {pace} by renting from itself: --provider prevents that");
        }
        confirm(self.yes)?;
        let Self { valid_for, providers, .. } = self;
        let new = NewVoucher { holder: code.holder(), amount, valid_for, daily_limit, providers };
        let voucher = client.create_voucher(&new).await?;
        code.account = voucher.account;
        note!(
            "made the voucher {}. Its code is not shown again; whoever has it runs `sublet up --voucher CODE`",
            voucher.account
        );
        context.output.print(&Created { code: code.encode()?, voucher }, |created| created.code.clone())
    }
}

async fn find(client: &ApiClient, text: &str) -> anyhow::Result<VoucherInfo> {
    let digits = text.trim_start_matches("0x").to_lowercase();
    let mut all = client.vouchers().await?;
    all.retain(|voucher| !digits.is_empty() && format!("{:x}", voucher.account).starts_with(&digits));
    let problem = if all.is_empty() { "is no voucher of this account" } else { "fits several vouchers" };
    let found = all.pop().filter(|_| all.is_empty());
    Ok(found.ok_or_else(|| Refused(format!("{text:?} {problem}: see `sublet voucher list`")))?)
}

fn revoked(before: &VoucherInfo, after: &VoucherInfo) -> String {
    let back = Amount(after.refunded.0.saturating_sub(before.refunded.0));
    if back.0 == 0 && after.free.0 >= Token::adopted().coin() {
        return format!(
            "the voucher has ended, but the token has not paid out its {}: revoke it again when the token is not paused and does \
             not block this account",
            after.free.about()
        );
    }
    format!("the voucher has ended, and {} is back in the wallet", back.about())
}

/// A rented node's voucher with a cap that has what `sublet context extend` has added.
fn extended(context: &Context, voucher: &VoucherInfo) -> VoucherInfo {
    let mut voucher = voucher.clone();
    voucher.cap = voucher.cap.max(given_to(context, voucher.account).unwrap_or_default());
    voucher
}

/// What leases have taken or still hold.
fn used(voucher: &VoucherInfo) -> Amount {
    Amount(voucher.cap.0.saturating_sub(voucher.free.0).saturating_sub(voucher.refunded.0))
}

fn end(voucher: &VoucherInfo) -> String {
    format!("{}{}", time(voucher.end), if voucher.ended { " (ended)" } else { "" })
}

fn list(room: Room, all: &[VoucherInfo]) -> String {
    let digits = if room.is_wide() { usize::MAX } else { 10 };
    Table::within(room, all)
        .column("voucher", |one| one.account.to_string().chars().take(digits).collect::<String>())
        .column("cap", |one| one.cap.about())
        .column("used", |one| used(one).about())
        .column("left", |one| one.free.about())
        .optional("refunded", 2, |one| one.refunded.about())
        .optional("ends", 1, end)
        .or("this account has paid for no voucher: make one with `sublet voucher create 20`")
}

fn describe(voucher: &VoucherInfo) -> Facts {
    let providers: Vec<String> = voucher.providers.iter().map(ToString::to_string).collect();
    let daily = |limit: Amount| format!("{} ({} can be spent now)", limit.about(), voucher.available.about());
    Facts::of("voucher", voucher.account)
        .row("sponsor", voucher.sponsor)
        .row("cap", voucher.cap.about())
        .row("used", used(voucher).about())
        .row("left", voucher.free.about())
        .row("daily limit", voucher.daily_limit.map_or_else(|| "none".to_owned(), daily))
        .row("ends", end(voucher))
        .row("providers", if providers.is_empty() { "any".to_owned() } else { providers.join(", ") })
}
