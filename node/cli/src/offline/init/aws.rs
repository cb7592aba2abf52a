//! `sublet init --provider --aws` and `sublet provide --aws`: the flags from which `[provider.aws]` is written.

use anyhow::Context as _;
use clap::Args;
use sublet_aws_settings::{AwsConfig, AwsImage, Dollars, Policy, Selling};
use sublet_market::{amount::parse_amount, limits::SSH_PORT};

/// An AWS account as the provider's backend.
#[derive(Debug, Args)]
pub(crate) struct AwsArgs {
    /// Sell EC2 instances from an AWS account instead; requires --aws-region and --aws-ami.
    #[arg(long, requires_all = ["aws_region", "aws_ami"], help_heading = "AWS")]
    #[arg(conflicts_with_all = ["images", "accel", "capacity_vcpus", "capacity_memory", "capacity_disk", "overcommit"])]
    aws: bool,
    /// Region of the instances, for example eu-north-1.
    #[arg(long, requires = "aws", value_name = "REGION", help_heading = "AWS")]
    aws_region: Option<String>,
    /// Id of an x86_64 image in that region, with cloud-init and an ssh server.
    #[arg(long, requires = "aws", value_name = "ID", help_heading = "AWS")]
    aws_ami: Option<String>,
    /// Name of that image in offers.
    #[arg(long, default_value = "debian-12", requires = "aws", value_name = "NAME", help_heading = "AWS")]
    aws_image: String,
    /// Login name of that image.
    #[arg(long, default_value = "admin", requires = "aws", value_name = "NAME", help_heading = "AWS")]
    aws_user: String,
    /// Subnet of the instances, if not a default one.
    #[arg(long, requires = "aws", value_name = "ID", help_heading = "AWS")]
    aws_subnet: Option<String>,
    /// IAM role that AWS uses to stop unpaid instances if this node fails.
    #[arg(long, requires = "aws", value_name = "ARN", help_heading = "AWS")]
    aws_stop_role: Option<String>,
    /// Maximum number of leases at once.
    #[arg(long, default_value_t = 4, requires = "aws", value_name = "N", help_heading = "AWS")]
    aws_max_instances: u32,
    /// Value of one dollar in the market's token, or `feed` to follow the market's price feed.
    ///
    /// When set, the node prices and posts its offers automatically.
    #[arg(long, requires = "aws", value_name = "AMOUNT", help_heading = "AWS")]
    aws_dollar: Option<String>,
    /// Price of automatic offers in dollars per hour, with their egress allowance.
    #[arg(long, default_value = "on-demand * 1.2 + 2 GiB/day", requires = "aws_dollar")]
    #[arg(value_name = "RULE", help_heading = "AWS")]
    aws_price: Policy,
    /// Maximum daily AWS cost of all leases.
    #[arg(long, default_value = "20", requires = "aws_dollar", value_name = "DOLLARS", help_heading = "AWS")]
    aws_dollars_a_day: Dollars,
}

impl AwsArgs {
    pub(crate) fn is_given(&self) -> bool {
        self.aws
    }

    /// Each flag, and the key that it sets below `[provider.aws]`.
    pub(crate) fn keys(&self) -> [(&'static str, Vec<&str>); 8] {
        [
            ("aws_ami", vec!["images", &self.aws_image, "ami"]),
            ("aws_user", vec!["images", &self.aws_image, "user"]),
            ("aws_subnet", vec!["subnet_id"]),
            ("aws_stop_role", vec!["stop_role_arn"]),
            ("aws_max_instances", vec!["max_instances"]),
            ("aws_dollar", vec!["selling", "dollar"]),
            ("aws_price", vec!["selling", "price"]),
            ("aws_dollars_a_day", vec!["selling", "dollars_a_day"]),
        ]
    }

    /// The section, or `None` without `--aws`. The market's token must have been adopted.
    pub(crate) fn settings(&self) -> anyhow::Result<Option<AwsConfig>> {
        let (true, Some(region), Some(ami)) = (self.aws, &self.aws_region, &self.aws_ami) else {
            return Ok(None);
        };
        let image = AwsImage { ami: ami.clone(), user: self.aws_user.clone(), ssh_port: SSH_PORT };
        let images = [(self.aws_image.clone(), image)].into();
        let dollar = |text| if text == "feed" { Ok(Selling::FEED) } else { parse_amount(text) };
        let dollar = self.aws_dollar.as_deref().map(dollar).transpose().context("--aws-dollar")?;
        let dollars_a_day = Some(self.aws_dollars_a_day);
        Ok(Some(AwsConfig {
            subnet_id: self.aws_subnet.clone(),
            stop_role_arn: self.aws_stop_role.clone(),
            selling: dollar.map(|dollar| Selling { dollars_a_day, ..Selling::new(self.aws_price, dollar) }),
            ..AwsConfig::new(region.clone(), images, Vec::new(), "aws".into(), self.aws_max_instances)
        }))
    }
}
