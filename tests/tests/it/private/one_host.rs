//! Members on one computer, without machines.

use tokio::process::Command;

use super::Homes;

const BEGINNING: &str = r#"
    here=(--listen /ip4/127.0.0.1/tcp/0)
    join() { as "$1" sublet up --invite "$(<"${2:-$1}.code")" "${here[@]}"; }
    found() { sublet market create lab --name ada --listen "/ip4/127.0.0.1/tcp/$(<port)"; }
    [[ -f port ]] || free_port >port
"#;

async fn run(cases: &[(&str, &str)]) {
    let mut homes = Homes::new();
    for (name, script) in cases {
        let outcome = homes.script(Command::new("bash"), "ada", &format!("{BEGINNING}{script}")).await;
        homes.record(name, &outcome);
    }
}

#[tokio::test]
async fn a_market_is_founded_joined_and_left() {
    run(&[
        (
            "a market is founded, and the same line changes nothing",
            "found; found; has_free 100; fails 'is in the market lab' sublet market create other",
        ),
        ("an invitation has no loopback address unless asked", "fails --this-host sublet market invite --name ben"),
        (
            "a code admits one node, which gets its credit",
            r#"invite ben --this-host --credit 30/month; join ben; join ben; as ben has_free 30
               fails 'used, withdrawn or expired' join eve ben; fails 'has not joined' as eve sublet wallet balance
               fails 'has not joined' as eve sublet doctor
               fails 'incomplete or mistyped' as eve sublet up --invite "$(head -c 50 ben.code)"
               fails 'is a member already' sublet market invite --name ben --this-host
               as ben member ada '.is_host and .is_connected'"#,
        ),
        (
            "only the host hands out credits, and there is no faucet",
            "fails 'hosts the market' as ben sublet market credit ben 5; fails 'development' as ben sublet faucet
             sublet market credit ben 5; as ben await has_free 35",
        ),
        (
            "a member's transactions need no gas, and names stand for addresses",
            r#"as ben sublet wallet withdraw 5; as ben sublet wallet send ada 2 --yes
               await shows '.wallet == "2000000000000000000"' wallet balance
               sublet wallet history | grep 'received.* ben'; [[ $(sublet status) != *gas* ]]"#,
        ),
        (
            "a removed member is cut off and told so",
            "sublet market remove ben; as ben await has_condition member_removed
             fails 'removed' as ben sublet doctor
             fails 'removed' as ben sublet wallet withdraw 1; fails 'cannot be removed' sublet market remove ada",
        ),
    ])
    .await;
}

mod private_suite {
    #[tokio::test]
    async fn a_member_notices_a_rewritten_history() {
        super::run(&[
            (
                "a host whose chain is set back takes its blocks from a member",
                "found; invite ben --this-host; join ben; sublet node stop; mkdir old; cp ada/{chain.redb,members.json} old; sublet up
                 sublet market credit ben 1; as ben await has_free 101
                 sublet node stop; cp old/* ada; sublet up; await member ben '.granted[:3] == \"101\"'",
            ),
            (
                "a member says that the history was rewritten, and sends nothing into it",
                "as ben sublet node stop; sublet node stop; cp old/* ada; sublet up; sublet market credit ben 7
                 as ben sublet node start; fails 'the history was rewritten' as ben sublet up",
            ),
            (
                "a reset accepts the other history and keeps the first",
                "as ben sublet market reset --yes; as ben has_free 107; ls ben/chain.*.redb",
            ),
            (
                "a removed member joins again with a new code",
                "sublet market remove ben; as ben await has_condition member_removed; invite ben --this-host --credit 1; join ben
                 shows '.members | length == 2' market members; as ben await has_free 108; as ben await sublet wallet withdraw 1",
            ),
            (
                "after two hosts have gone on apart, a reset leads to the later one's history",
                r#"invite fay --this-host; as fay sublet up --invite "$(<fay.code)" --listen "/ip4/127.0.0.1/tcp/$(free_port)"
                   sublet node stop; as ben sublet node stop
                   as fay sublet market continue --key ada/founder.key; as fay sublet market credit fay 7; as fay sublet node stop
                   sublet up; as ben sublet up --deposit 0; sublet market credit fay 3; as ben await member fay '.granted[:3] == "103"'
                   as fay sublet up; await has_condition history_rewritten; as ben await has_condition history_rewritten
                   for name in ben ada; do
                     as $name sublet market reset --yes; as $name member fay '.is_host and .granted[:3] == "107"'
                   done"#,
            ),
            (
                "viem reads the chain and sends to it through a member's node",
                r#"port=$(free_port)
                   sed -i "s/^\[chain\]/&\nserve = \"127.0.0.1:$port\"/" ben/node.toml; as ben sublet node restart; as ben sublet up --deposit 0
                   node "$REPOSITORY/tests/interop/private.js" "http://127.0.0.1:$port" ben"#,
            ),
        ])
        .await;
    }
}
