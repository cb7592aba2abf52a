//! The transactions that grant roles, and that make organisations and their members.

use alloy_primitives::{Address, B256};
use sublet_chain::{Call, Grant, TxReport};
use sublet_core::{EngineError, error::AccessError};

use super::Grants;

impl Grants {
    /// Gives an account roles on a lease, in place of those that it had.
    ///
    /// # Errors
    /// The lease is not this account's or is over, the network has no such contract, or the transaction fails.
    pub async fn grant_roles(
        &self,
        lease: B256,
        account: Address,
        grant: Grant,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Grant { lease, account, grant }).await?)
    }

    /// Takes an account's roles on a lease back: ours, or our own on another's.
    ///
    /// # Errors
    /// As [`Grants::grant_roles`].
    pub async fn revoke_roles(&self, lease: B256, account: Address) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Revoke { lease, account }).await?)
    }

    /// Makes an organisation of this account's, and gives its address.
    ///
    /// # Errors
    /// The network has no such contract, or the transaction fails.
    pub async fn create_organisation(&self) -> Result<Address, EngineError> {
        self.made_organisation(Call::CreateOrganisation).await
    }

    async fn made_organisation(&self, call: Call) -> Result<Address, EngineError> {
        let report = self.core.account.execute(call).await?;
        // It belongs to the key that has sent the transaction.
        let made = self.core.chain.organisations_of(self.core.account.key()).await?;
        let found = made.into_iter().find(|(_, tx)| *tx == report.hash);
        found
            .map(|(organisation, _)| organisation)
            .ok_or_else(|| EngineError::from(AccessError::OrganisationUnseen))
    }

    /// Makes an organisation whose members are those to whom `needed` of `signers` agree, and gives its address.
    ///
    /// # Errors
    /// As [`Grants::create_organisation`].
    pub async fn create_council(&self, signers: Vec<Address>, needed: u8) -> Result<Address, EngineError> {
        self.made_organisation(Call::CreateCouncil { signers, needed }).await
    }

    /// Says whether this node's key, a signer of a council, agrees to a member.
    ///
    /// # Errors
    /// It is no signer, or as [`Grants::create_organisation`].
    pub async fn agree(
        &self,
        council: Address,
        member: Address,
        agrees: bool,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::Agree { council, member, agrees }).await?)
    }

    /// Takes a member into an organisation, or lets it go.
    ///
    /// # Errors
    /// The organisation is not this account's, or as [`Grants::create_organisation`].
    pub async fn set_member(
        &self,
        organisation: Address,
        member: Address,
        is_member: bool,
    ) -> Result<TxReport, EngineError> {
        Ok(self.core.account.execute(Call::SetMember { organisation, member, is_member }).await?)
    }
}
