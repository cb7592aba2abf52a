mod files;

use super::*;
use crate::{Change, Prefer, Restart, scaling::Metric};

const SHOP: &str = include_str!("../../../configs/deployments/shop.yaml");

fn read(text: &str) -> Result<Template, DocumentError> {
    Template::read(text, None, &Inputs::new())
}

/// A document of one group with these lines in its node template, behind its properties.
fn with(properties: &str, more: &str) -> String {
    format!(
        "tosca_definitions_version: tosca_simple_yaml_1_3\nmetadata: {{ template_name: one }}\ntopology_template:\n  \
         node_templates:\n    web:\n      type: sublet.nodes.Machine\n      properties: {{ max_price: 9 CTK/h{properties} }}\n{more}"
    )
}

#[test]
fn the_example_says_what_it_means() {
    let shop = read(SHOP).unwrap();
    assert_eq!((shop.name.as_str(), shop.order()), ("shop", vec!["db", "web"]));
    let web = &shop.groups["web"];
    assert_eq!((web.instances.min, web.instances.max, web.instances.start), (1, 5, 2));
    assert_eq!((web.machine.unit.memory_mib, web.machine.ports.as_slice()), (128, &[80][..]));
    assert_eq!(
        (web.spread.as_deref(), web.prefer, web.restart),
        (Some("provider"), Prefer::Cheapest, Restart::Always)
    );
    assert_eq!(web.scaling.as_ref().unwrap().metric, Metric::Cpu);
    let said = |group: &str, attribute| (attribute == Attribute::HostName).then(|| shop.host_name(group, 1));
    assert_eq!(web.machine.environment["DATABASE"].render(said).unwrap(), "http://shop-db-1:5432/");
    assert_eq!(shop.budget.per_day, Some(500 * 10_u128.pow(18)));
    assert_eq!(shop.host_names("web"), "shop-web-1 shop-web-2 shop-web-3 shop-web-4 shop-web-5");
}

#[test]
fn inputs_take_the_place_of_their_defaults() {
    let given = |name: &str, value: &str| {
        Template::read(SHOP, Some("other"), &[(name.to_owned(), value.to_owned())].into())
    };
    let cheap = given("top_price", "3.6 CTK/h").unwrap();
    assert_eq!((cheap.name.as_str(), cheap.groups["db"].max_rate), ("other", 10_u64.pow(15)));
    let wrong = given("top_price", "cheap").unwrap_err().to_string();
    assert!(wrong.starts_with("line 17, column 20: \"cheap\" is not a price"), "{wrong}");
    assert!(given("price", "1").unwrap_err().to_string().contains("it has: top_price"));
}

