//! What `sol!` makes of the committed ABI files. Docs and style of this code are the macro's, not ours.
#![allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss
)]

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Market,
    "../abi/Market.json"
);

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Migrations,
    "../abi/Migrations.json"
);

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    CloudToken,
    "../abi/CloudToken.json"
);

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Ledger,
    "../abi/Ledger.json"
);

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Credentials,
    "../abi/Credentials.json"
);

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Access,
    "../abi/Access.json"
);
/// Each in a module of its own: their ABIs name some structs of each other.
pub mod infra {
    alloy::sol! {
        /// `IApplication.Artifact`, which the contract keeps without looking into it.
        #[derive(Debug, PartialEq, Eq)]
        struct Artifact {
            bytes32 name;
            bytes32 sha256Digest;
            string kind;
            string uri;
        }
    }

    pub mod application {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Application,
            "../abi/Application.json"
        );
    }

    pub mod governance {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Governance,
            "../abi/Governance.json"
        );
    }

    pub mod treasury {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Treasury,
            "../abi/Treasury.json"
        );
    }

    pub mod factory {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Infra,
            "../abi/Infra.json"
        );
    }
}

alloy::sol!(
    #[sol(rpc)]
    #[derive(Debug, PartialEq, Eq)]
    Validators,
    "../abi/Validators.json"
);

alloy::sol!(
    #[derive(Debug, PartialEq, Eq)]
    KeyReleases,
    "../abi/KeyReleases.json"
);

/// Apart: it has types of `IValidators` too.
pub(crate) mod service {
    alloy::sol!(
        #[sol(rpc)]
        #[derive(Debug, PartialEq, Eq)]
        Sla,
        "../abi/Sla.json"
    );
}

/// The second versions. Calls that the first ones have too are the same on the wire.
pub(crate) mod second {
    pub mod validators2 {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Validators2,
            "../abi/Validators2.json"
        );
    }

    pub mod sla2 {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Sla2,
            "../abi/Sla2.json"
        );
    }

    pub mod treasury2 {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Treasury2,
            "../abi/Treasury2.json"
        );
    }

    pub mod application2 {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Application2,
            "../abi/Application2.json"
        );
    }

    pub mod infra2 {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Infra2,
            "../abi/Infra2.json"
        );
    }
}

/// Each in a module of its own: their ABIs name structs of the Market.
pub(crate) mod payments {
    pub mod deposits {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Deposits,
            "../abi/Deposits.json"
        );
    }

    pub mod vouchers {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Vouchers,
            "../abi/Vouchers.json"
        );
    }

    pub mod reservations {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Reservations,
            "../abi/Reservations.json"
        );
    }

    pub mod reclaims {
        alloy::sol!(
            #[derive(Debug, PartialEq, Eq)]
            Reclaims,
            "../abi/Reclaims.json"
        );
    }
}
