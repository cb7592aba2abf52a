//! Tasks that run in the machine itself.

use std::fs;

use super::{market::Market, passed};

const PROGRAM: &str = r#"case $3 in
  big) mkdir log full summary; cp "$1" "$2.copy" ;;
  fails) seq 100000; echo "no luck" >&2; exit 3 ;;
  huge) head -c 5000000 /dev/zero >"$2" ;;
  link) ln -s /etc/passwd "$2" ;;
  stray) touch "${2%/*}/.bashrc" ;;
  *) mkdir -p "$2/$(printf %0120d 0)"; printf '<%s>' "$(cat "$1")" "$4" "$5" "$GREETING" >"$2/said" ;;
esac"#;

const JOB: &str = r#"name = "mixed"
machine_image = "tiny"
each = "in/*"
share = ["program"]
budget = 10
cpus = 0.25
retries = 0
timeout = "10m"
max-output = "4MiB"
env = { GREETING = "good 'day'" }
command = ["sh", "{shared}/program", "{in}", "{out}", "{name}", " $(reboot) `x` \\n\n", ""]
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn files_come_back_and_each_failure_is_named() {
    let market = Market::start(&["ada"], 2).await;
    for (name, text) in [("program", PROGRAM), ("job.toml", JOB)] {
        fs::write(market.folder.path().join(name), text).unwrap();
    }
    market.shell(
        r#"mkdir in; touch in/{fails,huge,link,stray}; head -c 2500000 /dev/urandom >in/big.bin; echo odd >'in/-a b\;$(x).txt'
        fails 1 'no file matches' run -y --each 'in/*.mov' -- true
        fails 1 'as code' run -y --each 'in/*' -- sh -c 'cat {in}'
        fails 1 'in the way of a result' run -y --each 'in/*' --out in -- true
        fails 1 'has your keys' run -y --each "$SUBLET_HOME/*" -- true
        fails 1 'has your keys' run -y --out "$SUBLET_HOME/new" -- true
        fails 4 'two providers' run -y --verify 10% -- true
        fails 2 'cannot be used with' run -f job.toml
        sublet -o json wallet balance | jq -e '.free == "0"'"#,
    );
    passed("wrong jobs are refused before money moves");

    market.shell(
        "cd in; fails 1 '2/6 done, 4 failed' sublet job run -f ../job.toml -y; cmp big.bin ../mixed/big.copy",
    );
    assert_eq!(
        market.shell("ls -A mixed; cat mixed/*/said"),
        "-a b\\;$(x)\nbig.copy\n<odd>< $(reboot) `x` \\n\n><><good 'day'>"
    );
    passed("a job from a file gets its inputs, and its arguments pass through no shell");

    // Only tasks that must exceed it get a short timeout. The second one runs after the first was killed, on the same machine.
    market.shell(
        r#"fails 1 '0/2 done, 2 failed' run -y --name late --range 1..2 --cpus 1 --retries 0 --timeout 1s -- sleep 1000{1}
        [[ $(sublet job show late --tasks | grep -c 'longer than --timeout') == 2 ]]
        sublet -o json lease list | jq -e '[.[].name | select(startswith("late-"))] | length == 1'
        sublet job rm late"#,
    );
    let tasks = market.shell("sublet job show mixed --tasks; sublet job logs mixed fails | tail -n 1");
    for text in ["code 3", "--max-output", "is a link", "\".bashrc\", which does not begin", "no luck"] {
        assert!(tasks.contains(text), "{text}");
    }
    passed("an exit code, a timeout, a large output, a link and a foreign name each fail their task alone");

    market.shell("sublet bill --by label:job | grep mixed; sublet job rm mixed; rmdir $SUBLET_HOME/jobs; test -s mixed/big.copy");
    passed("the bill shows the job, and removing it keeps its results");
    market.finish().await;
}
