//! Repeats the commands whose output a release has recorded.

use serde_json::{Value, json};
use sublet_market::speed::SPEED;

use super::{
    compare::differences,
    fixture::{Fixture, Report},
};

/// The fields of a command's output that depend on the time or on the running process, not on stored data.
fn volatile(command: &[&str]) -> &'static [&'static str] {
    match command {
        ["node", "status"] => {
            &["version", "listen", "peers", "chain_time", "watched_until", "book", "gossip"]
        }
        ["deploy", "show", ..] => &["state", "trouble", "spent_today"],
        ["offer", "list", ..] => &["digest", "valid_until", "units", "points", "refused"],
        ["reserve", "list"] => &["longest_lease"],
        ["job", "list"] => &["running", "machines", "spent", "seconds_left"],
        ["function", "list"] => &["state", "ready", "problem"],
        ["container" | "address", "ls"] => &["problem"],
        ["volume", "list"] => &["backup_age"],
        _ => &[],
    }
}

/// Removes from a command's output what may differ in some of its entries.
fn normalise(command: &[&str], output: &mut Value, active_lease: &str) {
    match command {
        ["lease" | "bid", "list"] => {
            let entries = output.as_array_mut().unwrap();
            if command[0] == "bid" {
                // e49538c6 lists bids in no documented order.
                entries.sort_by_key(|bid| bid["id"].to_string());
            }
            // The meter of a running lease goes on, and its machine may get another port.
            let moving = ["metered", "metered_seconds", "access", "trouble", "warning"];
            for active in entries.iter_mut().filter(|it| it["state"] == "active" || it["id"] == active_lease)
            {
                active.as_object_mut().unwrap().retain(|name, _| !moving.contains(&name.as_str()));
            }
        }
        // The running node measures its speed, and adds that to its offers.
        ["offer", "list", ..] => {
            for traits in output.as_array_mut().unwrap().iter_mut().map(|offer| &mut offer["traits"]) {
                traits.as_array_mut().unwrap().retain(|it| !it.as_str().unwrap().starts_with(SPEED));
            }
        }
        // Where a task runs is not stored.
        ["job", "show", _, "--tasks"] => {
            let running = output.as_array_mut().unwrap().iter_mut().filter(|task| task["state"] == "running");
            running.for_each(|task| task["state"] = json!("waiting"));
        }
        // A state dump lacks the state of old blocks, which this one check reads.
        ["chain", "verify", ..] => {
            output.as_array_mut().unwrap().retain(|check| check["what"] != "the Market's first block");
        }
        // Of all that it shows, only incidents are stored.
        ["status"] => {
            let needs = output["needs"].as_array().unwrap().iter();
            *output = needs.filter(|need| need["incident_at"].is_u64()).cloned().collect();
        }
        _ => {}
    }
}

/// Fails unless the command prints every value that the release printed. `also` names further fields that may differ.
pub(super) async fn assert_as_reported(fixture: &Fixture, report: &Report, also: &[&str]) {
    let args: Vec<&str> = report.args.iter().map(String::as_str).collect();
    let outcome = fixture.ask(&report.home, &[&["--output", "json"], &args[..]].concat()).await;
    assert_eq!(outcome.code, Some(report.code), "{}: {args:?}: {outcome:?}", report.home);
    let mut current = serde_json::from_str(&outcome.stdout).unwrap();
    let mut recorded = report.output.clone();
    for output in [&mut recorded, &mut current] {
        normalise(&args, output, &fixture.reported.active_lease);
    }
    let found = differences(&recorded, &current, &[volatile(&args), also].concat());
    assert!(found.is_empty(), "{}: {args:?}: {found:#?}", report.home);
}

/// The same for every command that the release ran on a home.
pub(super) async fn assert_home_as_reported(fixture: &Fixture, home: &str) {
    let reports: Vec<_> = fixture.reported.reports.iter().filter(|report| report.home == home).collect();
    assert!(!reports.is_empty(), "the release has reported nothing of {home}");
    for report in reports {
        assert_as_reported(fixture, report, &[]).await;
    }
}
