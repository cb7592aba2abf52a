//! The provider guides, typed by an ordinary user with a private home folder, up to a lease.

use std::fs;

use serde_json::json;
use sublet_moto::{Ec2, IMAGE_ID, Moto, MotoOptions};

use super::{markdown::Action, run_in, session::Session};
use crate::cloud::boot::{ADDRESSES, SSH_PORT, boot};

/// A guide's offer has so many `images`, which are tried before anything is sold.
fn follow(mut session: Session, page: &str, images: usize) {
    run_in(&mut session, page);
    let log = fs::read_to_string(session.home_of("provider").join("node.log")).unwrap();
    let (before, _) = log.split_once("accepted a bid").unwrap();
    assert_eq!(before.matches("the trial boot has passed").count(), images, "{log}");
    session.run(&Action::Type { home: Some("provider".into()), command: "test $UID != 0".into() }).unwrap();
    session.finish();
}

/// The guide's first step: a dedicated VPC with a route to an internet gateway.
async fn new_subnet(ec2: &Ec2) -> String {
    let vpc = ec2.call("CreateVpc", json!({ "CidrBlock": "10.9.0.0/16" })).await.unwrap();
    let vpc = &vpc["Vpc"]["VpcId"];
    let gateway = ec2.call("CreateInternetGateway", json!({})).await.unwrap();
    let gateway = &gateway["InternetGateway"]["InternetGatewayId"];
    ec2.call("AttachInternetGateway", json!({ "InternetGatewayId": gateway, "VpcId": vpc })).await.unwrap();
    let of_vpc = json!({ "Filters": [{ "Name": "vpc-id", "Values": [vpc] }] });
    let tables = ec2.call("DescribeRouteTables", of_vpc).await.unwrap();
    let table = &tables["RouteTables"][0]["RouteTableId"];
    let route = json!({ "RouteTableId": table, "DestinationCidrBlock": "0.0.0.0/0", "GatewayId": gateway });
    ec2.call("CreateRoute", route).await.unwrap();
    let subnet = ec2.call("CreateSubnet", json!({ "VpcId": vpc, "CidrBlock": "10.9.1.0/24" })).await.unwrap();
    subnet["Subnet"]["SubnetId"].as_str().unwrap().to_owned()
}

mod cluster_suite {
    use super::*;

    #[test]
    fn incus_guide_leads_to_a_lease() {
        follow(Session::of_ordinary_user(), "docs/providing/incus.md", 1);
    }
}

mod examples_suite {
    use super::*;

    #[test]
    fn qemu_guide_leads_to_a_lease() {
        let mut session = Session::of_ordinary_user();
        // The user cannot write to the tests' images, and a third one would show nothing more.
        session.define("provide", "provide --images images --image tiny --image debian-12");
        follow(session, "docs/providing/linux-host.md", 2);
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn aws_guide_leads_to_a_lease() {
        let moto = Moto::start(MotoOptions { address: Some(ADDRESSES.into()), ..MotoOptions::default() });
        let (moto, mut session) = (moto.await.unwrap(), Session::of_ordinary_user());
        let credentials = session.work().join(".aws/credentials");
        fs::create_dir(session.work().join(".aws"))
            .and_then(|()| fs::write(&credentials, moto.credentials()))
            .unwrap();
        session.define("subnet-0123456789abcdef0", &new_subnet(&moto.ec2()).await);
        session.define("ami-0123456789abcdef0", IMAGE_ID);
        let role = |account| format!("arn:aws:iam::{account}:role/sublet-stop");
        session.define(&role("111122223333"), &role("123456789012"));
        let edits = format!(
            "/^\\[provider.aws]/a endpoint_url = {:?}\\ncredentials_file = {credentials:?}\n\
             /^ssh_port/d\ns/^user = .*/user = \"root\"\\nssh_port = {SSH_PORT}/\n",
            moto.endpoint()
        );
        fs::write(session.work().join("stand-in.sed"), edits).unwrap();
        let instances = tempfile::tempdir().unwrap();
        let _booting = boot(moto.ec2(), instances.path().into());
        follow(session, "docs/providing/aws.md", 1);
    }
}
