//! A bench for the tests: a strict EC2 of its own, a state folder, and settings that fit both.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use alloy_primitives::B256;
use async_trait::async_trait;
use aws_sdk_ec2::Client;
use serde_json::Value;
use sublet_adapter::{Adapter, LeaseOrder, Owner, conformance::Bench};
use sublet_adapter_aws::{Aws, AwsConfig, AwsImage, Ready};
use sublet_cloud_aws::{Access, Limits, sdk_config};
use sublet_market::Resources;
use sublet_moto::{IMAGE_DISK_GIB, IMAGE_ID, IMAGE_USER, Moto, MotoOptions, REGION, SECURITY_GROUP};
use tempfile::TempDir;
use tokio::{io::AsyncWriteExt as _, net::TcpListener};

pub(crate) const IMAGE: &str = "amazon-linux";

/// Room for two machines in an account without any.
pub(crate) struct AwsBench {
    pub(crate) moto: Moto,
    pub(crate) config: AwsConfig,
    _dir: TempDir,
}

impl AwsBench {
    pub(crate) async fn new() -> Self {
        Self::with(MotoOptions::default()).await
    }

    pub(crate) async fn with(options: MotoOptions) -> Self {
        let moto = Moto::start(options).await.unwrap();
        let dir = tempfile::tempdir().unwrap();
        let credentials: PathBuf = dir.path().join("credentials");
        std::fs::write(&credentials, moto.credentials()).unwrap();
        let image = AwsImage { ami: IMAGE_ID.into(), user: IMAGE_USER.into(), ssh_port: 22 };
        let images = BTreeMap::from([(IMAGE.to_owned(), image)]);
        let mut config =
            AwsConfig::new(REGION.into(), images, vec![SECURITY_GROUP.into()], dir.path().join("state"), 2);
        config.capacity = Some(unit().checked_mul(2).unwrap());
        config.endpoint_url = Some(moto.endpoint().to_owned());
        config.credentials_file = Some(credentials);
        config.ready = Ready::Running;
        config.boot_timeout = Duration::from_secs(60);
        Self { moto, config, _dir: dir }
    }

    pub(crate) fn order(&self, name: &str) -> LeaseOrder {
        sublet_adapter::conformance::order(self, name)
    }

    /// For set-up: much quicker than the command line.
    pub(crate) async fn client(&self) -> Client {
        let access = Access {
            region: REGION.into(),
            endpoint_url: self.config.endpoint_url.clone(),
            profile: None,
            credentials_file: self.config.credentials_file.clone(),
        };
        let limit = self.config.api_timeout;
        let limits =
            Limits { connect: limit, attempt: limit, operation: limit, attempts: 1, max_backoff: limit };
        Client::new(&sdk_config(&access, &limits).await)
    }

    /// Moves to a new subnet of a new VPC, with a group for each lease. Returns the VPC.
    pub(crate) async fn use_new_subnet(&mut self) -> String {
        let client = self.client().await;
        let vpc = client.create_vpc().cidr_block("10.9.0.0/16").send().await.unwrap();
        let vpc = vpc.vpc.unwrap().vpc_id.unwrap();
        let subnet = client.create_subnet().vpc_id(&vpc).cidr_block("10.9.1.0/24").send().await.unwrap();
        self.config.subnet_id = subnet.subnet.unwrap().subnet_id;
        self.config.security_group_ids.clear();
        vpc
    }

    /// Routes the subnet to an internet gateway, by a route table of its own.
    pub(crate) async fn add_gateway(&self, vpc: &str) {
        let client = self.client().await;
        let gateway = client.create_internet_gateway().send().await.unwrap();
        let gateway = gateway.internet_gateway.unwrap().internet_gateway_id.unwrap();
        client.attach_internet_gateway().internet_gateway_id(&gateway).vpc_id(vpc).send().await.unwrap();
        let table = client.create_route_table().vpc_id(vpc).send().await.unwrap();
        let table = table.route_table.unwrap().route_table_id.unwrap();
        let route = client.create_route().route_table_id(&table).destination_cidr_block("0.0.0.0/0");
        route.gateway_id(gateway).send().await.unwrap();
        let link = client.associate_route_table().route_table_id(table);
        link.set_subnet_id(self.config.subnet_id.clone()).send().await.unwrap();
    }

