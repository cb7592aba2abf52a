use sublet_infra::{Inputs, Template};
use sublet_store::Wanted;

use super::*;

const SHOP: &str = include_str!("../../../../../configs/deployments/shop.yaml");

/// The shop of the manual: `db` first, then two of `web`, spread over providers.
fn shop() -> Deployment {
    deployment(SHOP)
}

fn deployment(text: &str) -> Deployment {
    Deployment {
        template: Template::read(text, None, &Inputs::new()).unwrap(),
        created_at: 1,
        ending: false,
        owns_net: false,
        wanted: BTreeMap::new(),
        retired: BTreeMap::new(),
        avoid: Vec::new(),
        notes: Vec::new(),
    }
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
        provider: None,
        bought_at: 10,
        needs_funds: false,
        is_last: false,
        comes_from: None,
        cheaper: None,
    }
}

fn buy(group: &str, number: u32) -> Step {
    Step::Buy { group: group.into(), number, replaces: None, top: None }
}

fn replace(machine: &Seen, top: Option<u64>) -> Step {
    Step::Buy { group: machine.group.clone(), number: machine.number, replaces: Some(machine.lease), top }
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
    assert!(!decide(&shop, &[old.clone(), unproved.clone()]).contains(&Step::Fund(unproved.lease)));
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
    assert_eq!(decide(&shop, &all), [Step::Fund(all[0].lease)]);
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
