//! The confidential workers of applications on chain.

use std::fs;

use sublet::devnet::NodeProcess;
use sublet_attestation::{Digest, WorkerSeal, peer};
use sublet_infra::Specification;
use sublet_tests::{
    command::until,
    infra::{add_validators, pass},
};

use super::{
    TRUSTS, has_bytes, passed,
    selfish_host::debugging,
    thief::Thief,
    vault::{BOOTS, Vault, example, log_in, until_status},
    with_fake_processor,
};
use crate::{
    deployments::read_elsewhere,
    support::{ask, reconfigured, told},
};

const VALIDATORS: [&str; 3] = ["vera", "vito", "vivian"];

/// Lets time pass until validators have found this of a host's worker.
async fn until_attested(vault: &Vault, host: &NodeProcess, finding: &str) {
    let is_so = async || {
        pass(&vault.net).await?;
        Ok((vault.worker_of(host).await["attested"] == finding).then_some(()))
    };
    until(finding, BOOTS, is_so)
        .await
        .unwrap_or_else(|error| panic!("{error}: {}", vault.node("vera").log_tail()));
}

/// The example with one worker, which its founder may enter, and a secret of several messages.
fn with_login(vault: &Vault) -> (String, Digest) {
    let secret: Vec<u8> = (0..50_000_u32).flat_map(u32::to_be_bytes).collect();
    vault.write("secret.txt", &secret);
    let key = fs::read_to_string(vault.founder.home().ssh_public_key()).unwrap();
    let more = format!("ssh_keys: [ {} ]\n        environment: {{ ODD: \"it's $HOME\",", key.trim());
    let text = fs::read_to_string(example())
        .unwrap()
        .replace("workers: 2", "workers: 1")
        .replace("environment: {", &more);
    (text.replace("mkdir", "echo \"$ODD\" >>/data/boots; sync; mkdir"), Digest::of(&secret))
}

async fn until_booted(vault: &Vault, host: &NodeProcess, times: usize, sum: Digest) {
    let expected = Ok(format!("{}{sum}  -\n", "it's $HOME\n".repeat(times)));
    let read = async || log_in(host, &vault.founder, "cat /data/boots /data/www/fingerprint").await;
    if until("its script", BOOTS, async || Ok((read().await == expected).then_some(()))).await.is_err() {
        panic!("{:?}: {}", read().await, host.log_tail());
    }
}

/// The reports are of the test's own making, so no guest boots.
#[tokio::test]
async fn a_holder_releases_only_to_a_recorded_boot_on_an_assigned_seat() {
    let vault = Vault::create(1).await;
    let (document, artifact) = vault.seal(example().to_str().unwrap()).await;
    let seal = Specification::read(&document).unwrap().tee_workers().remove("enclave").unwrap().seal.unwrap();
    let seal = WorkerSeal::read(&seal).unwrap();
    vault.publish(&document, artifact).await;
    let application = vault.seat_bank(3).await;
    let assigned: Vec<u16> =
        application.current().await.unwrap().1.iter().map(|worker| worker.seat).collect();
    let reserve = (0..3).find(|seat| !assigned.contains(seat)).unwrap();
    let thief = Thief::with(&vault.net, seal.launch.clone(), seal.key_record().unwrap()).await;
    let host = vault.net.bank.address().into_array().into();
    let answer = async |number, is_recorded| {
        let peer::Request::Release(release) = thief.release(0).await else { panic!("no release") };
        if is_recorded {
            let key = release.attested.claims.share_key.0.0.into();
            application.record_release(number, seal.launch.digest().0.into(), key).await.unwrap();
        }
        let seat = peer::Seat { application: application.address.into_array().into(), host, number };
        format!("{:?}", thief.ask(0, &peer::Request::WorkerRelease(release, seat)).await)
    };
    assert!(
        matches!(thief.ask(0, &thief.release(0).await).await, peer::Answer::Refused(why) if why.contains("not assign"))
    );
    for (seat, is_recorded, said) in
        [(assigned[0], false, "not recorded"), (reserve, true, "not assign"), (assigned[0], true, "Share(")]
    {
        let answer = answer(seat, is_recorded).await;
        assert!(answer.contains(said), "{said}: {answer}");
    }
    passed("an unrecorded boot and an unassigned seat get no share");

    let changed = vault.write("changed.yaml", document.replace("sha256sum", "cat"));
    let refused = ask(&vault.founder, &["infra", "import", "vault", &changed]).await;
    assert!(
        refused.code == Some(4) && refused.stderr.contains("does not match its user data"),
        "{refused:?}"
    );
    let (original, out) =
        (example().display().to_string(), vault.dir.path().join("sealed").display().to_string());
    for (words, said) in [
        (&["import", "vault", &original][..], "not sealed"),
        (&["seal", "vault", &original, "--out", &out], "--force"),
    ] {
        let refused = ask(&vault.founder, &[&["infra"], words].concat()).await;
        assert!(refused.code == Some(4) && refused.stderr.contains(said), "{refused:?}");
    }
    vault.write("infra_types.yaml", sublet_infra::specification::TYPES);
    assert_eq!(
        read_elsewhere(&[changed.clone().into()]).await[&changed]["groups"].as_array().unwrap().len(),
        4
    );
    passed("a document that was changed after sealing is refused");
    vault.net.down().await.unwrap();
}

mod confidential_suite {
    use super::*;

