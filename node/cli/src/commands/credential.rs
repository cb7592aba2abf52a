//! `sublet id` and `sublet credential`: who is who, and who says so.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use anyhow::Context as _;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::{Map, Value};
use sublet_api::{
    client::ApiClient,
    types::{AddCredential, CredentialInfo, Identity, IssueCredential, PresentCredential},
};
use sublet_base::{text_file, wall};
use sublet_identity::{
    Claim, Credential, Did, Expected, MAX_JWT_BYTES, Presentation, Refusal, Requirements, WebKeys,
    issuer_name, web_issuers,
};

use crate::{
    context::Context,
    errors::Refused,
    ids,
    offline::credentials::{Revocations, web_keys},
    output::{Room, note},
    table::{Facts, Table},
    values::{self, Id, time},
};

/// Who this node is.
#[derive(Debug, Subcommand)]
pub(crate) enum IdCommand {
    /// Show the DID documents of the account and the node.
    ///
    /// Also prints the credentials that link the two.
    Show,
}

/// What credentials of a provider must say.
#[derive(Debug, Clone, Args)]
#[command(group = clap::ArgGroup::new("claims").args(["require", "energy"]).multiple(true))]
pub(crate) struct RequireArgs {
    /// Require a claim in a valid credential of the provider, such as certification=iso27001 (repeatable).
    #[arg(long, value_name = "CLAIM=VALUE", requires = "issuer", help_heading = "Machine")]
    require: Vec<Claim>,
    /// Require an energy source, such as renewable; short for --require energy=KIND.
    #[arg(long, value_name = "KIND", requires = "issuer", help_heading = "Machine")]
    energy: Option<String>,
    /// DID of a trusted credential issuer (repeatable).
    #[arg(long, value_name = "DID", requires = "claims", help_heading = "Machine")]
    issuer: Vec<Did>,
}

impl RequireArgs {
    pub(crate) fn requirements(&self) -> Requirements {
        let energy = self.energy.clone().map(|value| Claim { name: "energy".to_owned(), value });
        Requirements {
            claims: self.require.iter().cloned().chain(energy).collect(),
            issuers: self.issuer.clone(),
        }
    }
}

/// Issue, keep, show, check, revoke.
#[derive(Debug, Subcommand)]
pub(crate) enum CredentialCommand {
    /// Issue and print a credential signed by this wallet.
    ///
    /// Its subject can present it to others.
    Issue(Issue),
    /// Import a credential that was issued to this account.
    ///
    /// It can then be named in offers and presented to others.
    Add {
        /// The credential file, or `-` for standard input.
        file: PathBuf,
    },
    /// List the credentials issued by this node or held by its account.
    List,
    /// Show a credential's claims.
    Show {
        /// Credential id or id prefix.
        #[arg(value_name = "ID")]
        credential: Id,
    },
    /// Verify a credential or presentation.
    ///
    /// Checks the signature, validity period and revocation status, for any issuer. Does not need a running node.
    Verify(Verify),
    /// Print a presentation of one of this account's credentials.
    ///
    /// It is valid for one audience and for ten minutes.
    Present {
        /// Credential id or id prefix.
        #[arg(value_name = "ID")]
        credential: Id,
        /// The verifier: its DID, or any name that it uses for itself.
        #[arg(long, value_name = "NAME")]
        audience: String,
        /// The challenge that the verifier sent.
        #[arg(long, value_name = "TEXT")]
        nonce: String,
        /// Name of a hidden claim to disclose (repeatable).
        #[arg(long, value_name = "CLAIM")]
        disclose: Vec<String>,
    },
    /// Revoke a credential that this wallet issued.
    ///
    /// Revocation is permanent, and costs one small transaction.
    Revoke {
        /// Credential id or id prefix.
        #[arg(value_name = "ID")]
        credential: Id,
    },
}

/// What to say of whom.
#[derive(Debug, Args)]
pub(crate) struct Issue {
    /// The subject: an account address or a DID.
    #[arg(long, value_name = "ADDRESS|DID")]
    to: String,
    /// A claim, such as region=eu-north-1.
    ///
    /// Repeat a name to give the claim several values.
    #[arg(long = "claim", value_name = "NAME=VALUE", required = true)]
    claims: Vec<Claim>,
    /// The credential's type.
    #[arg(long, default_value = "ProviderCredential", value_name = "NAME")]
    kind: String,
    /// How long the credential is valid.
    #[arg(long = "for", default_value = "365d", value_parser = values::duration, value_name = "DURATION")]
    valid_for: u32,
    /// Hide the claims, for selective disclosure.
    ///
    /// The subject chooses which claims to disclose to each verifier. Use this for personal data.
    #[arg(long)]
    private: bool,
}

