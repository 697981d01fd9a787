//! The OpenAPI document. A test compares it with the routes; the types of answers describe themselves.

use std::collections::BTreeMap;

use axum::Json;
use axum::response::{IntoResponse, Response};
use schemars::SchemaGenerator;
use schemars::generate::SchemaSettings;
use serde_json::{Value, json};
use splay_protocol::api::{self, BASE};
use splay_protocol::submission::Submission;

/// Location of the types in the document.
const SCHEMAS: &str = "/components/schemas";

/// Path, method, required role, summary and answer: a type of the API, `[TYPE]` for a list, `+TYPE` for something new, or
/// another kind. Parameters in braces are strings.
pub const OPERATIONS: &[(&str, &str, &str, &str, &str)] = &[
    ("/health", "get", "all", "Health of the controller", "Health"),
    ("/certificate", "get", "all", "The certificate that clients trust, in PEM", "pem"),
    ("/metrics", "get", "user, or a token with `metrics_only`", "Prometheus metrics", "text"),
    ("/openapi.json", "get", "all", "This document", "any"),
    ("/login", "post", "all", "Opens a session", "LoggedIn"),
    ("/logout", "post", "user", "Ends the session", "none"),
    ("/users", "get", "admin", "All users", "[User]"),
    ("/users", "post", "admin", "Adds a user", "+User"),
    ("/users/me", "get", "user", "The authenticated user", "User"),
    ("/users/{name}", "patch", "user", "Changes role or password", "User"),
    ("/users/{name}", "delete", "admin", "Removes a user", "none"),
    ("/tokens", "get", "user", "API tokens", "[Token]"),
    ("/tokens", "post", "user", "Creates an API token", "+CreatedToken"),
    ("/tokens/{id}", "delete", "user", "Revokes an API token", "none"),
    ("/join-tokens", "get", "admin", "Join tokens, without secrets", "[JoinTokenInfo]"),
    ("/join-tokens", "post", "admin", "Creates a join token", "+CreatedJoinToken"),
    ("/join-tokens/{id}", "delete", "admin", "Revokes a join token", "none"),
    ("/audit", "get", "admin", "The audit log", "[AuditEntry]"),
    ("/splayds", "get", "user", "All splayds", "[Splayd]"),
    ("/splayds/{id}", "get", "user", "A splayd", "Splayd"),
    ("/splayds/{id}", "patch", "admin", "Labels or drains a splayd", "Splayd"),
    ("/splayds/{id}", "delete", "admin", "Removes an offline splayd", "none"),
    ("/splayds/{id}/availability", "get", "user", "A splayd's connection history", "[SplaydChange]"),
    ("/splayds/{id}/revoke", "post", "admin", "Revokes a splayd", "Splayd"),
    ("/blacklist", "get", "user", "Hosts no instance may contact", "Blacklist"),
    ("/blacklist", "put", "admin", "Replaces the blacklist", "Blacklist"),
    ("/native", "get", "user", "Builds of native libraries", "[NativeLib]"),
    ("/native", "post", "admin", "Adds a build", "+NativeLib"),
    ("/native/{sha256}", "delete", "admin", "Removes a build", "none"),
    ("/jobs", "get", "user", "Jobs that the user may see", "[JobSummary]"),
    ("/jobs", "post", "user", "Submits a job", "+Submitted"),
    ("/jobs/{id}", "get", "user", "A job", "Job"),
    ("/jobs/{id}/kill", "post", "user", "Kills a job", "Job"),
    ("/jobs/{id}/resubmit", "post", "user", "Submits a job again", "+Submitted"),
    ("/jobs/{id}/data", "delete", "user", "Deletes a job's logs, results and input files", "none"),
    ("/jobs/{id}/fetched", "post", "user", "Records that a finished job's log or results are saved", "none"),
    ("/jobs/{id}/code", "get", "user", "A job's program", "bytes"),
    ("/jobs/{id}/files/{path}", "get", "user", "One of a job's files", "bytes"),
    ("/jobs/{id}/events", "get", "user", "A job's events, as server-sent events", "events"),
    ("/jobs/{id}/keys", "get", "user", "The keys in a job's key-value store", "[JobKey]"),
    (
        "/jobs/{id}/counters",
        "get",
        "user",
        "Live instances, traffic and CPU time in each second",
        "[JobCounters]",
    ),
    ("/jobs/{id}/overlay", "get", "user", "The overlay that a job's instances expose", "overlay"),
    ("/jobs/{id}/plot", "get", "user", "The overlay as SVG, or 204 if none is exposed", "picture"),
    ("/jobs/{id}/logs", "get", "user", "A job's log, in chronological order", "text"),
    ("/jobs/{id}/logs/follow", "get", "user", "A job's live log, as server-sent events", "events"),
    (
        "/jobs/{id}/reports",
        "get",
        "user",
        "A job's output, samples and violations, as server-sent events",
        "events",
    ),
    ("/jobs/{id}/checks", "get", "user", "A job's check reports so far, as server-sent events", "events"),
    ("/jobs/{id}/results", "get", "user", "A job's result files", "[ResultFile]"),
    ("/jobs/{id}/results.tar", "get", "user", "A job's complete result files, as a tar archive", "bytes"),
    ("/jobs/{id}/results/{position}/{path}", "get", "user", "A result file", "bytes"),
];