#[test]
fn the_canonical_text_reads_back_and_is_the_same_again() {
    let more = "      requirements: [ { dependency: { node: db, relationship: tosca.relationships.DependsOn } } ]
    db:
      type: sublet.nodes.Machine
      properties:
        max_price: 1 CTK/h
        restart: on-failure
        user_data: |
          #!/bin/sh
            echo \"a: b\" # c: 

          exit
        environment: { 'null': 'on', B: ' x ', C: { get_property: [ web, image ] }, D: \"two # \\\"\" }
  policies:
    - a: { type: tosca.policies.Scaling, targets: [ web ] }
    - b: { type: sublet.policies.Scaling, targets: [ db ], properties: { metric: memory, schedule: [ mon-fri 08:00-18:00 1 ] } }
    - c: { type: sublet.policies.AntiAffinity }
    - f: { type: sublet.policies.AntiAffinity, targets: [ db ] }
    - g: { type: sublet.policies.AntiAffinity, targets: [] }
    - d: { type: sublet.policies.Saving, properties: { percent: 20 } }
    - h: { type: sublet.policies.Migration, targets: [ db ] }
    - e: { type: sublet.policies.Placement, properties: { prefer: points, spread: region } }
";
    for text in
        [SHOP.to_owned(), with(", image: debian-12, ports: [ 80, 53/udp ], traits: [ accel=kvm ]", more)]
    {
        let template = read(&text).unwrap();
        let canonical = template.to_yaml();
        let again = read(&canonical).unwrap_or_else(|error| panic!("{error}\n{canonical}"));
        assert_eq!(again, template, "{canonical}");
        assert_eq!(again.to_yaml(), canonical);
    }
}

#[test]
fn what_is_wrong_is_said_with_its_place_and_what_would_be_right() {
    let policy = |policy: &str| with("", &format!("  policies:\n    - p: {policy}\n"));
    let scaling =
        |rule: &str| policy(&format!("{{ type: sublet.policies.Scaling, properties: {{ {rule} }} }}"));
    for (text, said) in [
        (
            with(", imag: x", ""),
            "line 7, column 41: the properties of web has no key \"imag\" here; did you mean image?",
        ),
        (with(", image: '..'", ""), "image name"),
        (with(", lease: 1m", ""), "a lease cannot be 1m: give from 5m"),
        (with(", ports: [ 80/sctp ]", ""), "no port from 1 to 65535"),
        (with(", user_data: echo hi", ""), "machines pass this over"),
        (with(", ssh_keys: [ '' ]", ""), "no ssh key"),
        (with(", restart: often", ""), "always, on-failure, never"),
        (with(", environment: { A-B: 1 }", ""), "A-B cannot be a variable"),
        (with(", environment: { A: { get_attribute: [ db, host_name ] } }", ""), "no node template \"db\""),
        (with(", environment: { A: { get_attribute: [ web, colour ] } }", ""), "host_name, host_names"),
        (with(", image: { get_property: [ SELF, image ] }", ""), "lead from here to each other"),
        (with(", image: { get_input: x }", ""), "there is no input \"x\""),
        (with("", "      requirements: [ dependency: web ]\n"), "no other node template"),
        (
            with(
                "",
                "      capabilities: { scalable: { properties: { min_instances: 3, max_instances: 2 } } }\n",
            ),
            "from 3 to 2",
        ),
        (
            with("", "      capabilities: { scalable: { properties: { max_instances: 6500000 } } }\n"),
            "from 1 to 64",
        ),
        (
            with("", "      capabilities: { host: { properties: { num_cpus: -1 } } }\n"),
            "\"-1\" is not a number",
        ),
        (
            with("", "").replace("sublet.nodes.Machine", "tosca.nodes.WebServer"),
            "there is sublet.nodes.Machine",
        ),
        (with("", "").replace("template_name: one", "template_name: 1st"), "a letter first"),
        (with("", "").replace("_1_3", "_2_0"), "to tosca_simple_yaml_1_3 are read"),
        (policy("{ type: sublet.policies.Firewall }"), "Placement, AntiAffinity"),
        (scaling("above: 10, below: 20.0"), "less than above"),
        (scaling("metric: 'http://web:90/q'"), "one of its ports"),
        (scaling("metric: 'cloudwatch://EU/load'"), "cloudwatch://REGION/ALARM"),
        (policy("{ type: sublet.policies.Saving, properties: { percent: 0 } }"), "5 to 90"),
        (policy("{ type: sublet.policies.Budget, properties: { per_day: much } }"), "not an amount"),
        (policy("{ type: tosca.policies.Scaling, properties: { above: 1.0 } }"), "sublet.policies"),
        (policy("{ type: sublet.policies.Update, targets: [ db ] }"), "no node template \"db\""),
        (format!("{}imports: [ http://example.org/types.yaml ]\n", with("", "")), "known by heart"),
    ] {
        let error = read(&text).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(said), "{text}\n{error}");
    }
}

#[test]
fn paid_ahead_is_written_back_counts_as_a_change_and_is_never_dropped() {
    let text = with(", paid_ahead: 12h", "");
    let Reading { template, extras, .. } = Reading::of(&text, &ReadOptions::default()).unwrap();
    assert_eq!(extras.paid_ahead_of("web"), 43_200);
    let again = Reading::of(&template.to_yaml_with(&extras), &ReadOptions::default()).unwrap();
    assert_eq!((&again.template, &again.extras), (&template, &extras));
    let changes = template.changes_with(&extras, Some((&template, &Extras::default())));
    assert_eq!(changes, [Change::Keep { group: "web".into() }]);
    assert!(read(&text).is_err());
}

const AUDITOR: &str = "issuers: ['did:web:auditor.example']";

#[test]
fn provider_criteria_are_written_back_and_replace_no_machine() {
    let criteria = "min_uptime: 99.5%, min_speed: 400, no_sublet: true";
    let text = with(&format!(", require: [tier=3], {AUDITOR}, {criteria}"), "");
    let Reading { template, extras, .. } = Reading::of(&text, &ReadOptions::default()).unwrap();
    let policy = extras.providers_of("web");
    assert_eq!((policy.min_uptime_bps, policy.min_speed, policy.no_sublet), (9_950, 400, true));
    assert_eq!(policy.require.claims, ["tier=3".parse().unwrap()]);
    assert_eq!(policy.require.issuers, ["did:web:auditor.example".parse().unwrap()]);
    assert_eq!(Reading::of(&template.to_yaml_with(&extras), &ReadOptions::default()).unwrap().extras, extras);
    let changes = template.changes_with(&extras, Some((&template, &Extras::default())));
    assert_eq!(changes, [Change::Keep { group: "web".into() }]);
    assert!(read(&text).is_err(), "a Template alone would drop them");
}

#[test]
fn a_wrong_provider_criterion_gets_one_error() {
    for (properties, expected) in [
        ("require: [tier=3]", "needs issuers"),
        (AUDITOR, "no effect alone"),
        (&format!("require: [tier], {AUDITOR}"), "NAME=VALUE"),
        ("min_uptime: 101", "no percentage"),
        ("min_speed: fast", "a whole number"),
        ("no_sublet: maybe", "true or false"),
    ] {
        let errors = Reading::of(&with(&format!(", {properties}"), ""), &ReadOptions::default()).unwrap_err();
        assert!(errors.len() == 1 && errors[0].to_string().contains(expected), "{properties}: {errors:?}");
    }
}

