use sublet_infra::{Inputs, Template};
use sublet_store::{Loss, Wanted};

use super::*;

const SHOP: &str = include_str!("../../../../../configs/deployments/shop.yaml");

/// The shop of the manual: `db` first, then two of `web`, spread over providers.
fn shop() -> Deployment {
    deployment(SHOP)
}

fn deployment(text: &str) -> Deployment {
    Deployment::new(Template::read(text, None, &Inputs::new()).unwrap(), 1)
}

fn machine(deployment: &Deployment, group: &str, number: u32, state: State) -> Seen {
    let template = &deployment.template;
    let id = u8::try_from(group.len() * 10).unwrap() + u8::try_from(number).unwrap();
    Seen {
        lease: B256::repeat_byte(id),
        group: group.into(),
        number,
        revision: template.groups.get(group).map(|group| revision(template, group)).unwrap_or_default(),
        state,
        bought_at: 10,
        needs_funds: false,
        short_of_ahead: None,
        is_last: false,
        comes_from: None,
        cheaper: None,
    }
}

fn buy(group: &str, number: u32) -> Step {
    Step::Rent(Wish { group: group.into(), number, replaces: None, top: None })
}

fn replace(machine: &Seen, top: Option<u64>) -> Step {
    Step::Rent(Wish {
        group: machine.group.clone(),
        number: machine.number,
        replaces: Some(machine.lease),
        top,
    })
}

#[test]
fn who_depends_on_others_starts_after_them() {
    let shop = shop();
    assert_eq!(decide(&shop, &[]), [buy("db", 1)]);
    for state in [State::Looking, State::Starting] {
        assert_eq!(decide(&shop, &[machine(&shop, "db", 1, state)]), []);
    }
    let db = machine(&shop, "db", 1, State::Up);
    assert_eq!(decide(&shop, std::slice::from_ref(&db)), [buy("web", 1)], "one by one: they are to be apart");
    let looking = machine(&shop, "web", 1, State::Looking);
    assert_eq!(decide(&shop, &[db.clone(), looking]), []);
    let starting = machine(&shop, "web", 1, State::Starting);
    assert_eq!(decide(&shop, &[db, starting]), [buy("web", 2)]);
}

#[test]
fn the_old_place_of_a_machine_that_moves_is_not_released_because_something_answers_in_the_new_one() {
    let shop = shop();
    let old = machine(&shop, "db", 1, State::Up);
    let new = Seen { lease: B256::repeat_byte(0xee), bought_at: 20, ..old.clone() };
    let is_released = |new| decide(&shop, &[old.clone(), new]).contains(&Step::Release(old.lease));
    assert!(is_released(new.clone()));
    let unproved = Seen { comes_from: Some(old.lease), needs_funds: true, ..new };
    assert!(!decide(&shop, &[old.clone(), unproved.clone()]).contains(&Step::Renew(unproved.lease)));
    assert!(!is_released(unproved));
}

#[test]
fn machines_that_may_be_anywhere_are_bought_together() {
    let together = deployment(&SHOP.replace("{ spread: provider }", "{ prefer: cheapest }"));
    let db = machine(&together, "db", 1, State::Up);
    assert_eq!(decide(&together, &[db]), [buy("web", 1), buy("web", 2)]);
}

#[test]
fn a_machine_that_is_lost_gets_a_successor_unless_it_is_retired() {
    let mut shop = shop();
    let mut all = ["db", "web", "web"].map(|group| machine(&shop, group, 1, State::Up));
    all[2] = machine(&shop, "web", 2, State::Up);
    assert_eq!(decide(&shop, &all), []);
    all[1].state = State::Leaving;
    assert_eq!(decide(&shop, &all), [buy("web", 1)]);
    shop.retired.entry("web".into()).or_default().insert(1);
    assert_eq!(decide(&shop, &all), []);
}

#[test]
fn a_group_shrinks_from_its_end_and_all_goes_at_the_end() {
    let mut shop = shop();
    let all: Vec<Seen> = [("db", 1), ("web", 1), ("web", 2), ("web", 3)]
        .map(|(group, number)| machine(&shop, group, number, State::Up))
        .into();
    shop.wanted.insert("web".into(), Wanted { machines: 99, changed_at: 5 });
    assert_eq!(wanted(&shop, "web"), 5, "never more than its most");
    shop.wanted.insert("web".into(), Wanted { machines: 1, changed_at: 5 });
    assert_eq!(decide(&shop, &all), [Step::Release(all[2].lease), Step::Release(all[3].lease)]);
    shop.ending = true;
    assert_eq!(decide(&shop, &all).len(), 4);
}