pub async fn document() -> Response {
    Json(build()).into_response()
}

fn text() -> Value {
    json!({ "type": "string" })
}

fn object(required: &[&str], properties: Value) -> Value {
    json!({ "type": "object", "required": required, "properties": properties, "additionalProperties": false })
}

/// Options of a job in a request. All may be left out.
fn submission() -> Value {
    let settings = SchemaSettings::draft2020_12().for_deserialize();
    let settings =
        settings.with(|settings| (settings.inline_subschemas, settings.meta_schema) = (true, None));
    settings.into_generator().into_root_schema_for::<Submission>().to_value()
}

/// Returns the schema of a request body.
fn body(path: &str, method: &str) -> Option<Value> {
    let role_schema = json!({ "type": "string", "enum": ["admin", "user", "read-only"] });
    let password = json!({ "type": "string", "minLength": 8, "maxLength": 1024 });
    let or_null = |mut schema: Value| {
        schema["type"] = json!([schema["type"], "null"]);
        schema
    };
    let url = json!({ "type": "string", "pattern": r"^https://[a-z0-9.-]{1,60}:[1-9][0-9]{0,3}$" });
    let word = json!({ "type": "string", "pattern": "^[A-Za-z0-9_-][A-Za-z0-9._-]{0,63}$" });
    let base64 = json!({ "type": "string", "pattern": "^([A-Za-z0-9+/]{4})*$" });
    let seconds = json!({ "type": "number", "minimum": 1, "maximum": 31622400 });
    Some(match (path, method) {
        ("/login", _) => object(&["user", "password"], json!({ "user": text(), "password": text() })),
        ("/users", "post") => object(
            &["name", "password", "role"],
            json!({
                "name": { "type": "string", "pattern": "^[A-Za-z0-9._-]{1,64}$" },
                "password": password,
                "role": role_schema,
            }),
        ),
        ("/users/{name}", "patch") => {
            let mut roles = or_null(role_schema);
            roles["enum"] = json!(["admin", "user", "read-only", null]);
            object(
                &[],
                json!({
                    "old_password": or_null(text()), "password": or_null(password), "role": roles,
                    "max_seats": or_null(json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX })),
                    "max_seat_hours": or_null(json!({ "type": "number", "minimum": 0, "maximum": 1e9 })),
                }),
            )
        }
        ("/tokens", "post") => object(
            &["name", "expires_in"],
            json!({
                "name": { "type": "string", "minLength": 1, "maxLength": 200 }, "expires_in": seconds,
                "metrics_only": { "type": "boolean", "description": "The token can only read `/metrics`." },
            }),
        ),
        ("/join-tokens", "post") => object(
            &[],
            json!({
                "uses": { "type": "integer", "minimum": 1, "maximum": 1000000 }, "expires_in": seconds, "url": or_null(url),
            }),
        ),
        ("/splayds/{id}", "patch") => object(
            &[],
            json!({
                "labels": or_null(json!({ "type": "object", "additionalProperties": text() })),
                "drained": or_null(json!({ "type": "boolean" })),
            }),
        ),
        ("/blacklist", "put") => {
            let host = json!({ "type": "string", "pattern": r"^[A-Za-z0-9.:*_-]{1,255}$" });
            object(&["hosts"], json!({ "hosts": { "type": "array", "items": host, "maxItems": 10000 } }))
        }
        ("/native", "post") => object(
            &["name", "os", "architecture", "base64"],
            json!({ "name": word, "os": word, "architecture": word, "base64": base64 }),
        ),
        ("/jobs", "post") => object(
            &["app", "files"],
            json!({
                "submission": submission(),
                "app": text(),
                "files": { "type": "array", "items": object(&["path", "base64"], json!({ "path": text(), "base64": text() })) },
                "native": { "type": "array", "items": text() },
            }),
        ),
        ("/jobs/{id}/kill", "post") => {
            let grace = or_null(json!({ "type": "number", "minimum": 0, "maximum": 3600 }));
            object(&[], json!({ "reason": text(), "grace_time": grace }))
        }
        ("/jobs/{id}/fetched", "post") => {
            let flag = json!({ "type": "boolean" });
            object(&[], json!({ "log": flag, "results": flag, "checks": flag }))
        }
        _ => return None,
    })
}

