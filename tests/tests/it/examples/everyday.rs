//! What people type for a machine, and what they are shown, on a devnet.

use serde_json::Value;
use sublet_market::amount::format_about;

use super::{markdown::Action, session::Session};

/// Runs a command on a terminal, and returns the screen.
#[track_caller]
fn typed(session: &mut Session, command: &str) -> String {
    let done = session.run(&Action::Type { home: None, command: command.into() });
    done.unwrap_or_else(|error| panic!("{error:#}\n\n{}", session.logs()));
    session.previous().to_owned()
}

#[track_caller]
fn shows(session: &mut Session, command: &str, parts: &[&str]) -> String {
    let screen = typed(session, command);
    assert!(parts.iter().all(|part| screen.contains(part)), "`{command}` lacks one of {parts:?}:\n{screen}");
    let long =
        screen.split('.').skip(1).find(|rest| rest.bytes().take_while(u8::is_ascii_digit).count() > 15);
    assert_eq!(long, None, "`{command}` shows an amount that is not rounded");
    screen
}

fn json(session: &mut Session, command: &str) -> Value {
    serde_json::from_str(&typed(session, &format!("sublet -o json {command} 2>/dev/null"))).unwrap()
}

fn amount(value: &Value) -> u128 {
    value.as_str().unwrap().parse().unwrap()
}

#[test]
fn a_machine_is_rented_used_cloned_migrated_and_closed_with_the_short_commands() {
    let mut session = Session::start();
    let net = &mut session;
    let rent = "sublet rent --name web1 --for 20m --port 80 --uptime 99 --auto-top-up 2";
    shows(net, rent, &["promised 99.5% uptime", "up to 2 CTK more on top-ups", "ssh web1"]);
    shows(net, "sublet ssh web1 uname -s", &["Linux"]);
    typed(net, "mkdir site && echo one >site/a && echo two >b && sublet cp -r site b web1:/data/");
    shows(
        net,
        "mkdir back && sublet cp web1:/data/site web1:/data/b back && cat back/site/a back/b",
        &["one", "two"],
    );

    shows(net, "sublet ssh root@web1 id -un", &["root"]);
    shows(net, "mkdir all && sublet cp 'root@web1:/data/[bs]*' all && cat all/site/a all/b", &["one", "two"]);

    typed(net, "sublet address add web1 80");
    let web = json(net, "lease show web1");
    let (name, url) = (web["provider_name"].as_str().unwrap(), web["addresses"][0].as_str().unwrap());
    shows(net, "sublet ps", &["1 vCPU 1GiB", "tiny", url]);
    shows(net, "sublet lease show web1", &["1 vCPU, 1GiB, 4GiB disk", "tiny", url, name]);
    shows(net, "sublet offer list", &[name, "PAID", "FAILED"]);
    shows(net, "sublet offer list --gpus 1", &["none of"]);
    let complete =
        "source <(sublet completions bash); COMP_WORDS=(sublet ssh w) COMP_CWORD=2; _sublet sublet w ssh";
    shows(net, &format!("{complete}; echo \"${{COMPREPLY[*]}}\""), &["web1"]);

    typed(net, "sublet ssh web1 sync");
    shows(net, "sublet snapshot create web1 first", &["snapshot restore web1 first"]);
    typed(net, "sublet rent --name web2 --for 20m --from-snapshot web1:first");
    shows(net, "sublet ssh web2 cat /data/b", &["two"]);

    typed(net, "sublet top-up web1 --for 10m");
    let closed = shows(net, "sublet close web1", &["cost", "refund"]);
    net.run(&Action::Until("sublet -o json lease show web1 | jq -e .ended".into())).unwrap();
    let web = json(net, "lease show web1");
    let cost = amount(&web["ended"]["paid"]) + amount(&web["ended"]["fee"]);
    assert!(closed.contains(&format!("cost    {} ", format_about(cost))), "{closed}\n{web}");
    assert!(
        closed.contains(&format!("refund  {},", format_about(amount(&web["ended"]["refunded"])))),
        "{closed}\n{web}"
    );
    let record = json(net, &format!("provider show {name}"));
    assert_eq!(u128::from(record["paid_seconds"].as_u64().unwrap()) * amount(&web["rate"]), cost, "{record}");
    assert_eq!((&record["buyers"], &record["rejected"]), (&1.into(), &0.into()), "{record}");

    deposits_what_is_missing_and_closes_two_machines(net);
    session.finish();
}

fn deposits_what_is_missing_and_closes_two_machines(net: &mut Session) {
    typed(net, "sublet wallet withdraw --all");
    shows(net, "sublet top-up web2 --for 5m", &["from the wallet into the Market", "funded until"]);
    let parts = ["for at most", "from the wallet into the Market", "the provider is", "ssh web2"];
    shows(net, "sublet migrate web2 --cold --wait", &parts);
    shows(net, "sublet ssh web2 cat /data/b", &["two"]);

    typed(net, "sublet rent --name web3 --for 5m");
    shows(net, "sublet close web2 web3", &["web2 has ended", "web3 has ended"]);
}