#[test]
fn a_changed_group_is_replaced_one_by_one_and_the_old_machine_serves_until_the_new_one_is_up() {
    let shop = shop();
    let mut all = vec![machine(&shop, "db", 1, State::Up)];
    for number in [1, 2] {
        all.push(Seen { revision: B256::ZERO, ..machine(&shop, "web", number, State::Up) });
    }
    assert_eq!(decide(&shop, &all), [replace(&all[1], None)]);
    let lease = B256::repeat_byte(200);
    let newer = |state| Seen { lease, bought_at: 20, ..machine(&shop, "web", 1, state) };
    all.push(newer(State::Starting));
    assert_eq!(decide(&shop, &all), [], "one at a time");
    all[3] = newer(State::Up);
    assert_eq!(decide(&shop, &all), [Step::Release(all[1].lease)]);
    all.remove(1);
    assert_eq!(decide(&shop, &all), [replace(&all[1], None)]);
    // One that was not there yet when the file changed is not waited for.
    all[1].state = State::Starting;
    assert_eq!(decide(&shop, &all), [Step::Release(all[1].lease)]);
}

#[test]
fn a_machine_moves_in_time_and_to_a_cheaper_offer() {
    let shop = shop();
    let mut db = machine(&shop, "db", 1, State::Up);
    db.needs_funds = true;
    let mut all = vec![db, machine(&shop, "web", 1, State::Up), machine(&shop, "web", 2, State::Up)];
    assert_eq!(decide(&shop, &all), [Step::Renew(all[0].lease)]);
    all[0].needs_funds = false;
    all[1].cheaper = Some(7);
    assert_eq!(decide(&shop, &all), [replace(&all[1], Some(7))]);
    all[1].is_last = true;
    assert_eq!(decide(&shop, &all), [replace(&all[1], None)], "then it pays what it takes");
}

#[test]
fn what_is_no_longer_in_the_file_ends() {
    let shop = shop();
    let mut all = vec![machine(&shop, "old", 1, State::Up)];
    assert_eq!(decide(&shop, &all), [Step::Release(all[0].lease), buy("db", 1)]);
    all[0].state = State::Leaving;
    assert_eq!(decide(&shop, &all), [buy("db", 1)]);
}

#[test]
fn running_machines_are_paid_first_and_the_one_that_ends_first_is_paid_ahead() {
    let shop = shop();
    let ending =
        |group, number, at| Seen { short_of_ahead: Some(at), ..machine(&shop, group, number, State::Up) };
    let mut all = vec![ending("db", 1, 30), ending("web", 2, 20)];
    assert_eq!(decide(&shop, &all), [buy("web", 1)], "an empty place comes before paying ahead");
    all[1].needs_funds = true;
    assert_eq!(decide(&shop, &all), [Step::Renew(all[1].lease), buy("web", 1)]);
    all[1].needs_funds = false;
    all.push(ending("web", 1, 40));
    assert_eq!(decide(&shop, &all), [Step::PayAhead(all[1].lease)]);
}

/// Every document of one or two groups that differ in image, price and numbers.
fn documents() -> Vec<Template> {
    let mut groups = vec![String::new()];
    for (image, price) in [("tiny", 9), ("tiny", 12), ("other", 9)] {
        for (count, max) in [(1, 1), (1, 2), (2, 2)] {
            groups.push(format!(
                "    NAME: {{ type: sublet.nodes.Machine, properties: {{ max_price: {price} CTK/h, image: {image} }}, \
                 capabilities: {{ scalable: {{ properties: {{ min_instances: 1, max_instances: {max}, \
                 default_instances: {count} }} }} }} }}\n"
            ));
        }
    }
    let head = "tosca_definitions_version: tosca_simple_yaml_1_3\nmetadata: { template_name: app }\n\
                topology_template:\n  node_templates:\n";
    let pairs = groups.iter().flat_map(|db| groups.iter().take(2).map(move |web| (db, web))).skip(1);
    let text = |(db, web): (&String, &String)| {
        format!("{head}{}{}", db.replace("NAME", "db"), web.replace("NAME", "web"))
    };
    pairs.map(|pair| deployment(&text(pair)).template).collect()
}

