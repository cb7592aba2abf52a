//! The provider guides, typed by an ordinary user with a private home folder, up to a lease.

use std::fs;

use sublet_moto::{IMAGE_ID, Moto, MotoOptions};

use super::{markdown::Action, run_in, session::Session};
use crate::cloud::{
    boot::{ADDRESSES, SSH_PORT, boot},
    client_of,
};

/// The provider has tried so many images, and sold nothing before.
fn follow(mut session: Session, page: &str, images: usize) {
    run_in(&mut session, page);
    let log = fs::read_to_string(session.home_of("provider").join("node.log")).unwrap();
    let (before, _) = log.split_once("accepted a bid").unwrap();
    assert_eq!(before.matches("the trial boot has passed").count(), images, "{log}");
    session.run(&Action::Type { home: Some("provider".into()), command: "test $UID != 0".into() }).unwrap();
    session.finish();
}

#[test]
fn qemu_guide_leads_to_a_lease() {
    follow(Session::of_ordinary_user(), "docs/provider.md", 1);
}

#[test]
fn incus_guide_leads_to_a_lease() {
    follow(Session::of_ordinary_user(), "docs/provider-incus.md", 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn aws_guide_leads_to_a_lease() {
    let moto = Moto::start(MotoOptions { address: Some(ADDRESSES.into()), ..MotoOptions::default() });
    let (moto, mut session) = (moto.await.unwrap(), Session::of_ordinary_user());
    let credentials = session.work().join(".aws/credentials");
    fs::create_dir(session.work().join(".aws"))
        .and_then(|()| fs::write(&credentials, moto.credentials()))
        .unwrap();
    let client = client_of(&moto, credentials.clone()).await;
    let subnets = client.describe_subnets().send().await.unwrap();
    session.define("subnet-0123456789abcdef0", subnets.subnets()[0].subnet_id().unwrap());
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
    let _booting = boot(client, instances.path().into());
    follow(session, "docs/provider-aws.md", 1);
}