fn query(path: &str) -> Vec<Value> {
    let parameter = |name: &str, schema: Value| json!({ "name": name, "in": "query", "required": false, "schema": schema });
    let filters = || {
        let positions = json!({ "type": "array", "items": { "type": "integer", "minimum": 0, "maximum": 4294967295u32 } });
        let kinds = json!({ "type": "array", "items": { "type": "string", "enum": ["out", "err", "debug", "notice", "warning", "error", "system"] } });
        let time = json!({ "type": "number", "minimum": 0, "maximum": 99999999999u64 });
        vec![
            parameter("position", positions),
            parameter("kind", kinds),
            parameter("from", time.clone()),
            parameter("to", time),
            parameter("text", text()),
            parameter("tail", json!({ "type": "integer", "minimum": 0, "maximum": 100000 })),
            parameter("recent", json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX })),
        ]
    };
    let pages = |limit: Value, place: &str| vec![parameter("limit", limit), parameter(place, text())];
    let at_most = |least: u32| json!({ "type": "integer", "minimum": least, "maximum": 100000 });
    match path {
        "/jobs" => pages(at_most(1), "before"),
        "/audit" => pages(at_most(0), "before"),
        "/users" | "/tokens" | "/join-tokens" | "/splayds" | "/native" | "/jobs/{id}/keys"
        | "/jobs/{id}/results" => pages(at_most(1), "after"),
        "/jobs/{id}/counters" => {
            vec![parameter("after", json!({ "type": "integer", "minimum": 0, "maximum": u32::MAX }))]
        }
        "/jobs/{id}/plot" => {
            vec![parameter("kind", json!({ "type": "string", "enum": ["ring", "tree", "graph"] }))]
        }
        "/jobs/{id}/logs/follow" => filters(),
        "/jobs/{id}/logs" => {
            let mut all = filters();
            all.push(parameter("format", json!({ "type": "string", "enum": ["json", "text"] })));
            all.push(parameter("download", json!({ "type": "string", "enum": ["0", "1"] })));
            all
        }
        _ => Vec::new(),
    }
}

/// Schemas of the types that answers have, by name. They and their descriptions come from the types themselves.
fn answers(generator: &mut SchemaGenerator) -> BTreeMap<&'static str, Value> {
    macro_rules! schemas {
        ($($name:ident)*) => {
            BTreeMap::from([$((stringify!($name), generator.subschema_for::<api::$name>().to_value())),*])
        };
    }
    schemas! {
        AuditEntry Blacklist CreatedJoinToken CreatedToken Health Job JobCounters JobKey JobSummary JoinTokenInfo LoggedIn
        NativeLib ResultFile Splayd SplaydChange Submitted Token User ErrorBody
    }
}

