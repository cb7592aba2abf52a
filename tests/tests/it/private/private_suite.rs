//! The founder `ada` on a public host, and behind two routers the provider `ben` and the buyer `cleo`. `dan` is public too.

use sublet_tests::{
    images,
    reach::{Router, Sites},
};
use tokio::process::Command;

use super::Homes;
use crate::remote::is_isolated;

/// Each case, with the scripts of its members in order.
const CASES: &[(&str, &[(&str, &str)])] = &[
    (
        "two members behind routers join by their codes",
        &[
            ("ada", "sublet market create lab --name ada; for name in ben cleo dan; do invite $name; done"),
            ("ben", r#"sublet up --invite "$(<ben.code)""#),
            ("cleo", r#"sublet up --invite "$(<cleo.code)""#),
            ("dan", r#"sublet up --invite "$(<dan.code)""#),
        ],
    ),
    (
        "a member sells without a bond, and another gets a shell there",
        &[
            ("ben", "sublet provide --images images --image tiny --accel tcg --capacity-memory 1GiB --yes"),
            (
                "cleo",
                "await shows 'length == 1 and .[0].bond_seconds == 0' offer list; sublet offer list | grep -w ben
                 sublet rent --name box --image tiny --for 1h --provider ben --yes; sublet ssh box -- 'echo kept >/tmp/mark'",
            ),
        ],
    ),
    (
        "a node that was not invited sees no order",
        &[(
            "eve",
            r#"sublet init --no-passphrase --deployment cleo/deployment.json --listen /ip4/0.0.0.0/tcp/4001
               sed -i 's|^rpc_url = .*|rpc_url = "embedded"|' eve/node.toml; cp cleo/{market,members}.json cleo/chain.redb eve
               sublet node start; fails 'waits for the chain' sublet offer list"#,
        ), ("ada", "shows '.peers | length == 3' node status")],
    ),
    (
        "machines run on while the host is down, and its reboot loses nothing",
        &[
            ("ada", "sublet market credit dan 11; crash"),
            ("cleo", "await has_condition market_host_away; fails 'cannot reach' sublet wallet withdraw 1; fails 'cannot reach' sublet doctor"),
            ("ada", "sublet up; member dan '.granted[:3] == \"111\"'"),
            ("cleo", "await sublet wallet withdraw 1; await sublet ssh box -- grep kept /tmp/mark"),
        ],
    ),
    (
        "the founder's key and a member's copy continue a market whose host is lost",
        &[
            ("dan", "fails 'still hosts' sublet market continue --key ada/founder.key"),
            ("ada", "crash"),
            ("dan", "sublet market continue --key ada/founder.key; member dan .is_host; sublet market credit ben 1"),
            ("ben", "await member dan .is_host"),
            ("cleo", "await sublet wallet withdraw 1; await sublet ssh box -- grep kept /tmp/mark; sublet close box --yes
                 await shows 'length == 1' offer list; sublet rent --name last --image tiny --for 1h --yes"),
        ],
    ),
    (
        "the first host comes back as a member",
        &[("ada", "sublet up; await member dan .is_host; fails 'hosts the market' sublet market credit ada 1")],
    ),
    (
        "the members' list has each one's use and contribution",
        &[(
            "dan",
            r#"await member ben '.earned != "0" and .provided_seconds > 0'; member cleo '.spent != "0" and .used_seconds > 0'
               sublet market members"#,
        )],
    ),
    (
        "a removed member gets no machine",
        &[
            ("dan", "fails '1 open lease' sublet market remove cleo; sublet market remove cleo --yes"),
            ("ben", "await has_condition other_side_removed"),
            (
                "cleo",
                "await has_condition member_removed; await shows '.peers == []' node status
                 fails error timeout 100 sublet rent --name second --image tiny --for 1h --yes",
            ),
            ("ben", "shows '[.[] | select(.ended == null)] | length == 1' lease list"),
        ],
    ),
];

#[tokio::test]
async fn a_market_of_several_hosts_outlives_its_first() {
    if !is_isolated() {
        return;
    }
    let behind = ["ben", "cleo", "eve"].map(|name| (name, Router::PortRestricted));
    let mut sites = Sites::new(&behind).unwrap();
    for name in ["ada", "dan"] {
        sites.add_public_host(name).unwrap();
    }
    let mut homes = Homes::new();
    let folder = homes.folder.path().join("images");
    std::fs::create_dir(&folder).unwrap();
    std::os::unix::fs::symlink(images().unwrap().join("tiny"), folder.join("tiny")).unwrap();
    for (name, scripts) in CASES {
        let mut outcome = Ok(String::new());
        for (member, script) in *scripts {
            if outcome.is_ok() {
                outcome = homes.script(Command::from(sites.command(member, "bash")), member, script).await;
            }
        }
        homes.record(name, &outcome);
    }
}
