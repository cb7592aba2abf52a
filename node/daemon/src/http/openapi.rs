//! The description of the local API in OpenAPI 3.1, made from the endpoints' declarations.

use axum::http::Method;
use schemars::{
    JsonSchema as _, Schema, SchemaGenerator, generate::SchemaSettings, transform::ReplaceBoolSchemas,
};
use serde_json::{Map, Value, json};
use sublet_api::{
    endpoints::{self, Description, Format},
    extras,
    types::Problem,
};

use super::error::PROBLEM;

/// Released with status 200 in its description, and generated clients keep that.
const UPGRADE_DESCRIBED_AS_OK: &str = "/v1/tickets/{ticket}/connect";

/// The description.
pub(super) fn document() -> Value {
    let settings = SchemaSettings::draft2020_12().with(|settings| {
        settings.definitions_path = "/components/schemas".into();
        settings.meta_schema = None;
        // The generator of the Python client refuses `"items": true`.
        let mut plain = ReplaceBoolSchemas::default();
        plain.skip_additional_properties = true;
        settings.transforms.push(Box::new(plain));
    });
    let mut schemas = settings.into_generator();
    let mut paths = Map::new();
    for endpoint in endpoints::all() {
        let (method, path) = (endpoint.method.as_str().to_lowercase(), endpoint.path);
        let operation = operation(endpoint, &mut schemas);
        let item = paths.entry(path).or_insert_with(|| json!({}));
        if let Some(item) = item.as_object_mut() {
            item.insert(method, operation);
        }
    }
    json!({
        "openapi": "3.1.0",
        "info": {
            "title": "Sublet: the local API of a node",
            "version": env!("CARGO_PKG_VERSION"),
            "license": { "name": "Apache-2.0 OR MIT", "identifier": "Apache-2.0 OR MIT" },
            "description": "The guide is docs/reference/api.md. Amounts are base units as decimal text, times Unix seconds.",
        },
        "paths": paths,
        "components": {
            "schemas": super::legacy::describe(with_extras(&mut schemas)),
            "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" } },
        },
    })
}

/// The schemas, each with the fields that its answers have gained since it was released.
fn with_extras(schemas: &mut SchemaGenerator) -> Map<String, Value> {
    let extras = [
        ("BidInfo", extras::BidExtras::json_schema(schemas)),
        ("BidCheck", extras::BidCheckExtras::json_schema(schemas)),
        ("Bill", extras::BillExtras::json_schema(schemas)),
        ("Condition", extras::ConditionExtras::json_schema(schemas)),
        ("DeploymentInfo", extras::DeploymentExtras::json_schema(schemas)),
        ("Drain", extras::DrainExtras::json_schema(schemas)),
        ("LeaseInfo", extras::LeaseExtras::json_schema(schemas)),
        ("OfferInfo", sublet_api::pricing::OfferExtras::json_schema(schemas)),
        ("PostOffer", sublet_api::pricing::OfferRequestExtras::json_schema(schemas)),
        ("ChangeOffer", sublet_api::pricing::OfferRequestExtras::json_schema(schemas)),
        ("ChangeOffer", sublet_api::pricing::OfferChangeExtras::json_schema(schemas)),
        ("PlanInfo", extras::PlanExtras::json_schema(schemas)),
        ("Points", extras::PointsExtras::json_schema(schemas)),
        ("PostBid", extras::PostBidExtras::json_schema(schemas)),
        ("NewToken", extras::TokenExtras::json_schema(schemas)),
        ("TokenInfo", extras::TokenExtras::json_schema(schemas)),
        ("Transaction", sublet_api::payments::TransactionExtras::json_schema(schemas)),
        ("Wallet", extras::WalletExtras::json_schema(schemas)),
    ];
    for (name, more) in extras {
        let fields = schemas.definitions_mut().get_mut(name).and_then(|schema| schema.get_mut("properties"));
        if let (Some(Value::Object(fields)), Some(Value::Object(more))) = (fields, more.get("properties")) {
            fields.extend(more.clone());
        }
    }
    schemas.take_definitions(true)
}

fn operation(endpoint: Description, schemas: &mut SchemaGenerator) -> Value {
    let about = endpoint.summary();
    let Description { method, path, needs, parameters, query, body, format, response, .. } = endpoint;
    let mut parameters: Vec<Value> = parameters
        .iter()
        .map(
            |(name, shape)| json!({ "name": name, "in": "path", "required": true, "schema": shape(schemas) }),
        )
        .collect();
    parameters.extend(query.iter().flat_map(|shape| query_parameters(&shape(schemas))));
    let kind = match format {
        Format::Events => "text/event-stream",
        Format::Csv => "text/csv",
        _ => "application/json",
    };
    let mut done = json!({ "description": "done" });
    if let Some(gives) = response {
        done["content"] = json!({ kind: { "schema": gives(schemas) } });
    }
    let file = json!({ "application/octet-stream": { "schema": { "type": "string", "format": "binary" } } });
    if format == Format::Download {
        done["content"] = file.clone();
    }
    let status = if format == Format::Upgrade && path != UPGRADE_DESCRIBED_AS_OK { "101" } else { "200" };
    let problem = json!({ PROBLEM: { "schema": schemas.subschema_for::<Problem>() } });
    let mut operation = json!({
        "operationId": name_of(&method, path),
        "tags": [path.split('/').nth(2).unwrap_or_default()],
        "summary": about,
        "parameters": parameters,
        "responses": {
            status: done,
            "default": { "description": "what went wrong, and the remedy", "content": problem },
        },
    });
    if let Some(scope) = needs.scope() {
        operation["description"] = format!("Scope: `{}`.", scope.as_str()).into();
        operation["security"] = json!([{ "bearer": [] }]);
    }
    if format == Format::Upload {
        operation["requestBody"] = json!({ "required": true, "content": file });
    }
    if let Some(takes) = body {
        let content = json!({ "application/json": { "schema": takes(schemas) } });
        operation["requestBody"] = json!({ "required": true, "content": content });
    }
    operation
}

/// `deleteLeasesIdSnapshotsName`: what generators of clients call it.
fn name_of(method: &Method, path: &str) -> String {
    let words =
        path.trim_start_matches("/v1").split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
    words.fold(method.as_str().to_lowercase(), |name, word| {
        let (first, rest) = word.split_at(1);
        name + &first.to_uppercase() + rest
    })
}

/// What may stand behind the `?`.
fn query_parameters(wanted: &Schema) -> Vec<Value> {
    let fields = wanted.get("properties").and_then(Value::as_object).cloned().unwrap_or_default();
    let each = fields.into_iter().map(|(name, mut schema)| {
        // A default of null says no more than that it may be missing.
        let parts = schema.as_object_mut();
        let about = parts.and_then(|parts| {
            parts.remove("default");
            parts.remove("description")
        });
        json!({ "name": name, "in": "query", "required": false, "schema": schema, "description": about })
    });
    each.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generated::assert_current;

    #[test]
    fn the_committed_description_is_that_of_the_code() {
        assert_current("openapi.json", &format!("{:#}\n", document()));
    }
}
