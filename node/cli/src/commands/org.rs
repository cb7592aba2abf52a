//! `sublet org`: organisations, whose roles their members have.

use alloy_primitives::Address;
use clap::Subcommand;
use sublet_api::types::{NewCouncil, OrganisationInfo, SetMember};

use crate::{
    context::Context,
    output::note,
    table::{Facts, Table},
};

/// Make, list, change.
#[derive(Debug, Subcommand)]
pub(crate) enum Org {
    /// Create an organisation and print its address.
    ///
    /// Roles can be granted to an organisation as to an account.
    Create {
        /// Address of a signer, to create a multisig organisation (repeatable).
        ///
        /// Its members are the accounts that its signers approve.
        #[arg(long = "signer", value_name = "ADDRESS")]
        signers: Vec<Address>,
        /// Number of signers that must approve a member; by default all.
        #[arg(long, value_name = "N", requires = "signers")]
        needed: Option<u8>,
    },
    /// List the organisations that you created.
    List,
    /// Show an organisation's owner and members.
    Show {
        /// The organisation's address.
        organisation: Address,
    },
    /// Add a member, who gains the organisation's roles.
    Add {
        /// The organisation's address.
        organisation: Address,
        /// The member's account, as shown by its `sublet wallet address`.
        account: Address,
    },
    /// Approve a member of a multisig organisation.
    ///
    /// Run this as one of its signers. The account becomes a member once enough signers have approved it.
    Agree {
        /// The multisig organisation's address.
        organisation: Address,
        /// The member's account.
        account: Address,
        /// Withdraw your approval.
        #[arg(long)]
        undo: bool,
    },
    /// Remove a member.
    ///
    /// Connections that rely on the organisation's roles are closed within one block. Members can remove themselves.
    Remove {
        /// The organisation's address.
        organisation: Address,
        /// The member's account.
        account: Address,
    },
}

impl Org {
    pub(crate) async fn run(self, context: &Context) -> anyhow::Result<()> {
        let client = context.client()?;
        let set = async |organisation: Address, account, member| {
            note("waiting for the chain…");
            let body = SetMember { account, member };
            client.set_member(organisation, &body).await
        };
        let shown: OrganisationInfo = match self {
            Self::Create { signers, needed } => {
                note("waiting for the chain…");
                let made: OrganisationInfo = if signers.is_empty() {
                    client.create_organisation().await?
                } else {
                    let needed = needed.or(u8::try_from(signers.len()).ok()).unwrap_or(u8::MAX);
                    client.create_multisig(&NewCouncil { signers, needed }).await?
                };
                return context.output.print(&made, |made| made.organisation.to_string());
            }
            Self::List => {
                let all = client.organisations().await?;
                return context.output.print(&all, |all| {
                    let table = Table::of(all).column("organisation", |one| one.organisation);
                    table.column("members", |one| one.members.len()).to_string()
                });
            }
            Self::Show { organisation } => client.organisation(organisation).await?,
            Self::Add { organisation, account } => set(organisation, account, true).await?,
            Self::Agree { organisation, account, undo } => {
                note("waiting for the chain…");
                let body = SetMember { account, member: !undo };
                client.agree_to_member(organisation, &body).await?
            }
            Self::Remove { organisation, account } => set(organisation, account, false).await?,
        };
        context.output.print(&shown, |shown| {
            let list = |all: &[Address]| match all {
                [] => "none".to_owned(),
                all => all.iter().map(ToString::to_string).collect::<Vec<_>>().join(" "),
            };
            let has_signers = !shown.signers.is_empty();
            Facts::of("organisation", shown.organisation)
                .rows("owner", (!has_signers).then_some(shown.owner))
                .rows("signers", has_signers.then(|| format!("{} of {}", shown.needed, list(&shown.signers))))
                .row("members", list(&shown.members))
        })
    }
}