/// What to check, and what it must be.
#[derive(Debug, Args)]
pub(crate) struct Verify {
    /// The credential file, or `-` for standard input.
    file: PathBuf,
    /// DID of a trusted issuer (repeatable); by default any issuer is accepted.
    #[arg(long, value_name = "DID")]
    issuer: Vec<Did>,
    /// The expected subject.
    #[arg(long, value_name = "DID")]
    subject: Option<Did>,
    /// The expected audience of a presentation.
    #[arg(long, value_name = "NAME", requires = "nonce")]
    audience: Option<String>,
    /// The challenge that was sent to the presenter.
    #[arg(long, value_name = "TEXT", requires = "audience")]
    nonce: Option<String>,
    /// Skip the revocation check on the chain.
    #[arg(long)]
    offline: bool,
}

/// What was found to hold.
#[derive(Debug, Serialize)]
struct Verified {
    issuer: String,
    subject: Did,
    kind: String,
    claims: Map<String, Value>,
    valid_from: u64,
    valid_until: Option<u64>,
    /// Whether the chain was asked if it was revoked.
    on_chain: bool,
}

impl IdCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let Self::Show = self;
        let identity = context.client()?.identity().await?;
        context.output.print(&identity, |identity| {
            let document = |value: &Value| serde_json::to_string_pretty(value).unwrap_or_default();
            let Identity { account, node, vouchers } = identity;
            format!(
                "account  {}\nnode     {}\n\n{}\n\n{}\n\nThe credentials that link them, for `sublet credential verify`:\n\n{}",
                account.did,
                node.did,
                document(&account.document),
                document(&node.document),
                vouchers.join("\n\n")
            )
        })
    }
}

impl CredentialCommand {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        match self {
            Self::Issue(issue) => issue.run(context).await,
            Self::Verify(verify) => verify.run(context).await,
            Self::Add { file } => {
                let body = AddCredential { jwt: read(&file)? };
                let added = context.client()?.add_credential(&body).await?;
                context.output.print(&added, |added| {
                    let next = if sublet_identity::hides_claims(&added.jwt) {
                        format!("show some of its claims:  sublet credential present {} …", added.id)
                    } else {
                        format!("let buyers see it:  sublet offer post --trait {} …", added.named)
                    };
                    format!("{}\n\n{next}", described(added))
                })
            }
            Self::List => {
                let all = context.client()?.credentials().await?;
                context.output.print(&all, |all| list(context.room(), all))
            }
            Self::Show { credential } => {
                context.output.print(&find(&context.client()?, &credential).await?, described)
            }
            Self::Present { credential, audience, nonce, disclose } => {
                let client = context.client()?;
                let id = find(&client, &credential).await?.id;
                let body = PresentCredential { audience, nonce, disclose };
                context.output.print(&client.present_credential(id, &body).await?, |shown| shown.jwt.clone())
            }
            Self::Revoke { credential } => {
                let client = context.client()?;
                let id = find(&client, &credential).await?.id;
                let done = client.revoke_credential(id).await?;
                context.output.print(&done, |done| match done.tx {
                    Some(tx) => format!("credential {id} is revoked by {tx}"),
                    None => format!("credential {id} was revoked already"),
                })
            }
        }
    }
}

impl Issue {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        let mut said: BTreeMap<String, Vec<Value>> = BTreeMap::new();
        for Claim { name, value } in self.claims {
            said.entry(name).or_default().push(value.into());
        }
        let one_or_all = |mut values: Vec<Value>| match values.len() {
            1 => values.remove(0),
            _ => Value::Array(values),
        };
        let claims = said.into_iter().map(|(name, values)| (name, one_or_all(values))).collect();
        let body = IssueCredential {
            subject: self.to,
            kind: self.kind,
            claims,
            valid_for: self.valid_for.into(),
            private: self.private,
        };
        let issued = context.client()?.issue_credential(&body).await?;
        note!(
            "issued {} about {}: send it to the subject, who runs `sublet credential add FILE`",
            issued.id,
            issued.subject
        );
        context.output.print(&issued, |issued| issued.jwt.clone())
    }
}