/// Takes up to `passes` rounds of steps, in which every machine that is bought comes up. Returns the leases that were ended.
fn reconcile(deployment: &Deployment, machines: &mut Vec<Seen>, bought: &mut u8, passes: usize) -> Vec<B256> {
    let mut ended = Vec::new();
    for _ in 0..passes {
        for step in decide(deployment, machines) {
            match step {
                Step::Rent(Wish { group, number, .. }) => {
                    *bought += 1;
                    let (lease, bought_at) = (B256::repeat_byte(*bought), u64::from(*bought));
                    machines.push(Seen {
                        lease,
                        bought_at,
                        ..machine(deployment, &group, number, State::Up)
                    });
                }
                Step::Release(lease) => {
                    machines.retain(|machine| machine.lease != lease);
                    ended.push(lease);
                }
                Step::Renew(_) | Step::PayAhead(_) => panic!("no funds end here"),
            }
        }
    }
    ended
}

#[test]
fn apply_ends_exactly_the_machines_that_the_plan_names() {
    let documents = documents();
    for (first, second) in documents.iter().flat_map(|one| documents.iter().map(move |other| (one, other))) {
        // The second document is applied, or the first one again in the middle of the update to the second.
        for takes_back in [false, true] {
            let (mut machines, mut bought) = (Vec::new(), 0);
            let before = applied(None, first.clone(), 1);
            reconcile(&before, &mut machines, &mut bought, 2);
            let mut after = applied(Some(before), second.clone(), 2);
            if takes_back {
                reconcile(&after, &mut machines, &mut bought, 1);
                after = applied(Some(after), first.clone(), 3);
            }
            let lost = machines.iter().filter(|machine| fate(&after, machine) != Fate::Stays);
            let mut planned: Vec<B256> = lost.map(|machine| machine.lease).collect();
            for machine in machines.iter().filter(|machine| planned.contains(&machine.lease)) {
                let group = after.template.groups.get(&machine.group);
                let made_as = if takes_back { second } else { first }.groups.get(&machine.group);
                let is_needless = group.zip(made_as).is_some_and(|(group, made_as)| {
                    group.machine == made_as.machine && machine.number <= group.instances.start
                });
                assert!(!is_needless, "{machine:?} could stay");
            }
            let mut ended = reconcile(&after, &mut machines, &mut bought, 8);
            planned.sort();
            ended.sort();
            assert_eq!(ended, planned, "from\n{}to\n{}", first.to_yaml(), second.to_yaml());
            assert_eq!(decide(&after, &machines), []);
        }
    }
}

#[test]
fn a_machine_that_has_run_once_runs_again_only_as_another_machine() {
    let mut before = shop();
    before.template.groups.get_mut("db").unwrap().restart = Restart::Never;
    before.retired.entry("db".into()).or_default().insert(1);
    let same = applied(Some(before.clone()), before.template.clone(), 2);
    assert_eq!((to_run(&same, "db"), rented_again(&before, &same).len()), (0, 0));
    assert_eq!(decide(&same, &[]), [buy("web", 1)], "who waits for it goes on");

    let mut changed = before.template.clone();
    changed.groups.get_mut("db").unwrap().machine.unit.vcpus += 1;
    let after = applied(Some(before.clone()), changed, 2);
    assert_eq!(rented_again(&before, &after), [before.template.host_name("db", 1)]);
    assert_eq!(decide(&after, &[]), [buy("db", 1)]);

    before.ending = true;
    assert_eq!(
        to_run(&applied(Some(before.clone()), before.template.clone(), 2), "db"),
        1,
        "it was destroyed"
    );
}

#[test]
fn a_place_that_was_closed_by_hand_or_paused_is_named_when_it_is_rented_again() {
    let mut before = shop();
    let [closed, paused] = [1, 2].map(|number| before.template.host_name("web", number));
    before.retired.entry("web".into()).or_default().insert(1);
    let loss = Loss { lease: B256::ZERO, at: 1, why: String::new(), failures: 4, restore: false };
    before.losses.insert(paused.clone(), loss);
    let after = applied(Some(before.clone()), before.template.clone(), 2);
    assert_eq!(rented_again(&before, &after), [closed, paused]);
}
