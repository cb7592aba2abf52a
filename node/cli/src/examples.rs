//! What the help of each command begins with: lines to copy. A test parses every one.

use clap::Command;

/// A line to copy, and why.
type Example = (&'static str, &'static str);

/// Commands by their path, and what people do with them.
const EXAMPLES: &[(&[&str], &[Example])] = &[
    (
        &[],
        &[
            ("sublet up --network https://example.org/network.json", "join a market, ready to rent"),
            ("sublet run -d -p 80 nginx:1.27", "a container; prints its address"),
            ("sublet rent --name web1 --for 2h", "a machine; quotes the price and asks first"),
            ("sublet ssh web1", "log in"),
            ("sublet close web1", "end the lease; unused time is refunded"),
            ("sublet status", "what you have, and what needs attention"),
        ],
    ),
    (
        &["up"],
        &[
            ("sublet up --network network.json --publisher PEERID", "a new home on this market"),
            ("sublet up --invite CODE", "join a private market"),
            ("sublet up --deposit 25", "again, with more money in the Market"),
        ],
    ),
    (
        &["provide"],
        &[
            ("sublet provide --network network.json", "sell what is spare, at the market's prices"),
            (
                "sublet provide --capacity-vcpus 4 --vcpu-price 0.5/h",
                "again, with another capacity and price",
            ),
            ("sublet provide --gateway apps.example.org", "also give buyers web addresses"),
            ("sublet provide --service", "also after a reboot"),
        ],
    ),
    (
        &["init"],
        &[
            ("sublet init --network network.json", "to rent"),
            (
                "sublet init --network network.json --provider --capacity-memory 8G --capacity-disk 100G",
                "to sell",
            ),
        ],
    ),
    (
        &["rent"],
        &[
            ("sublet rent --name web1 --memory 1G --for 2h", "the cheapest that fits"),
            ("sublet rent --image debian-12 --port 80 --for 30d --max-rate 9/month", "a web server"),
            ("sublet rent --for 1d --auto-top-up 500 --uptime 99", "renewed daily, within a budget"),
            ("sublet rent --name web2 --from-snapshot web1:before-upgrade", "a clone of another machine"),
            ("sublet rent --trait region=eu-north-1 --yes", "without a question, for scripts"),
        ],
    ),
    (
        &["run"],
        &[
            ("sublet run -d --name shop -p 80 nginx:1.27", "a web server; prints its address"),
            ("sublet run -it debian:13 bash", "a shell; the lease ends with it"),
            (
                "sublet run -y --cpus 4 -m 8g -v ./data:/data:ro my/job:1 --epochs 3",
                "a job, with its output and exit code",
            ),
        ],
    ),
    (
        &["compose"],
        &[
            ("sublet compose up -d", "start the project in this folder, or update it"),
            ("sublet compose logs -f web", "what a service prints"),
            ("sublet compose down", "end its machine, with the volumes"),
        ],
    ),
    (&["ssh"], &[("sublet ssh web1", "a shell"), ("sublet ssh web1 uname -a", "one command")]),
    (
        &["infra"],
        &[
            (
                "sublet infra create examples/infrastructure/shards.yaml",
                "deploy its contracts, with the document on chain",
            ),
            (
                "sublet infra join 0x5FbDB2315678afecb367f032d93F642f64180aa3 --seats 5",
                "stake for slots; workers are assigned at random",
            ),
            (
                "sublet infra propose shards shards.yaml --why \"more visitors\"",
                "let the hosts vote on a change",
            ),
        ],
    ),
    (
        &["usage"],
        &[
            ("sublet usage show web1", "its usage, and whether both sides agree"),
            ("sublet usage export web1 web1.json", "export the signed records"),
            ("sublet usage verify web1.json", "check exported records"),
        ],
    ),
    (
        &["bill"],
        &[
            ("sublet bill --month 2026-11 --by label:team", "who has spent what"),
            ("sublet bill --month 2026-11 --focus", "for FinOps tools, as FOCUS 1.2"),
        ],
    ),
    (
        &["credential"],
        &[
            (
                "sublet credential issue --to 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed --claim certification=iso27001",
                "as an auditor",
            ),
            ("sublet credential add provider.jwt", "as the provider that was audited"),
            ("sublet credential verify provider.jwt", "as anybody"),
        ],
    ),
    (&["budget"], &[("sublet budget set 20/day", "refuse what would cost more")]),
    (&["exec"], &[("sublet exec web1 -- ls \"my file\"", "each word arrives as it is")]),
    (
        &["cp"],
        &[
            ("sublet cp -r site app.conf web1:/srv/", "upload"),
            ("sublet cp web1:/var/log/syslog .", "download"),
        ],
    ),
    (&["logs"], &[("sublet logs -f web1", "what the machine prints, as it comes")]),
    (&["close"], &[("sublet close web1", "pay until now and for the notice period; the rest is refunded")]),
    (&["top-up"], &[("sublet top-up web1 --for 1d", "one more day")]),
    (&["forward"], &[("sublet forward web1 8080:80", "the machine's port 80 on localhost:8080")]),
    (&["migrate"], &[("sublet migrate web1 --wait", "to the best other provider")]),
    (
        &["lease"],
        &[
            ("sublet lease list --state active --sort price", "running leases, the most expensive first"),
            ("sublet lease show web1", "money, time, events"),
        ],
    ),
    (
        &["lease", "list"],
        &[
            ("sublet lease list --state ended --limit 20", "the most recently ended leases"),
            ("sublet lease list -o jsonl", "one JSON object a line"),
        ],
    ),
    (
        &["wallet"],
        &[
            ("sublet wallet balance", "what there is, and where"),
            ("sublet wallet deposit 10", "into the Market, from where leases are paid"),
            ("sublet wallet withdraw --all", "back into the wallet"),
            ("sublet wallet history --csv", "every movement, for a spreadsheet"),
        ],
    ),
    (
        &["wallet", "send"],
        &[("sublet wallet send 0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed 25", "to another wallet")],
    ),
    (
        &["offer"],
        &[
            ("sublet offer post --memory 2G --units 4 --price 9/h", "sell four machines"),
            ("sublet offer list --image debian-12 --sort points --limit 10", "what others sell"),
        ],
    ),
    (
        &["offer", "list"],
        &[
            (
                "sublet offer list --trait region=eu-north-1 --min-points 100 --max-price 5/h",
                "filter by region, points and price",
            ),
            ("sublet offer list --gpus 1", "machines with a GPU"),
        ],
    ),
    (
        &["bid"],
        &[
            ("sublet bid post --memory 1G --max-rate 5/h --for 1d", "wait for a machine at this price"),
            ("sublet bid explain 9ead", "why nothing fits"),
        ],
    ),
    (
        &["deploy"],
        &[
            ("sublet deploy plan shop.yaml", "what it would change and cost"),
            ("sublet deploy apply shop.yaml --input replicas=3 --watch", "apply it and follow the progress"),
            ("sublet deploy show shop", "machines, money, what has happened"),
        ],
    ),
    (
        &["node"],
        &[
            ("sublet node start", "in the background"),
            ("sublet node logs -f", "what it does"),
            ("sublet node stop", "paid machines keep running"),
        ],
    ),
    (
        &["market"],
        &[
            ("sublet market create lab", "a private market on this host"),
            ("sublet market invite --name ada --credit 100/month", "prints the line with which ada joins"),
            ("sublet market members", "who has used and contributed what"),
            ("sublet market continue --key founder.key", "on a member's host, after the first was lost"),
        ],
    ),
    (
        &["network"],
        &[
            (
                "sublet network create --name testnet-1 --rpc-url https://rpc.example.org",
                "a new market, or a file for this one",
            ),
            ("sublet network verify network.json", "check its signature and contracts"),
            ("sublet network update network.json", "switch to its newer contracts"),
        ],
    ),
    (
        &["home"],
        &[
            ("sublet home backup sublet.age", "keys, configuration, store"),
            ("sublet home restore sublet.age", "on another host"),
        ],
    ),
    (
        &["snapshot"],
        &[
            ("sublet snapshot create web1 before-upgrade", "take one"),
            ("sublet snapshot restore web1 before-upgrade", "go back to it"),
        ],
    ),
    (
        &["context"],
        &[
            ("sublet context invite laptop", "on the node's host: prints a one-time code"),
            ("sublet context add home CODE", "on the other computer"),
            (
                "sublet context create cloud --rent --budget 50 --for 30d",
                "rent a node, if you have no server",
            ),
            ("sublet context use local", "return to this home's own node"),
        ],
    ),
    (
        &["context", "invite"],
        &[
            ("sublet context invite laptop --scope wallet", "for your own computer"),
            ("sublet context invite ada --budget 20 --for 30d --valid-for 1d", "for a colleague"),
        ],
    ),
    (&["image"], &[("sublet image build debian-12", "what most buyers ask for")]),
];

