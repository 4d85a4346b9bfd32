//! OpenAPI descriptions of the key operations, for both unsharded and sharded nodes.

use quorumscope_core::machine::kv::MAX_REVISIONS;
use utoipa::PartialSchema as _;
use utoipa::openapi::path::ParameterBuilder;
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{ArrayBuilder, Content, ObjectBuilder, RefOr, Required, ResponseBuilder, Schema};

use super::fields::Fields;
use super::list::ListBody;
use super::{MAX_KEY_BYTES, MAX_PAGE_KEYS, MAX_TTL_MS, MAX_VALUE_BYTES};
use crate::api::body::{BYTES, JSON};
use crate::api::kv::{MAX_NUMBER, session_schema};
use crate::api::openapi::{
    Spec, binary, content, etag, header, integer, one_of, path, pattern, query, response, string,
};

/// The operations of a key space.
#[derive(Clone, Copy, Debug)]
pub enum KeyOperation {
    Set,
    Get,
    Delete,
    Renew,
    List,
    Watch,
}

/// The way a cluster stores its keys. It determines the fields of a response and the read consistency levels.
#[derive(Clone, Copy)]
pub enum Layout {
    SingleLog,
    /// Holds the suffix that makes the operation IDs of a key space unique.
    Sharded(&'static str),
}

impl Layout {
    /// Returns the fields that tell where a write was committed.
    fn position_fields(self) -> &'static [&'static str] {
        match self {
            Self::SingleLog => &["index", "term"],
            Self::Sharded(_) => &["group", "revision"],
        }
    }
}

pub fn describe(operation: KeyOperation, layout: Layout) -> Spec {
    let (suffix, read_position) = match layout {
        Layout::SingleLog => ("", &["index"][..]),
        Layout::Sharded(suffix) => (suffix, layout.position_fields()),
    };
    let base_spec =
        |id: &str, summary: &str| Spec::new(&format!("{id}{suffix}"), summary).errors(&[403, 413, 429, 503]);
    let single_key_spec = |id: &str, summary: &str| {
        base_spec(id, summary)
            .parameters([
                path("key", "The percent-encoded key. It may contain `/`.", key_schema()),
                header(
                    "If-Match",
                    "The key must have one of these revisions. With `*` it must exist.",
                    entity_tags_schema(),
                ),
                header(
                    "If-None-Match",
                    "The key must have none of these revisions. With `*` it must not exist.",
                    entity_tags_schema(),
                ),
            ])
            .errors(&[412])
    };
    let write_spec =
        |id: &str, summary: &str| single_key_spec(id, summary).parameters(session_headers()).errors(&[409, 504]);
    let committed_response = |schema| response("The write is committed and applied.", JSON, schema);
    let ttl = query("ttl_ms", "The time to live in milliseconds, counted from now.", integer(1..=MAX_TTL_MS));
    let prefix = query("prefix", "Selects the keys with this prefix.", key_prefix_schema());

    match operation {
        KeyOperation::Set => {
            let value = RequestBodyBuilder::new()
                .description(Some(format!("The value: up to {MAX_VALUE_BYTES} bytes.")))
                .content(BYTES, content(binary()))
                .content("text/plain", content(string()));
            write_spec("set", "Set a key")
                .parameters([ttl])
                .raw_request(value)
                .response(200, committed_response(write_response_schema(layout)).header("ETag", etag()))
        }
        KeyOperation::Get => {
            let value = fields_schema(read_position, &["revision", "value", "value_base64", "ttl_ms"]);
            let value = response("The value, as JSON or raw bytes.", JSON, value).content(BYTES, Content::default());
            let unchanged = ResponseBuilder::new().description("`If-None-Match` matches the key's revision.");
            single_key_spec("get", "Get a key")
                .parameters([consistency_parameter(layout)])
                .response(200, value.header("ETag", etag()))
                .response(304, unchanged.header("ETag", etag()))
                .errors(&[404])
        }
        KeyOperation::Delete => {
            write_spec("delete", "Delete a key").response(200, committed_response(write_response_schema(layout)))
        }
        KeyOperation::Renew => write_spec("renew", "Renew a key's time to live")
            .description("Requires `set`. The value and the revision do not change.")
            .parameters([ttl.required(Required::True)])
            .response(200, committed_response(fields_schema(layout.position_fields(), &[])).header("ETag", etag()))
            .errors(&[404]),
        KeyOperation::List => {
            let limit = integer(1..=MAX_PAGE_KEYS.into()).default(Some(MAX_PAGE_KEYS.into()));
            let limit = query("limit", "The maximum number of keys. A page also ends at about 1 MiB.", limit);
            base_spec("list", "List the keys with a prefix")
                .description("Requires `get`. Keys are filtered by the token's prefixes.")
                .parameters([
                    prefix,
                    query("after", "Start after this key.", key_prefix_schema()),
                    limit,
                    consistency_parameter(layout),
                ])
                .returns::<ListBody<'_>>("One page of keys, in byte order.")
                .errors(&[409])
        }
        KeyOperation::Watch => {
            let after =
                query("after", "Start after this cursor. Defaults to the node's current position.", cursor_schema());
            let events = "Server-sent events. An event ID is a cursor. The data has `type` (`set`, `delete` or \
                `expire`), `key`, `revision`, and for a set either `value` or `value_base64`.";
            base_spec("watch", "Watch the keys with a prefix")
                .description("Requires `get`. Events are filtered by the token's prefixes. The stream is endless.")
                .parameters([prefix, after, header("Last-Event-ID", "Overrides `after`.", cursor_schema())])
                .response(200, response(events, "text/event-stream", string()))
                .errors(&[409, 410])
        }
    }
}

