//! The alerts and the dashboard in `configs/monitoring`, as Prometheus judges them.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    process::Command,
};

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../configs/monitoring").join(name)
}

fn read(name: &str) -> String {
    std::fs::read_to_string(file(name)).unwrap()
}

/// Prometheus's own tool must accept it.
fn promtool(args: &[&str], file: &Path) {
    let output = Command::new("promtool").args(args).arg(file).output();
    let output = output.expect("promtool is missing: run scripts/install-tools");
    let said = [output.stdout, output.stderr].concat();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&said));
}

fn alerts() -> BTreeSet<String> {
    let text = read("alerts.yml");
    let names = text.lines().filter_map(|line| line.trim().strip_prefix("- alert: "));
    names.map(str::to_owned).collect()
}

#[test]
fn each_alert_fires_when_it_should_and_is_explained() {
    promtool(&["test", "rules"], &file("alerts.test.yml"));
    let (tests, docs) = (read("alerts.test.yml"), include_str!("../../../../docs/operating/monitoring.md"));
    let alerts = alerts();
    assert!(alerts.len() > 10);
    for alert in alerts {
        assert!(tests.contains(&format!("alertname: {alert}\n")), "{alert} has no test");
        assert!(
            docs.contains(&format!("| `{alert}` |")),
            "docs/operating/monitoring.md does not explain {alert}"
        );
    }
}

/// The questions of the dashboard, and what they are for.
fn questions(panels: &serde_json::Value) -> Vec<String> {
    let targets = panels.as_array().unwrap().iter().filter_map(|panel| panel["targets"].as_array());
    targets.flatten().map(|target| target["expr"].as_str().unwrap().to_owned()).collect()
}

#[test]
fn the_dashboard_asks_what_prometheus_understands() {
    let dashboard: serde_json::Value = serde_json::from_str(&read("grafana.json")).unwrap();
    let questions = questions(&dashboard["panels"]);
    assert!(questions.len() > 20);
    let mut rules = "groups:\n  - name: dashboard\n    rules:\n".to_owned();
    for (at, question) in questions.iter().enumerate() {
        let question = question.replace("$__rate_interval", "5m");
        rules.push_str(&format!("      - record: panel:{at}\n        expr: '{question}'\n"));
    }
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("rules.yml");
    std::fs::write(&path, rules).unwrap();
    promtool(&["check", "rules"], &path);
}