#[test]
fn more_claims_and_fewer_issuers_are_stricter() {
    let policy = |properties: &str| {
        let text = with(&format!(", {properties}"), "");
        Reading::of(&text, &ReadOptions::default()).unwrap().extras.providers_of("web")
    };
    let one = format!("require: [a=1], {AUDITOR}");
    for (strict, lax) in [
        ("min_uptime: 99", "min_uptime: 98.99"),
        ("min_speed: 400", "min_speed: 399"),
        ("no_sublet: true", "no_sublet: false"),
        (&one, "require: []"),
        (&format!("require: [b=2, a=1], {AUDITOR}"), &one),
        (&one, "require: [a=1], issuers: ['did:web:auditor.example', 'did:web:other.example']"),
    ] {
        let (strict, lax) = (policy(strict), policy(lax));
        assert!(strict.is_as_strict_as(&lax) && !lax.is_as_strict_as(&strict), "{strict:?} {lax:?}");
    }
}

#[test]
fn a_group_may_follow_an_alarm_of_cloudwatch() {
    const ALARM: &str = "cloudwatch://eu-north-1/web load";
    let rule = format!("{{ type: sublet.policies.Scaling, properties: {{ metric: '{ALARM}' }} }}");
    let template = read(&with("", &format!("  policies:\n    - p: {rule}\n"))).unwrap();
    let metric = &template.groups.values().find_map(|group| group.scaling.clone()).unwrap().metric;
    assert_eq!(metric, &Metric::Alarm { region: "eu-north-1".into(), name: "web load".into() });
    assert_eq!(read(&template.to_yaml()).unwrap(), template);
}

#[test]
fn groups_that_wait_for_each_other_are_refused() {
    let waits = |attribute: &str| {
        let db = "    db:\n      type: sublet.nodes.Machine\n      properties: { max_price: 1 CTK/h }\n      requirements: [ dependency: web ]\n";
        read(&with(&format!(", environment: {{ DB: {{ get_attribute: [ db, {attribute} ] }} }}"), db))
    };
    assert_eq!(waits("host_name").unwrap().order(), ["web", "db"]);
    let error = waits("private_address").unwrap_err().to_string();
    assert!(error.contains("wait for each other, so none can start: db, web"), "{error}");
}

#[test]
fn a_change_replaces_machines_only_if_it_concerns_them() {
    let before = read(SHOP).unwrap();
    assert_eq!(before.changes(Some(&before)), []);
    assert_eq!(before.changes(None)[0], Change::Add { group: "db".into(), machines: 1 });
    let change = |from: &str, to: &str| {
        let text = SHOP.replace(from, to);
        assert_ne!(text, SHOP);
        read(&text).unwrap().changes(Some(&before))
    };
    let web = || "web".to_owned();
    assert_eq!(change("max_instances: 5", "max_instances: 6"), [Change::Keep { group: web() }]);
    assert_eq!(change("mem_size: 128", "mem_size: 256"), [Change::Replace { group: web() }]);
    assert_eq!(change("total: 5000", "total: 6000"), [Change::Settings]);
}

#[test]
fn a_price_in_dollars_needs_a_rate() {
    let text = with("", "").replace("9 CTK/h", "0.18USD/h");
    assert!(read(&text).unwrap_err().to_string().contains("$0.18/h is in dollars"));
    let usd_per_token = sublet_market::pricing::DollarRate::new("0.05".parse().unwrap());
    let reading = Reading::of(&text, &ReadOptions { usd_per_token, ..ReadOptions::default() }).unwrap();
    assert_eq!(reading.template.groups["web"].max_rate, 10_u64.pow(15));
}

#[test]
fn a_deployment_names_one_private_network_for_all_its_groups() {
    let network = |policies: &[&str]| {
        let policies: Vec<String> = policies
            .iter()
            .map(|rest| format!("    - net: {{ type: sublet.policies.PrivateNetwork{rest} }}\n"))
            .collect();
        let db = "    db: { type: sublet.nodes.Machine, properties: { max_price: 1 CTK/h } }\n";
        let text = with("", &format!("{db}  policies:\n{}", policies.concat()));
        let read = Reading::of(&text, &ReadOptions::default());
        read.map(|it| it.extras.private_network).map_err(|errors| first(errors).to_string())
    };
    let named = ", properties: { name: backend }";
    assert_eq!(network(&[named]), Ok(Some("backend".to_owned())));
    for (policies, said) in [
        (&[""][..], "has no name"),
        (&[", properties: { name: '$(id)' }"][..], "cannot name a network"),
        (&[", targets: [ db ], properties: { name: backend }"][..], "remove targets"),
        (&[named, named][..], "one private network"),
    ] {
        let error = network(policies).unwrap_err();
        assert!(error.contains(said), "{error}");
    }
}