fn content(kind: &str, answers: &BTreeMap<&str, Value>) -> Value {
    let json = |schema: Value| json!({ "application/json": { "schema": schema } });
    match kind {
        "text" => json!({ "text/plain": { "schema": text() }, "application/x-ndjson": { "schema": text() } }),
        "pem" => json!({ "application/x-pem-file": { "schema": text() } }),
        "bytes" => {
            json!({ "application/octet-stream": { "schema": text() }, "text/plain": { "schema": text() } })
        }
        "picture" => json!({ "image/svg+xml": { "schema": text() } }),
        "events" => json!({ "text/event-stream": { "schema": text() } }),
        "any" => json(json!({})),
        "overlay" => {
            let number = json!({ "type": "integer" });
            let node = json!({
                "type": "object", "required": ["instance", "ip", "port", "ending", "gone"],
                "properties": {
                    "instance": number, "ip": text(), "port": number, "ending": text(), "gone": { "type": "boolean" },
                },
            });
            let nodes = json!({ "type": "array", "items": node });
            json(json!({
                "type": "object", "required": ["app", "instances", "nodes"],
                "properties": { "app": text(), "instances": number, "nodes": nodes },
            }))
        }
        _ => match kind.strip_prefix('[').and_then(|kind| kind.strip_suffix(']')) {
            Some(item) => json(json!({ "type": "array", "items": answers[item] })),
            None => json(answers[kind.trim_start_matches('+')].clone()),
        },
    }
}

