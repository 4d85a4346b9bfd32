//! The route table of a federation node, and its handlers.
//!
//! A handler's extractors check the request's level (see `regions`), and then its token.

use std::sync::Arc;

use axum::extract::State;
use quorumscope_federation::cluster::Command;
use quorumscope_server::api::body::{LimitedBody, Response};
use quorumscope_server::api::endpoint::Endpoint;
use quorumscope_server::api::extract::{Admin, Token};
use quorumscope_server::api::problem::Problem;

use super::regions::{AgentPath, MailboxPath, MembershipLevel, SelectedLevel, SpawnLevel};
use super::{FederationService, spec};

type Api = State<Arc<FederationService>>;

/// Query parameter that directs a request to the global level instead of the region.
const GLOBAL: &[&str] = &["global"];

pub(super) fn endpoints() -> Vec<Endpoint<FederationService>> {
    vec![
        Endpoint::post("/federation/agents/{id}/call", call, spec::call).body(),
        Endpoint::get("/federation/agents/{id}", show, spec::show),
        Endpoint::get("/federation/mailboxes/{name}", mailbox, spec::mailbox),
        Endpoint::post("/federation/mailboxes/{name}/acknowledge", acknowledge, spec::acknowledge).body(),
        Endpoint::get("/federation/status", status, spec::status).query(GLOBAL),
        Endpoint::post("/federation/join", join, spec::join).body(),
        Endpoint::get("/federation/agents", list, spec::list).query(GLOBAL),
        Endpoint::post("/federation/agents", spawn, spec::spawn).query(GLOBAL).body(),
        Endpoint::delete("/federation/agents/{id}", delete, spec::delete),
        Endpoint::post("/federation/agents/{id}/migrate", migrate, spec::migrate).body(),
        Endpoint::post("/federation/agents/{id}/upgrade", upgrade, spec::upgrade).body(),
        Endpoint::get("/federation/agents/{id}/why", placement, spec::placement),
        Endpoint::get("/federation/mailboxes", mailboxes, spec::mailboxes),
        Endpoint::post("/federation/programs", upload, spec::upload).query(GLOBAL).body(),
        Endpoint::post("/federation/invitations", invite, spec::invite).body(),
        Endpoint::post("/federation/leave", leave, spec::leave).body(),
        Endpoint::post("/federation/quarantine", quarantine, spec::quarantine).body(),
        Endpoint::post("/federation/promote", promote, spec::promote).body(),
        Endpoint::post("/federation/demote", demote, spec::demote).body(),
        Endpoint::get("/raft/backup", backup, spec::backup),
    ]
}

async fn call(
    State(api): Api,
    AgentPath(id): AgentPath,
    Token(capability): Token,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = api.counted(api.call(&capability, &id, body)).await;
    api.or_global(&id, result)
}

async fn show(State(api): Api, AgentPath(id): AgentPath, Token(capability): Token) -> Result<Response, Problem> {
    api.or_global(&id, api.show(&capability, &id).await)
}

async fn mailbox(
    State(api): Api,
    MailboxPath(name): MailboxPath,
    Token(capability): Token,
) -> Result<Response, Problem> {
    api.mailbox(&capability, &name).await
}

async fn acknowledge(
    State(api): Api,
    MailboxPath(name): MailboxPath,
    Token(capability): Token,
    body: LimitedBody,
) -> Result<Response, Problem> {
    api.acknowledge(&capability, &name, body).await
}

/// Any valid token may read the status.
async fn status(State(api): Api, _: SelectedLevel, _: Token) -> Result<Response, Problem> {
    api.status().await
}

/// The body is the credential, so the request needs no token.
async fn join(State(api): Api, body: LimitedBody) -> Result<Response, Problem> {
    api.check_membership_level()?;
    api.join(body).await
}

async fn list(State(api): Api, _: SelectedLevel, _: Admin) -> Result<Response, Problem> {
    api.list().await
}

async fn spawn(State(api): Api, _: SpawnLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Spawn", api.spawn(body).await)
}

async fn delete(State(api): Api, AgentPath(id): AgentPath, admin: Admin) -> Result<Response, Problem> {
    let result = admin.audit("Delete", api.delete(&id).await);
    api.or_suggest_global_id(&id, result)
}

async fn migrate(
    State(api): Api,
    AgentPath(id): AgentPath,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = admin.audit("Migrate", api.migrate(&id, body).await);
    api.or_global(&id, result)
}

async fn upgrade(
    State(api): Api,
    AgentPath(id): AgentPath,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = admin.audit("Upgrade", api.upgrade(&id, body).await);
    api.or_global(&id, result)
}

async fn placement(State(api): Api, AgentPath(id): AgentPath, _: Admin) -> Result<Response, Problem> {
    api.or_global(&id, api.explain_placement(&id).await)
}

async fn mailboxes(State(api): Api, _: MailboxPath, _: Admin) -> Result<Response, Problem> {
    api.mailboxes().await
}

async fn upload(State(api): Api, _: SelectedLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Upload", api.upload(body).await)
}

async fn invite(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Invite", api.invite(body).await)
}

async fn leave(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Leave", api.remove(Command::Leave, body).await)
}

async fn quarantine(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Quarantine", api.remove(Command::Quarantine, body).await)
}

async fn promote(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Promote", api.change_vote(Command::Promote, body).await)
}

async fn demote(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Demote", api.change_vote(Command::Demote, body).await)
}

async fn backup(State(api): Api, admin: Admin) -> Result<Response, Problem> {
    admin.audit("Backup", api.backup().await)
}