    #[tokio::test]
    async fn the_example_runs_at_an_honest_host_and_validators_miss_one_that_debugs() {
        let mut vault = Vault::create(3).await;
        let (document, artifact) = vault.seal(example().to_str().unwrap()).await;
        vault.publish(&document, artifact).await;
        told(&vault.founder, &["infra", "fund", &vault.address, "50 CTK"]).await;
        vault.node("holder0").kill();
        add_validators(&mut vault.net).await.unwrap();
        for name in VALIDATORS {
            reconfigured(&mut vault.net, name, |text| text + TRUSTS).await;
        }
        let program = with_fake_processor(vault.dir.path(), &vault.net.dir().join("ben"));
        vault.net.programs.insert("ben".into(), program);
        vault.write("processor.sed", debugging());
        let (ada, ben) = (vault.add_host("ada").await, vault.add_host("ben").await);
        vault.until_reported(&ada).await;
        until_attested(&vault, &ada, "found").await;
        assert!(ask(&ada, &["infra", "status", "vault"]).await.stdout.contains("emulated"));
        passed("the confidential example runs with 2 of 3 holders, and validators verify its worker");

        let secret = fs::read(example().with_file_name("secret.txt")).unwrap();
        assert!(has_bytes(&ada, b"LUKS\xba\xbe") && !has_bytes(&ada, &secret));
        assert!(log_in(&ada, &ada, "true").await.unwrap_err().contains("Permission denied"));
        passed("a host can neither log in to its worker nor find the artifact in its files");

        until_status(&ben, "debug it").await;
        vault.report_for(&ben).await;
        until_attested(&vault, &ben, "missing").await;
        assert!(VALIDATORS.iter().any(|name| has_bytes(vault.node(name), b"lets the host debug it")));
        passed("validators miss a worker whose report has a debug policy");

        let (releases, worker) = (vault.releases().await, vault.worker_of(&ada).await);
        assert_eq!(releases.len(), 1, "{releases:?}");
        assert_eq!((&releases[0]["host"], &releases[0]["launch"]), (&worker["host"], &worker["measurement"]));
        passed("the release of a worker's key is recorded on chain");
        vault.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_worker_waits_for_its_true_artifact_and_its_holders_and_keeps_its_disk() {
        let mut vault = Vault::create(1).await;
        let (source, sum) = with_login(&vault);
        let source = vault.write("vault.yaml", source);
        let ((document, artifact), (_, another)) = (vault.seal(&source).await, vault.seal(&source).await);
        vault.publish(&document, another).await;
        let ada = vault.add_host("ada").await;
        until_status(&ada, "not the document's checksum").await;
        assert_eq!(log_in(&ada, &vault.founder, "find /data -type f").await.unwrap(), "");
        vault.publish(&document, artifact).await;
        vault.until_reported(&ada).await;
        until_booted(&vault, &ada, 1, sum).await;
        passed("a worker refuses a replaced artifact, and decrypts the true one");

        vault.node("holder0").kill();
        log_in(&ada, &vault.founder, "(trap '' HUP; sleep 2; reboot) </dev/null >/dev/null 2>&1 &")
            .await
            .unwrap();
        until_status(&ada, "0 of the 1 shares").await;
        vault.net.chain.advance(900).await.unwrap();
        until_status(&ada, "takes no slots for a few epochs").await;
        reconfigured(&mut vault.net, "holder0", |text| text).await;
        until_booted(&vault, &ada, 2, sum).await;
        let is_well =
            async || Ok((!ask(&ada, &["status"]).await.stdout.contains("has not started")).then_some(()));
        until("the host stays out", BOOTS, is_well).await.unwrap();
        assert_eq!(vault.releases().await.len(), 2);
        passed(
            "a host pauses while its worker's holders are down, and the worker then reboots with its disk",
        );
        vault.net.down().await.unwrap();
    }

    #[tokio::test]
    async fn a_worker_without_a_seal_is_left_out_and_its_host_goes_on_reporting() {
        let mut vault = Vault::create(0).await;
        let (ada, _) = (vault.add_host("ada").await, vault.add_host("ben").await);
        let application = vault.net.bank.infra().application(vault.address.parse().unwrap()).await.unwrap();
        let own = async || {
            application.ask(sublet_contracts::Application::hostCall { account: ada.address().unwrap() }).await
        };
        until("no report", BOOTS, async || Ok((own().await?.reportedIn == 1).then_some(()))).await.unwrap();
        until_status(&ada, "it is not sealed").await;
        assert_eq!(vault.worker_of(&ada).await["alive"], false);
        passed("a worker's tee without a seal is satisfied by no host");
        vault.net.down().await.unwrap();
    }

    mod containers {
        use super::*;

        #[tokio::test]
        async fn a_worker_with_docker_runs_its_script() {
            let mut vault = Vault::create(1).await;
            let (source, sum) = with_login(&vault);
            let source = source
                .replace("image: confidential", "image: confidential-docker")
                .replace("http 8080 /fingerprint", "tcp 22");
            let source = source
                .replace("256 MiB, disk_size: 1", "1 GiB, disk_size: 4")
                .replace("sha256sum", "docker ps; sha256sum");
            let (document, artifact) = vault.seal(&vault.write("vault.yaml", source)).await;
            vault.publish(&document, artifact).await;
            let ada = vault.add_host("ada").await;
            vault.until_reported(&ada).await;
            until_booted(&vault, &ada, 1, sum).await;
            passed("a worker of the image confidential-docker reaches Docker and its artifact");
            vault.net.down().await.unwrap();
        }
    }
}