pub(in crate::api) fn session_headers() -> [ParameterBuilder; 3] {
    let acknowledged = "The client has received all responses up to this number. Must be below `Request-Number`.";
    [
        header("Session", "A session ID from `POST /sessions`. Requires `Request-Number`.", session_schema()),
        header("Request-Number", "Increases with each request. A retry reuses it.", integer(2..=MAX_NUMBER)),
        header("Acknowledged", acknowledged, integer(0..=MAX_NUMBER - 1)),
    ]
}

fn consistency_parameter(layout: Layout) -> ParameterBuilder {
    let (description, levels) = match layout {
        Layout::SingleLog => (
            "`lease` relies on bounded clock drift. `stale` reads this node's local state.",
            one_of(&["linearizable", "lease", "stale"]),
        ),
        Layout::Sharded(_) => ("All reads of a sharded cluster are linearizable.", one_of(&["linearizable"])),
    };
    query("consistency", description, levels.default(Some("linearizable".into())))
}

/// Returns the schema of a response that sets only these members of [`Fields`].
fn fields_schema(required: &[&str], optional: &[&str]) -> ObjectBuilder {
    let RefOr::T(Schema::Object(mut object)) = Fields::schema() else { unreachable!("`Fields` is a struct") };
    object.properties.retain(|name, _| required.contains(&name.as_str()) || optional.contains(&name.as_str()));
    object.required = required.iter().map(ToString::to_string).collect();
    ObjectBuilder::from(object).description(None::<String>)
}

pub(in crate::api) fn write_response_schema(layout: Layout) -> ObjectBuilder {
    fields_schema(layout.position_fields(), &["previous", "previous_base64", "previous_omitted"]).required("previous")
}

/// Returns the schema of the response to a get through the log, whose `value` is null if the key does not exist.
pub(in crate::api) fn ordered_read_schema() -> ObjectBuilder {
    fields_schema(&["index", "term"], &["value_base64"]).property("value", Option::<String>::schema())
}

pub(super) fn items_schema() -> ArrayBuilder {
    fields_schema(&["key", "revision"], &["value", "value_base64", "ttl_ms"]).to_array_builder()
}

pub(in crate::api) fn key_schema() -> ObjectBuilder {
    key_prefix_schema().min_length(Some(1)).pattern(Some(r"^[^\x00]"))
}

fn key_prefix_schema() -> ObjectBuilder {
    let description = format!("Up to {MAX_KEY_BYTES} bytes of UTF-8. Must not start with NUL.");
    pattern(r"^([^\x00]|$)").max_length(Some(MAX_KEY_BYTES)).description(Some(description))
}

pub(super) fn cursor_schema() -> ObjectBuilder {
    pattern("^[0-9.]+$").description(Some("A list's cursor or an event ID. Without shards, a revision is also valid."))
}

fn entity_tags_schema() -> ObjectBuilder {
    let tag = r#"(W/)?"[!#-~]*""#;
    pattern(&format!(r"^(\*|{tag}(, ?{tag}){{0,{}}})$", MAX_REVISIONS - 1))
        .description(Some(format!("`*`, or up to {MAX_REVISIONS} entity tags (RFC 9110).")))
        .examples([r#""7""#, "*"])
}
