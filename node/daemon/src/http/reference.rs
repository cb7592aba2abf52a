//! Generates `docs/reference/routes.md` from the endpoints' declarations.

use sublet_api::endpoints::{self, Description, Needs};

use crate::generated::{assert_current, paragraph, table, title, with_links};

const INTRODUCTION: &str = "These are all routes of the local API. [The API guide](api.md) explains tokens and their \
    scopes, pagination, events and errors. [openapi.json](../openapi.json) describes each request and response field by \
    field, under the type names used here.";

fn row(endpoint: Description) -> [String; 5] {
    let Description { method, path, needs, .. } = &endpoint;
    let scope = needs.scope().map_or("none", |scope| scope.as_str());
    let scope = if *needs == Needs::HomeToken { "`api.token`" } else { scope };
    let response = endpoint.note("response").unwrap_or_else(|| endpoint.summary());
    let [request, command] = ["request", "command"].map(|topic| endpoint.note(topic).unwrap_or_default());
    [format!("`{method} {path}`"), scope.to_owned(), with_links(&request), with_links(&response), command]
}

#[test]
fn the_routes_reference_is_current() {
    let mut page = title("Routes", "the declarations in node/api/src/endpoints") + &paragraph(INTRODUCTION);
    for (area, endpoints) in endpoints::by_area() {
        let head = ["method and path", "scope", "request", "response", "command"];
        page += &format!("\n## {area}\n{}", table(head, endpoints.into_iter().map(row)));
    }
    assert_current("reference/routes.md", &page);
}