impl Verify {
    async fn run(self, context: &Context) -> anyhow::Result<()> {
        let jwt = read(&self.file)?;
        let chain = if self.offline { None } else { Some(Revocations::connect(context).await?) };
        let now = chain.as_ref().map_or_else(wall::unix_seconds, Revocations::now);
        let expected = Expected { issuers: &self.issuer, subject: self.subject, now };
        let mut verified = Vec::new();
        let keys = web_keys(context, &jwt, &self.issuer).await?;
        let refused = |refusal: Refusal| {
            let text = format!("{refusal} ({})", refusal.code());
            Refused(
                web_issuers(&jwt)
                    .iter()
                    .fold(text, |text, name| text.replace(&name.did().to_string(), &name.to_string())),
            )
        };
        for credential in self.credentials(&jwt, now, &keys).map_err(refused)? {
            credential.check(&expected).map_err(refused)?;
            if let Some(chain) = &chain {
                chain.check(&credential).await?.map_err(refused)?;
            }
            let Credential { issuer, subject, kind, claims, valid_from, valid_until, .. } = credential;
            let on_chain = chain.is_some();
            let issuer = issuer_name(&jwt, issuer);
            verified.push(Verified { issuer, subject, kind, claims, valid_from, valid_until, on_chain });
        }
        context.output.print(&verified, |verified| verified.iter().map(told).collect::<Vec<_>>().join("\n\n"))
    }

    /// That of the file, or those of a presentation.
    fn credentials(&self, jwt: &str, now: u64, keys: &WebKeys) -> Result<Vec<Credential>, Refusal> {
        if let (Some(audience), Some(nonce)) = (&self.audience, &self.nonce) {
            let shown = Presentation::read_with(jwt, audience, nonce, now, keys)?;
            return Ok(shown.credentials.into_iter().map(|(_, credential)| credential).collect());
        }
        if sublet_identity::is_presentation(jwt) {
            let text = "this is a presentation: pass the expected --audience and --nonce";
            return Err(Refusal::Malformed(text.into()));
        }
        Ok(vec![Credential::read_with(jwt, keys)?])
    }
}

/// The text of a file that somebody has sent, without the line's end.
fn read(file: &Path) -> anyhow::Result<String> {
    let text = text_file::read_or_stdin(file, MAX_JWT_BYTES + 64)
        .with_context(|| format!("cannot read the credential in {}", file.display()))?;
    Ok(text.trim().to_owned())
}

async fn find(client: &ApiClient, text: &str) -> anyhow::Result<CredentialInfo> {
    let found = ids::find(text, client.credentials().await?, |one| one.id)?;
    Ok(found.ok_or_else(|| {
        Refused(format!("this node has no credential {text}: see `sublet credential list`"))
    })?)
}

fn said(claims: &Map<String, Value>) -> String {
    let plain = |value: &Value| value.as_str().map_or_else(|| value.to_string(), ToOwned::to_owned);
    let each = claims.iter().flat_map(|(name, value)| {
        let values =
            value.as_array().map_or_else(|| vec![plain(value)], |all| all.iter().map(plain).collect());
        values.into_iter().map(move |value| format!("{name}={value}"))
    });
    each.collect::<Vec<_>>().join(" ")
}

fn until(valid_until: Option<u64>) -> String {
    valid_until.map_or_else(|| "for good".to_owned(), time)
}

fn told(verified: &Verified) -> String {
    let facts = Facts::of("issuer", &verified.issuer)
        .row("subject", verified.subject)
        .row("says", said(&verified.claims))
        .row("valid until", until(verified.valid_until))
        .rows("not checked", (!verified.on_chain).then_some("whether it was revoked"));
    format!("the {} is valid\n{facts}", verified.kind)
}

fn described(one: &CredentialInfo) -> Facts {
    Facts::of("id", one.id)
        .row("kind", &one.kind)
        .row("issuer", &one.issuer)
        .row("subject", &one.subject)
        .row("says", said(&one.claims))
        .row("valid until", until(one.valid_until))
        .row("in offers", &one.named)
        .rows("revoked", one.revoked.then_some("yes"))
}

fn list(room: Room, all: &[CredentialInfo]) -> String {
    let id = ids::listed(all.iter().map(|one| one.id), room);
    let none =
        "no credentials: issue one with `sublet credential issue`, or add one with `sublet credential add`";
    Table::within(room, all)
        .column("id", |one| id(one.id))
        .column("says", |one| said(&one.claims))
        .optional("valid until", 1, |one| if one.revoked { "revoked".into() } else { until(one.valid_until) })
        .optional("issuer", 2, |one| &one.issuer)
        .optional("subject", 3, |one| &one.subject)
        .or(none)
}
