//! Compares a command's output with what a release printed for the same data.

use serde_json::Value;

/// Every value of `recorded` that `current` lacks or has changed, by its path. Added fields are no difference, and neither
/// are the fields named in `ignored`.
pub(super) fn differences(recorded: &Value, current: &Value, ignored: &[&str]) -> Vec<String> {
    let inside = |name: String, recorded: &Value, current: Option<&Value>| match current {
        Some(current) => {
            differences(recorded, current, ignored).iter().map(|rest| format!("/{name}{rest}")).collect()
        }
        None => vec![format!("/{name} is missing")],
    };
    match (recorded, current) {
        (Value::Object(recorded), Value::Object(current)) => recorded
            .iter()
            .filter(|(name, _)| !ignored.contains(&name.as_str()))
            .flat_map(|(name, value)| inside(name.clone(), value, current.get(name)))
            .collect(),
        (Value::Array(recorded), Value::Array(current)) if recorded.len() == current.len() => {
            let items = recorded.iter().enumerate();
            items.flat_map(|(index, value)| inside(index.to_string(), value, current.get(index))).collect()
        }
        _ if recorded == current => Vec::new(),
        _ => vec![format!(" was {recorded} and is {current}")],
    }
}

#[test]
fn a_lost_or_changed_value_is_a_difference_and_an_added_field_is_not() {
    use serde_json::json;
    let recorded = json!([{ "a": 1, "b": null, "c": [1], "time": 1 }]);
    let same = json!([{ "a": 1, "b": null, "c": [1], "time": 2, "new": 1 }]);
    assert!(differences(&recorded, &same, &["time"]).is_empty());
    let found = differences(&recorded, &json!([{ "a": "1", "c": [] }]), &["time"]);
    assert_eq!(found, ["/0/a was 1 and is \"1\"", "/0/b is missing", "/0/c was [1] and is []"]);
}
