//! Commands through the API share the node's ssh connection to their machine.

use std::time::Duration;

use super::{market::Market, passed};

/// `events SCRIPT` prints a command's events. `inside SCRIPT` prints its output, and fails unless it succeeds.
const CLIENT: &str = r#"
    api() { curl -sSN --fail-with-body -H "authorization: Bearer $(cat token)" "http://$(cat "$SUBLET_HOME/api.address")/v1/leases/$(cat id)/$1" "${@:2}"; }
    events() { api exec --json "$(jq -cn --arg script "$1" '{command: ["sh", "-c", $script]}')"; }
    inside() { events "$1" | sed -n 's/^data: *//p' | jq -sj 'if last.exit_code == 0 then .[].stdout // empty | @base64d else error end'; }
    connection() { inside 'echo $SSH_CONNECTION'; }"#;

/// No command ends before all have started.
const MANY: &str = r#"first=$(connection); [[ $first && $(connection) == "$first" ]]; inside 'mkdir /tmp/met; mkfifo /tmp/go'
    for n in {1..25}; do inside "exec 3<>/tmp/go; : >/tmp/met/$n; read -rn 1 <&3; echo $n" >out.$n & all+=($!); done
    inside 'until [ $(ls /tmp/met | wc -l) = 25 ]; do sleep 1; done; printf %025d 0 >/tmp/go'
    for n in {1..25}; do wait ${all[n - 1]}; [[ $(cat out.$n) == $n ]]; done"#;

const SLOW_READER: &str = r#"first=$(connection); inside ': >/tmp/sent'; mkfifo unread; exec 7<>unread
    (exec 7<&-; events 'while head -c 262144 /dev/zero; do echo >>/tmp/sent; done; : >/tmp/ended' >unread) &
    inside 'until [ -s /tmp/sent ] && sent=$(wc -l </tmp/sent) && sleep 2 && [ $(wc -l </tmp/sent) = $sent ]; do sleep 0.1; done'
    head -c 3000000 /dev/urandom >big; api file?path=/data/big -T big; api file?path=/data/big | cmp - big
    events ": $(printf %010000d 0)" | grep '"exit_code":255'
    [[ $(connection) == "$first" ]]
    exec 7<&-; until inside '[ -e /tmp/ended ]' 2>/dev/null; do sleep 0.5; done"#;

const REBOOT: &str = r#"events 'echo ran >>/data/runs; sync; : >/tmp/began; sleep 600' >cut & command=$!
    inside 'until [ -e /tmp/began ]; do sleep 0.1; done'
    sublet reboot one; wait $command; grep -E '"exit_code":(255|143|137)' cut
    until inside '[ ! -e /tmp/began ]' 2>/dev/null; do sleep 0.5; done; [[ $(inside 'cat /data/runs') == ran ]]"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_share_a_connection_that_comes_back_by_itself() {
    let mut market = Market::start(&["ada"], 1).await;
    let shell = |market: &Market, script: &str| market.shell(&format!("{CLIENT}\n{script}"));
    market.shell(
        "sublet wallet deposit 10; sublet token create --scope trade >token
        sublet -o json rent --yes --name one --image tiny --memory 256MiB --disk 1GiB --for 15m | jq -er .id >id",
    );
    shell(&market, MANY);
    passed("25 commands run in one machine at once");

    shell(&market, SLOW_READER);
    passed("a caller that does not read stalls only its own command, which ends when it leaves");

    shell(&market, REBOOT);
    passed("a command that a reboot cuts off is not repeated, and the next one logs in again");

    let provider = market.net.nodes().iter().find(|node| node.name() == "ada").unwrap();
    provider.stop(Duration::from_secs(30)).await;
    market.net.restart("ada", None).unwrap().wait_until_up().await.unwrap();
    shell(&market, "until sublet exec one -- true; do sleep 0.5; done; inside true");
    passed("the first command after a provider's restart succeeds");

    market.shell(r#"sublet close one; until [[ $(sublet -o json ps) == '[]' ]]; do sleep 0.5; done"#);
    market.finish().await;
}