    /// A bench on which machines are ready when a listener of this test greets like an ssh server.
    pub(crate) async fn with_ssh() -> Self {
        let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
        let port = listener.local_addr().unwrap().port();
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = listener.accept().await {
                let _ = stream.write_all(b"SSH-2.0-test\r\n").await;
            }
        });
        let mut bench =
            Self::with(MotoOptions { address: Some("127.0.0.1".into()), ..MotoOptions::default() }).await;
        bench.config.ready = Ready::Ssh;
        bench.config.images.values_mut().for_each(|image| image.ssh_port = port);
        bench
    }

    /// All that EC2 has of a lease, as the AWS command line shows it.
    pub(crate) async fn instances(&self, lease: B256) -> Vec<Value> {
        self.moto.instances_with_tag("sublet:lease", &format!("{lease:#x}")).await.unwrap()
    }

    /// Makes a launch template, and gives its id.
    pub(crate) async fn template(&self, name: &str, data: &Value) -> String {
        let data = data.to_string();
        let words = ["--launch-template-name", name, "--launch-template-data", &data];
        let made =
            self.moto.aws_cli(&[&["ec2", "create-launch-template"][..], &words].concat()).await.unwrap();
        made["LaunchTemplate"]["LaunchTemplateId"].as_str().unwrap().to_owned()
    }

    /// The one living instance of a lease.
    pub(crate) async fn instance(&self, lease: B256) -> Value {
        let living: Vec<_> = self.instances(lease).await.into_iter().filter(|one| !is_gone(one)).collect();
        assert_eq!(living.len(), 1, "{living:?}");
        living[0].clone()
    }
}

#[async_trait]
impl Bench for AwsBench {
    fn open_as(&self, owner: Owner) -> Arc<dyn Adapter> {
        Arc::new(Aws::new(self.config.clone(), owner).unwrap())
    }

    /// What the tenant's `poweroff`, or somebody at AWS's console, would do.
    async fn crash(&self, lease: B256) {
        let instance = self.instance(lease).await;
        let id = instance["InstanceId"].as_str().unwrap();
        self.moto.aws_cli(&["ec2", "stop-instances", "--instance-ids", id]).await.unwrap();
        while self.instance(lease).await["State"]["Name"] != "stopped" {}
    }

    async fn leftovers(&self, lease: B256) -> Vec<String> {
        let filter = format!("Name=value,Values={lease:#x}");
        let tagged = ["ec2", "describe-tags", "--filters", "Name=key,Values=sublet:lease", &filter];
        let tagged = self.moto.aws_cli(&tagged).await.unwrap();
        if tagged["Tags"].as_array().unwrap().is_empty() {
            return Vec::new();
        }
        let instances = self.instances(lease).await;
        let mut left: Vec<String> = instances
            .iter()
            .filter(|instance| !is_gone(instance))
            .map(|instance| format!("instance {}", instance["InstanceId"]))
            .collect();
        let filter = format!("Name=tag:sublet:lease,Values={lease:#x}");
        let query = ["--query", "Volumes[].VolumeId"];
        let volumes = ["ec2", "describe-volumes", "--filters", &filter];
        let volumes = self.moto.aws_cli(&[&volumes[..], &query[..]].concat()).await.unwrap();
        left.extend(volumes.as_array().unwrap().iter().map(|id| format!("volume {id}")));
        left
    }

    fn image(&self) -> String {
        IMAGE.to_owned()
    }

    fn unit(&self) -> Resources {
        unit()
    }
}

/// Half of what a machine of the default type has.
pub(crate) fn unit() -> Resources {
    Resources { vcpus: 1, memory_mib: 512, disk_gib: IMAGE_DISK_GIB, ..Resources::default() }
}

fn is_gone(instance: &Value) -> bool {
    let state = &instance["State"]["Name"];
    state == "shutting-down" || state == "terminated"
}
