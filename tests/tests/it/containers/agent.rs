//! The scripts that run in a workload's machine, with this host's folders in place of the machine's.

use std::{fs, os::unix::fs::MetadataExt as _, path::Path, process::Command};

const NODE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../node");
/// `agent FILE...` prints these scripts as the agent that the node stores in a machine.
const AGENT: &str = r#"agent() (cd "$NODE/workloads/src/containers" && cat "$NODE/core/src/guest/prelude.sh" "$@" && echo '"$@"')"#;

fn shell(dir: &Path, script: &str) -> String {
    let script = format!("unset AGENT\n{AGENT}\n{script}");
    let done =
        Command::new("bash").args(["-ec", &script]).current_dir(dir).env("NODE", NODE).output().unwrap();
    assert!(done.status.success() && done.stderr.is_empty(), "{done:?}");
    String::from_utf8(done.stdout).unwrap()
}

#[test]
fn an_update_loses_nothing_that_containers_have_written() {
    let dir = tempfile::tempdir().unwrap();
    let synchronise =
        r#"bash -c "$(agent agent.sh)" - synchronise "$PWD/new" "$PWD/live" "$PWD/sent" "$PWD/conflicts""#;
    let prepare = r"mkdir -p new/data; cd new; ln -s same link
        for name in same edited removed both data/db data/kept $'-odd \\ \n name'; do echo old >./$name; done";
    shell(dir.path(), &format!("IFS=; {prepare}"));
    assert_eq!(shell(dir.path(), synchronise), "");
    let inode = || fs::metadata(dir.path().join("live/edited")).unwrap().ino();
    let before = inode();

    shell(
        dir.path(),
        "cd live; chmod 700 data; for name in both data/db data/kept data/own; do echo theirs >$name; done",
    );
    shell(
        dir.path(),
        "cd new; echo new | tee edited both added; rm removed data/kept ./-odd*; ln -sf added link; touch data/db",
    );
    assert!(shell(dir.path(), synchronise).contains("changed on both sides"));
    assert_eq!(shell(dir.path(), synchronise), "", "the same bundle again changes nothing");
    let all = shell(dir.path(), "grep -R '' live conflicts | LC_ALL=C sort | xargs; stat -c %a live/data");
    assert_eq!(
        all,
        "conflicts/both:theirs live/added:new live/both:new live/data/db:theirs live/data/kept:theirs live/data/own:theirs \
         live/edited:new live/link:new live/same:old\n700\n"
    );
    assert_eq!(inode(), before, "a bind mount of the file must see the change");
}

#[test]
fn a_bundle_that_is_cut_off_between_two_entries_is_not_installed() {
    let script = r#"mkdir -p run var/lib etc/systemd/system/multi-user.target.wants && echo 1 >one && echo 2 >two
        tar -cf whole one two && head -c 1024 whole >part
        printf '#!/bin/sh\necho fake systemctl $1\n' >systemctl && chmod +x systemctl
        agent agent.sh bundle.sh | sed "s#/var/#$PWD/var/#g; s#/run/#$PWD/run/#g; s#/etc/#$PWD/etc/#g; s/^  sync$//" >stored
        install() { PATH=$PWD:$PATH bash "$PWD/stored" install $1 $(stat -c %s whole) web <$2 2>&1 || echo failed; }
        install A part; install A whole; install A whole; install B part
        cd var/lib/sublet; cat revision container bundle/two; cmp agent.sh ../../../stored"#;
    let refused = "the bundle has arrived only in part\nfailed\n";
    assert_eq!(
        shell(tempfile::tempdir().unwrap().path(), script),
        format!("{refused}fake systemctl start\n{refused}A\nweb\n2\n")
    );
}

#[test]
fn a_report_does_not_wait_for_a_slow_fake_docker_and_the_next_one_has_its_answer() {
    let script = r#"mkdir -p run var/lib/sublet var/lib/docker/containers/one && mkfifo go
        echo 1 >var/lib/sublet/revision && echo ready >run/sublet-state
        printf '#!/bin/sh\necho container $(cat %s/go)\n' "$PWD" >docker && chmod +x docker
        report() { agent report.sh | sed "s#/var/#$PWD/var/#; s#/run/#$PWD/run/#" | PATH=$PWD:$PATH sh -s report | grep container || echo none; }
        report && echo restarting >go && flock run/sublet-containers.lock true
        report && echo running >go"#;
    assert_eq!(shell(tempfile::tempdir().unwrap().path(), script), "none\ncontainer restarting\n");
}

#[test]
fn a_report_measures_what_a_container_of_a_fake_docker_writes_beside_its_empty_volume() {
    let script = r#"anonymous=$(printf %064d 7)
        mkdir -p run var/lib/sublet var/lib/docker/{containers/one,volumes/$anonymous} mnt/volumes/db/empty
        echo 1 >var/lib/sublet/revision && echo ready >run/sublet-state
        head -c 1M /dev/urandom >var/lib/docker/volumes/$anonymous/table
        printf '#!/bin/sh\ncase "$*" in *SizeRw*) echo 3145728 /db;; *Mounts*) echo db; echo %s;; esac\n' $anonymous >docker
        chmod +x docker
        report() { agent report.sh | sed "s#/var/#$PWD/var/#g; s#/run/#$PWD/run/#; s#/mnt/#$PWD/mnt/#g" | PATH=$PWD:$PATH sh -s report; }
        mib() { report >/dev/null && flock run/sublet-unsaved.lock true && report | awk '/^unsaved/ { print int($2 / 1048576), $3 }'; }
        mib && touch mnt/volumes/db/file && rm run/sublet-unsaved && mib"#;
    assert_eq!(shell(tempfile::tempdir().unwrap().path(), script), "4 /db\n");
}
