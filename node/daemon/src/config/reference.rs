//! Generates `docs/reference/configuration.md` from the JSON Schema of [`Config`].
//!
//! A field that is a struct, or a list or map of structs, becomes a section. Any other field becomes a row. Its `format`
//! names its type, or that of its items, and `x-default` stands in for a default that depends on the host. `x-preset`
//! marks a default that depends on the chain.

use schemars::generate::SchemaSettings;
use serde_json::Value;

use super::Config;
use crate::generated::{assert_current, paragraph, table, title, with_links};

const INTRODUCTION: &str = "These are all keys of `node.toml`. Only `[chain]` is required, and unknown keys are errors. \
    [Configuring a node](../operating/configuring.md) explains how to override keys, and how to write durations, \
    amounts, resources and paths.";

/// A key of a section.
struct Field<'a> {
    name: &'a str,
    schema: &'a Value,
    is_required: bool,
}

impl<'a> Field<'a> {
    /// The fields of a struct: the required ones first, then by name.
    fn all(object: &'a Value) -> Vec<Self> {
        let required = object["required"].as_array();
        let properties = object["properties"].as_object().unwrap().iter();
        let mut fields: Vec<_> = properties
            .map(|(name, schema)| {
                let is_required = required.is_some_and(|names| names.contains(&Value::from(name.as_str())));
                Self { name, schema, is_required }
            })
            .collect();
        fields.sort_by_key(|field| (!field.is_required, field.name));
        fields
    }

    /// The dotted path and the struct of a field that is a section.
    fn section(&self, prefix: &str) -> Option<(String, &'a Value)> {
        let (schema, path) = (self.schema, format!("{prefix}{}", self.name));
        let shapes = [
            (path.clone(), schema),
            (path.clone(), &schema["items"]),
            (format!("{path}.NAME"), &schema["additionalProperties"]),
        ];
        shapes.into_iter().find(|(_, object)| object["properties"].is_object())
    }

    /// The first paragraph of the doc comment. Later ones are for Rust programmers.
    fn meaning(&self) -> String {
        let doc = self.schema["description"].as_str().unwrap();
        with_links(&doc.split("\n\n").next().unwrap().replace('\n', " "))
    }

    fn default_value(&self) -> String {
        let schema = self.schema;
        match schema.get("x-default").unwrap_or(&schema["default"]) {
            _ if self.is_required => "*required*".to_owned(),
            _ if schema["x-preset"] == true => "the preset's".to_owned(),
            // The schema leaves out the defaults that serialisation skips.
            Value::Null if schema["type"] == "boolean" => "`false`".to_owned(),
            Value::Null if schema["type"] == "array" => "`[]`".to_owned(),
            Value::Null => "none".to_owned(),
            value => format!("`{}`", inline_toml(value)),
        }
    }

    fn row(&self) -> [String; 4] {
        [format!("`{}`", self.name), type_name(self.schema), self.default_value(), self.meaning()]
    }
}

fn type_name(schema: &Value) -> String {
    if let Some(variants) = schema["oneOf"].as_array().or(schema["enum"].as_array()) {
        let names = variants.iter().map(|variant| format!("`{}`", variant.get("const").unwrap_or(variant)));
        return names.collect::<Vec<_>>().join(", ");
    }
    // An optional field has the type `[TYPE, "null"]`.
    let json_type = schema["type"].as_str().or(schema["type"][0].as_str()).unwrap();
    match (json_type, schema["format"].as_str()) {
        ("array", Some(format)) => format!("list of {format}s"),
        ("array", None) => format!("list of {}s", type_name(&schema["items"])),
        ("string" | "object", Some(format)) => format.to_owned(),
        ("object", None) => "table".to_owned(),
        (other, _) => other.to_owned(),
    }
}

fn inline_toml(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", items.iter().map(inline_toml).collect::<Vec<_>>().join(", ")),
        Value::Object(entries) => {
            let entries = entries.iter().map(|(key, value)| {
                let quote = if key.contains('.') { "\"" } else { "" };
                format!("{quote}{key}{quote} = {}", inline_toml(value))
            });
            format!("{{ {} }}", entries.collect::<Vec<_>>().join(", "))
        }
        other => other.to_string(),
    }
}

/// The sections among the fields of `object`, each followed by its own subsections.
fn sections(prefix: &str, object: &Value) -> String {
    let mut page = String::new();
    for field in Field::all(object) {
        let Some((path, object)) = field.section(prefix) else { continue };
        let level = if prefix.is_empty() { "##" } else { "###" };
        let header =
            if field.schema["type"] == "array" { format!("[[{path}]]") } else { format!("[{path}]") };
        let required = if field.is_required { "Required. " } else { "" };
        let keys = Field::all(object).into_iter().filter(|key| key.section("").is_none());
        page += &format!("\n{level} `{header}`\n");
        page += &paragraph(&format!("{required}{}", field.meaning()));
        page += &table(["key", "type", "default", "meaning"], keys.map(|key| key.row()));
        page += &sections(&format!("{path}."), object);
    }
    page
}

#[test]
fn the_configuration_reference_is_current() {
    let settings = SchemaSettings::draft2020_12().with(|settings| settings.inline_subschemas = true);
    let schema = settings.into_generator().into_root_schema_for::<Config>().to_value();
    let page = [
        title(
            "Configuration",
            "the doc comments of `Config` in node/daemon/src/config.rs and of its sections",
        ),
        paragraph(INTRODUCTION),
        sections("", &schema),
    ];
    assert_current("reference/configuration.md", &page.concat());
}
