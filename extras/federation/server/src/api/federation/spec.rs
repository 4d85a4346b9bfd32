//! OpenAPI descriptions of a federation node's operations.

use std::sync::LazyLock;

use utoipa::openapi::request_body::RequestBodyBuilder;
use utoipa::openapi::{ObjectBuilder, Required, Type};

use super::{FederationService, agents, call, mailboxes, nodes, upgrade};
use quorumscope_server::api::body::BYTES;
use quorumscope_server::api::openapi::{self, Spec, binary, content, path, query, string};
use quorumscope_server::api::status;

const DEFAULT_ERROR_DESCRIPTION: &str = "On a 307, repeat the request at `Location`. After a 410 or 504 the outcome \
    of the request is unknown. After any other error the request had no effect.";

pub(super) static DOCUMENT: LazyLock<String> = LazyLock::new(|| {
    openapi::document::<FederationService>(
        "Quorumscope federation",
        "Agents that survive the failure of their host. Operations require `admin` unless stated otherwise.",
        adapt_operation,
    )
});

pub(super) fn call_agent() -> Spec {
    agent_operation("call", "Send a request to an agent")
        .description(
            "Send one of `text`, `number` and `base64`, up to 64 KiB. A write requires `set` on the agent's name, \
         and a read requires `get`. 422: the program failed and changed nothing. 409: the session has \
         executed a later request. 410: the session has expired. 503: the agent has no host.",
        )
        .request::<call::CallRequest>()
        .returns::<call::CallResponse>("The agent's response.")
}

pub(super) fn show_agent() -> Spec {
    agent_operation("show", "Get an agent")
        .description("Requires `admin`, or `get` or `set` on the agent's name.")
        .returns::<agents::AgentInfo>("The agent.")
}

pub(super) fn read_mailbox() -> Spec {
    mailbox_operation("mailbox", "Read the oldest messages in a mailbox")
        .description("Requires `get` on the name.")
        .returns::<mailboxes::MailboxContents>("The mailbox and its oldest messages.")
}

pub(super) fn acknowledge() -> Spec {
    mailbox_operation("acknowledge", "Remove a device's messages up to a number")
        .description("Requires `delete` on the name.")
        .request::<mailboxes::AckRequest>()
        .returns::<mailboxes::AckRequest>("The messages are removed.")
}

pub(super) fn status() -> Spec {
    level_operation("status", "Get the nodes and the leaders")
        .description("Accepts any valid token.")
        .returns::<nodes::FederationStatus>("This voter's local view.")
}

pub(super) fn join() -> Spec {
    Spec::new("join", "Admit a node")
        .description("The application is the credential. A rejected application gets 403.")
        .public()
        .request::<nodes::JoinBody>()
        .returns::<nodes::NodeRequest>("The node is admitted.")
}

pub(super) fn list_agents() -> Spec {
    level_operation("list", "List the agents").returns::<agents::AgentList>("All agents.")
}

pub(super) fn spawn_agents() -> Spec {
    level_operation("spawn", "Start agents")
        .description("Repeating a request with the same name and settings has no effect.")
        .request::<agents::SpawnRequest>()
        .returns::<agents::AgentList>("The started agents.")
}

pub(super) fn delete_agent() -> Spec {
    agent_operation("end", "Stop an agent and delete its state")
        .description("The agent remains visible as `ended` until its copies and its history are deleted.")
        .returns::<agents::EndResponse>("The agent has ended.")
}

pub(super) fn migrate_agent() -> Spec {
    agent_operation("migrate", "Start migrating an agent")
        .request::<agents::MigrateRequest>()
        .returns::<agents::AgentInfo>("The migration has started.")
}

pub(super) fn upgrade_agent() -> Spec {
    agent_operation("upgrade", "Replace an agent's program and keep its state")
        .request::<upgrade::UpgradeRequest>()
        .returns::<agents::AgentInfo>("The upgraded agent.")
}

pub(super) fn explain_placement() -> Spec {
    agent_operation("why", "Explain an agent's placement")
        .returns::<agents::Placement>("The agent's copies and the scheduler's decisions.")
}

pub(super) fn list_mailboxes() -> Spec {
    Spec::new("mailboxes", "List the mailboxes that have pending or failed messages")
        .returns::<mailboxes::MailboxList>("Up to 4,096 mailboxes.")
}

pub(super) fn upload_program() -> Spec {
    let program = RequestBodyBuilder::new()
        .description(Some("A WebAssembly module in binary or text format, up to 1 MiB."))
        .required(Some(Required::True))
        .content(BYTES, content(binary()));
    level_operation("upload", "Upload a program")
        .raw_request(program)
        .returns::<agents::UploadResponse>("The program is stored.")
}

pub(super) fn invite() -> Spec {
    Spec::new("invite", "Sign an invitation for one node")
        .request::<nodes::InviteRequest>()
        .returns::<nodes::InviteResponse>("The invitation.")
}

pub(super) fn leave() -> Spec {
    node_operation("leave", "Drain a node and remove it")
}

pub(super) fn quarantine() -> Spec {
    node_operation("quarantine", "Exclude a node permanently")
}

pub(super) fn promote() -> Spec {
    node_operation("promote", "Promote a node to voter")
}

pub(super) fn demote() -> Spec {
    node_operation("demote", "Demote a voter, whether it is up or down")
}

pub(super) fn backup() -> Spec {
    Spec::new("backup", "Download a backup of this node's level")
        .description("A gateway backs up the global agents. A regional node backs up its region's agents.")
        .returns_file(
            "Each agent with its state, program and pending messages, including every write acknowledged before \
         the request.",
        )
}

/// Adapts the descriptions of the operations that every node serves, and adds the default error to all operations.
fn adapt_operation(path: &str, spec: Spec) -> Spec {
    let spec = match path {
        "/raft/status" => spec.id("replicaStatus").returns::<status::Status>("The status of the cluster group."),
        "/ready" => spec.description("A federation node is ready only while it holds a lease."),
        "/faults" => spec.id("faults"),
        _ => spec,
    };
    spec.default_error(DEFAULT_ERROR_DESCRIPTION)
}

/// Describes an operation whose path names an agent.
fn agent_operation(id: &str, summary: &str) -> Spec {
    let agent = path("id", "The agent's name, or its ID such as `a1` or `g1`.", string());
    Spec::new(id, summary).parameters([agent.example(Some("visits".into()))])
}

/// Describes an operation whose path names a mailbox.
fn mailbox_operation(id: &str, summary: &str) -> Spec {
    Spec::new(id, summary).parameters([path("name", "The name of a device or an agent.", agents::name_schema())])
}

/// Describes an operation that accepts the query parameter `global`.
fn level_operation(id: &str, summary: &str) -> Spec {
    let description = "Selects the global level of a federation with regions. A regional node redirects to a gateway.";
    let flag = ObjectBuilder::new().schema_type(Type::Boolean).default(Some(false.into()));
    Spec::new(id, summary).parameters([query("global", description, flag)])
}

/// Describes an operation whose body names a node.
fn node_operation(id: &str, summary: &str) -> Spec {
    Spec::new(id, summary)
        .request::<nodes::NodeRequest>()
        .returns::<nodes::NodeRequest>("The change is committed. The status shows when all groups have applied it.")
}