/// Builds the OpenAPI 3.1 document.
pub fn build() -> Value {
    let settings = SchemaSettings::draft2020_12().for_serialize();
    let mut generator = settings.with(|settings| settings.definitions_path = SCHEMAS.into()).into_generator();
    let answers = answers(&mut generator);
    let mut paths = serde_json::Map::new();
    for (path, method, role, summary, kind) in OPERATIONS {
        let refusal = |text: &str| json!({ "description": text, "content": { "application/json": { "schema": answers["ErrorBody"] } } });
        let (status, mut good) = match *kind {
            "none" => ("204", json!({ "description": "Done" })),
            kind => {
                let content = content(kind, &answers);
                let (status, what) =
                    if kind.starts_with('+') { ("201", "Created") } else { ("200", "Success") };
                (status, json!({ "description": what, "content": content }))
            }
        };
        if kind.starts_with('[') && !query(path).is_empty() {
            let about = "URL of the next page, with rel=\"next\"; omitted on the last page";
            good["headers"] = json!({ "Link": { "description": about, "schema": text() } });
        }
        let mut responses = json!({ status: good, "500": refusal("Error in the controller"), "503": refusal("The controller is stopping, or its disk is full") });
        match *kind {
            "events" => {
                responses["204"] =
                    json!({ "description": "The job has finished and there are no more events" })
            }
            "picture" => responses["204"] = json!({ "description": "There is nothing to draw" }),
            _ => {}
        }
        let mut refuse = |status: &str, text: &str| responses[status] = refusal(text);
        refuse("400", "The request is not valid");
        if *role != "all" || *path == "/login" {
            refuse("401", "No valid token");
            refuse(
                "403",
                "The user's role or the token doesn't allow this, or the object belongs to another user",
            );
        }
        if path.contains('{') || *path == "/jobs" || !query(path).is_empty() {
            refuse("404", "The resource doesn't exist");
        }
        let text = body(path, method);
        let depends_on_state =
            ["/kill", "/data", "/resubmit", "/results/"].iter().any(|end| path.contains(end));
        if text.is_some() || depends_on_state || (*path == "/users/{name}") {
            refuse("409", "The resource already exists, or its state doesn't allow the request");
            refuse("413", "The body is too large, or the controller has no room for it");
        }
        if *path == "/login" {
            refuse("429", "Too many failed logins");
        }
        if *method == "post" && (*path == "/jobs" || path.ends_with("/resubmit")) {
            refuse("429", "The user has too many queued jobs");
        }
        if ["/events", "/logs", "/reports", "/checks", "/results/", "/results.tar"]
            .iter()
            .any(|end| path.contains(end))
        {
            refuse("429", "The user has too many open streams");
        }
        let mut parameters = if *method == "get" { query(path) } else { Vec::new() };
        for name in path.split(['{', '}']).skip(1).step_by(2) {
            parameters.push(json!({ "name": name, "in": "path", "required": true, "schema": { "type": "string", "minLength": 1 } }));
        }
        let mut operation = json!({
            "summary": summary,
            "description": format!("Access: {role}."),
            "parameters": parameters,
            "responses": responses,
            "security": if *role == "all" { json!([]) } else { json!([{ "bearer": [] }]) },
        });
        if let Some(schema) = text {
            let required = !path.contains("/kill");
            operation["requestBody"] =
                json!({ "required": required, "content": { "application/json": { "schema": schema } } });
        }
        let entry = paths.entry(format!("{BASE}{path}")).or_insert_with(|| json!({}));
        entry[*method] = operation;
    }
    json!({
        "openapi": "3.1.0",
        "info": { "title": "SPLAY controller", "version": env!("CARGO_PKG_VERSION") },
        "paths": paths,
        "components": {
            "securitySchemes": { "bearer": { "type": "http", "scheme": "bearer" } },
            "schemas": generator.take_definitions(true),
        },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn answers_are_described_by_their_fields() {
        let document = build();
        let schemas = document["components"]["schemas"].as_object().unwrap();
        let schema = |path: &str, method: &str, status: &str| {
            let answer = &document["paths"][format!("{BASE}{path}")][method]["responses"][status];
            answer["content"]["application/json"]["schema"].clone()
        };
        let target = |schema: &Value| {
            let name =
                schema["$ref"].as_str().unwrap().strip_prefix("#/components/schemas/").unwrap().to_owned();
            schemas[&name].clone()
        };
        let job = target(&schema("/jobs/{id}", "get", "200"));
        let text = job.to_string();
        for field in ["start_skew", "submitted_at", "history", "members"] {
            assert!(text.contains(&format!("\"{field}\":{{")), "{field}: {text}");
        }
        let user = target(&schema("/users", "get", "200")["items"]);
        assert_eq!(user["required"], json!(["name", "role", "created_at"]));
        assert_eq!(user["properties"]["name"]["description"], "Name of the user.");
        assert!(target(&schema("/jobs", "post", "201"))["properties"]["seed"].is_object());
        let form =
            &document["paths"][format!("{BASE}/jobs")]["post"]["requestBody"]["content"]["application/json"];
        let options = &form["schema"]["properties"]["submission"];
        assert!(
            options["properties"]["exclusive"]["description"].is_string() && options["required"].is_null()
        );
        // Every reference leads to a schema.
        for part in document.to_string().split("\"$ref\":\"#").skip(1) {
            let place = part.split('"').next().unwrap();
            assert!(document.pointer(place).is_some(), "{place}");
        }
    }

    /// Compares the document with the routes and methods in `router`.
    #[test]
    fn every_route_is_described() {
        let source = include_str!("mod.rs");
        let mut routes: Vec<(String, String)> = Vec::new();
        for line in source.lines().filter_map(|line| line.trim().strip_prefix(".route(\"")) {
            let (path, methods) = line.split_once('"').unwrap();
            for method in ["get", "post", "put", "patch", "delete"] {
                if methods.contains(&format!("{method}(")) {
                    routes.push((path.replace("{*", "{"), method.to_owned()));
                }
            }
        }
        routes.sort();
        // `/metrics` is also served at the root.
        routes.dedup();
        let mut described: Vec<(String, String)> =
            OPERATIONS.iter().map(|(path, method, ..)| ((*path).to_owned(), (*method).to_owned())).collect();
        described.sort();
        assert!(routes.len() > 30, "{routes:?}");
        assert_eq!(routes, described);
    }
}
