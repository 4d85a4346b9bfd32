//! OpenAPI descriptions of a key-value node's operations, and of the operations that every kind of node serves.

use std::sync::LazyLock;

use utoipa::openapi::path::ParameterBuilder;
use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::schema::AnyOfBuilder;
use utoipa::openapi::{Content, ObjectBuilder, Required};

use super::body::{BYTES, JSON};
use super::keys::spec::{self as keys, KeyOperation};
use super::kv::{self, MAX_NUMBER};
use super::openapi::{self, Spec, header, integer, path, query, reference, response, string, unsigned};
use super::{KvService, admin, health, one_off, status};

pub(super) static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    let description = "A replicated key-value store. After a 504 the outcome of a request is unknown. After any \
        other error the request had no effect.";
    openapi::document::<KvService>("Quorumscope node", description, |_, spec| spec)
});

pub(super) fn key_operation(operation: KeyOperation) -> Spec {
    keys::describe(operation, keys::Layout::SingleLog).errors(&[307, 409, 504])
}

pub(super) fn propose() -> Spec {
    let results = AnyOfBuilder::new()
        .item(keys::write_response_schema(keys::Layout::SingleLog))
        .item(keys::ordered_read_schema());
    Spec::new("propose", "Commit a command through the log")
        .description("A signed proposal requires a session.")
        .signable()
        .parameters(keys::session_headers())
        .request::<kv::Command>()
        .response(200, response("The command is committed and applied.", JSON, results))
        .errors(&[307, 403, 409, 429, 503, 504])
}

pub(super) fn open_session() -> Spec {
    Spec::new("openSession", "Open a session for exactly-once writes")
        .signable()
        .parameters([
            header("Signed-At", "For a signed request: the current Unix time in seconds.", unsigned()),
            one_off_parameter(),
        ])
        .returns::<kv::SessionResponse>("The session, which is valid on every node.")
        .errors(&[307, 429, 503, 504])
}

pub(super) fn time() -> Spec {
    Spec::new("time", "Get this node's estimate of log time")
        .public()
        .returns::<one_off::TimeResponse>("The time, against which a verifying client checks its clock.")
}

pub(super) fn commits() -> Spec {
    Spec::new("commits", "Stream the applied sets, deletes and expiries")
        .description("Requires `get` or `admin`. Events are filtered by the token's prefixes.")
        .parameters([
            query("after", "Start after this log index. Defaults to the applied index.", integer(0..=MAX_NUMBER)),
            header("Last-Event-ID", "Overrides `after`.", integer(0..=MAX_NUMBER)),
        ])
        .response(200, response("Server-sent events. An event ID is a log index.", "text/event-stream", string()))
        .errors(&[307, 403, 409, 410, 429, 503, 504])
}

pub(super) fn signed_requests() -> Spec {
    Spec::new("signedRequests", "Commit signed requests and get their receipt")
        .description("For verifying clients of PBFT, HotStuff and the hybrid. The body is signed.")
        .public()
        .raw_request(RequestBodyBuilder::new().required(Some(Required::True)).content(BYTES, Content::default()))
        .returns_file("The results, with the signatures of f+1 voters.")
        .errors(&[307, 401, 404, 429, 503, 504])
}

pub(super) fn bft_status() -> Spec {
    Spec::new("bftStatus", "Get the view, threat level and convictions of a Byzantine protocol")
        .public()
        .returns::<status::BftStatus>("The status.")
        .errors(&[404, 503])
}

pub(super) fn change_kv_members() -> Spec {
    change_members()
        .description(
            "Requires `admin`. PBFT, HotStuff and the hybrid accept only `add`, which adds voters, and `remove`, \
         and they require `operator`.",
        )
        .request::<admin::MembersRequest>()
}

pub(super) fn transfer() -> Spec {
    Spec::new("transfer", "Transfer leadership")
        .description("Requires `admin`.")
        .request::<admin::TransferRequest>()
        .returns::<admin::TransferResponse>("The target is the leader.")
        .errors(&[307, 403, 409, 503, 504])
}

pub(super) fn snapshot() -> Spec {
    Spec::new("snapshot", "Take a snapshot on this node")
        .description("Requires `admin`. Raft and Paxos only.")
        .returns::<admin::SnapshotResponse>("The snapshot is complete.")
        .errors(&[403, 409, 503, 504])
}

pub fn one_off_parameter() -> ParameterBuilder {
    let description = "Get a session for one write within this time, usually at once. It need not be closed.";
    query("one_off_ms", description, integer(1..=one_off::MAX_LIFETIME_MS))
}

pub fn close_session() -> Spec {
    Spec::new("closeSession", "Close a session of the token's subject and free its cached responses")
        .parameters([path("id", "The session ID.", kv::session_schema())])
        .returns::<kv::SessionResponse>("The session is closed.")
        .errors(&[307, 409, 429, 503, 504])
}

pub fn change_members() -> Spec {
    Spec::new("changeMembers", "Change the membership")
        .returns::<admin::MembersResponse>("The change is committed.")
        .errors(&[307, 403, 409, 503, 504])
}

pub fn backup() -> Spec {
    Spec::new("backup", "Download a backup")
        .description("Requires `admin`. Under PBFT, HotStuff and the hybrid, a quorum of the voters signs the backup.")
        .returns_file("A snapshot that contains every write acknowledged before the request.")
        .errors(&[307, 403, 409, 429, 503, 504])
}

pub fn raise_format() -> Spec {
    Spec::new("raiseFormat", "Upgrade the disk format of all nodes")
        .description("Requires `admin`. Every member must be connected and support the level. This is irreversible.")
        .request::<admin::FormatRequest>()
        .returns::<admin::FormatResponse>("The new level is committed.")
        .errors(&[307, 403, 409, 429, 503, 504])
}

pub(super) fn raft_status() -> Spec {
    Spec::new("status", "Get this node's view of the cluster")
        .public()
        .returns::<status::ReplicaStatus>("The status.")
        .errors(&[503])
}

pub(super) fn health() -> Spec {
    Spec::new("health", "Run the health checks")
        .public()
        .returns::<health::HealthReport>("No check is critical.")
        .response(503, response("A check is critical.", JSON, reference::<health::HealthReport>()))
}

pub(super) fn ready() -> Spec {
    Spec::new("ready", "Check whether the node can serve clients")
        .public()
        .returns::<health::Readiness>("The node is ready.")
        .errors(&[503])
}

pub(super) fn metrics() -> Spec {
    Spec::new("metrics", "Get the Prometheus metrics")
        .public()
        .response(200, response("The Prometheus text format, version 0.0.4.", "text/plain", string()))
        .errors(&[503])
}

pub(super) fn document() -> Spec {
    Spec::new("document", "Get this document")
        .public()
        .response(200, response("An OpenAPI 3.1 document.", JSON, ObjectBuilder::new()))
}

pub(super) fn set_faults() -> Spec {
    Spec::new("setFaults", "Replace this node's injected faults")
        .description("Requires `admin` and the setting `node.allow_faults`.")
        .request::<admin::FaultsRequest>()
        .returns::<admin::FaultsRequest>("The active faults.")
        .errors(&[403, 503])
}