/// Puts the examples before the help of their commands.
pub(crate) fn add(command: Command) -> Command {
    EXAMPLES.iter().fold(command, |command, (path, lines)| before(command, path, &text(lines)))
}

fn before(command: Command, path: &[&str], text: &str) -> Command {
    match path.split_first() {
        None => command.before_help(text.to_owned()),
        Some((name, rest)) => command.mut_subcommand(*name, |command| before(command, rest, text)),
    }
}

fn text(lines: &[(&str, &str)]) -> String {
    let lines: Vec<String> = lines.iter().map(|(line, why)| format!("  {line}\n      {why}")).collect();
    format!("Examples:\n{}", lines.join("\n"))
}

#[cfg(test)]
mod tests {
    use clap::{CommandFactory as _, error::ErrorKind};

    use super::*;
    use crate::program::Cli;

    /// What a shell makes of a line that has quotation marks at most.
    fn words(line: &str) -> Vec<String> {
        let parts = line.split('"').enumerate();
        let of = |(at, part): (usize, &str)| -> Vec<String> {
            if at % 2 == 1 { vec![part.into()] } else { part.split_whitespace().map(Into::into).collect() }
        };
        parts.flat_map(of).collect()
    }

    #[test]
    fn every_example_in_the_help_is_a_command() {
        let peer = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";
        for &(path, lines) in EXAMPLES {
            for (line, _) in lines {
                let words = words(&line.replace("PEERID", peer));
                let parsed = add(Cli::command()).try_get_matches_from(&words);
                assert!(parsed.is_ok(), "{line}: {}", parsed.unwrap_err());
                assert!(
                    path.iter().zip(&words[1..]).all(|(name, word)| name == word),
                    "{line} is not of {path:?}"
                );
            }
            let help = ["sublet"].iter().chain(path).chain(&["--help"]);
            let error = add(Cli::command()).try_get_matches_from(help).unwrap_err();
            assert_eq!(error.kind(), ErrorKind::DisplayHelp);
            assert!(error.to_string().starts_with("Examples:"), "{error}");
        }
    }
}
