//! `[wallet.aws]`

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::KmsError;

/// Where KMS is and who asks: the table `[wallet.aws]` of the node's configuration file. The keys are those of
/// `[provider.aws]`.
///
/// Without `profile` and `credentials_file`, credentials come from AWS's standard chain: environment, profile files,
/// container or instance role.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KmsAccess {
    /// The key's region, such as `"eu-north-1"`. It is required unless `kms_key` is an ARN, which names the region.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// An endpoint to use instead of the region's, for private endpoints and tests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "URL"))]
    pub endpoint_url: Option<String>,
    /// The profile in the credential files. Without it, `AWS_PROFILE` or `default` is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub profile: Option<String>,
    /// If set, the only source of credentials. Otherwise AWS's standard credential chain is used.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "path"))]
    pub credentials_file: Option<PathBuf>,
}

impl KmsAccess {
    /// The region in which `key` is: the configured one, or the one in the key's ARN.
    ///
    /// # Errors
    /// [`KmsError::Configuration`] when neither says it, when they differ, and for texts that are no region.
    pub fn region_of(&self, key: &str) -> Result<String, KmsError> {
        let wrong = |problem: String, remedy: &str| {
            Err(KmsError::Configuration { problem, remedy: remedy.to_owned() })
        };
        // arn:aws:kms:REGION:ACCOUNT:key/ID
        let of_arn = key.strip_prefix("arn:").and_then(|rest| rest.split(':').nth(2));
        let region = match (self.region.as_deref(), of_arn) {
            (Some(set), Some(named)) if set != named => {
                let problem = format!("wallet.aws.region is {set} and the key's ARN says {named}");
                return wrong(problem, "leave the region out, or name the key of that region");
            }
            (Some(region), _) | (None, Some(region)) => region,
            (None, None) => {
                let problem = format!("the region of the key {key} is not known");
                return wrong(
                    problem,
                    "set region = \"eu-north-1\" in [wallet.aws] (`sublet init --kms-region`), or name the key by its ARN",
                );
            }
        };
        let plain = region.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-');
        if region.is_empty() || !plain {
            return wrong(format!("{region:?} is not a region"), "for example \"eu-north-1\"");
        }
        Ok(region.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ARN: &str = "arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab";

    fn region(set: Option<&str>, key: &str) -> Result<String, KmsError> {
        let access = KmsAccess { region: set.map(ToOwned::to_owned), ..KmsAccess::default() };
        access.region_of(key)
    }

    #[test]
    fn the_region_is_the_configured_one_or_that_of_the_arn() {
        assert_eq!(region(Some("eu-north-1"), "alias/wallet").unwrap(), "eu-north-1");
        assert_eq!(region(None, ARN).unwrap(), "eu-west-1");
        assert_eq!(region(Some("eu-west-1"), ARN).unwrap(), "eu-west-1");
        for (set, key, expected) in [
            (None, "alias/wallet", "region = \"eu-north-1\" in [wallet.aws]"),
            (Some("us-east-1"), ARN, "the key's ARN says eu-west-1"),
            (Some("EU north"), "alias/wallet", "not a region"),
        ] {
            let said = region(set, key).unwrap_err().to_string();
            assert!(said.contains(expected), "{said}");
        }
    }
}
