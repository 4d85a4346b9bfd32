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
const GLOBAL_PARAMETER: &[&str] = &["global"];

pub(super) fn endpoints() -> Vec<Endpoint<FederationService>> {
    vec![
        Endpoint::post("/federation/agents/{id}/call", call_agent, spec::call_agent).body(),
        Endpoint::get("/federation/agents/{id}", show_agent, spec::show_agent),
        Endpoint::get("/federation/mailboxes/{name}", read_mailbox, spec::read_mailbox),
        Endpoint::post("/federation/mailboxes/{name}/acknowledge", acknowledge, spec::acknowledge).body(),
        Endpoint::get("/federation/status", status, spec::status).query(GLOBAL_PARAMETER),
        Endpoint::post("/federation/join", join, spec::join).body(),
        Endpoint::get("/federation/agents", list_agents, spec::list_agents).query(GLOBAL_PARAMETER),
        Endpoint::post("/federation/agents", spawn_agents, spec::spawn_agents).query(GLOBAL_PARAMETER).body(),
        Endpoint::delete("/federation/agents/{id}", delete_agent, spec::delete_agent),
        Endpoint::post("/federation/agents/{id}/migrate", migrate_agent, spec::migrate_agent).body(),
        Endpoint::post("/federation/agents/{id}/upgrade", upgrade_agent, spec::upgrade_agent).body(),
        Endpoint::get("/federation/agents/{id}/why", explain_placement, spec::explain_placement),
        Endpoint::get("/federation/mailboxes", list_mailboxes, spec::list_mailboxes),
        Endpoint::post("/federation/programs", upload_program, spec::upload_program).query(GLOBAL_PARAMETER).body(),
        Endpoint::post("/federation/invitations", invite, spec::invite).body(),
        Endpoint::post("/federation/leave", leave, spec::leave).body(),
        Endpoint::post("/federation/quarantine", quarantine, spec::quarantine).body(),
        Endpoint::post("/federation/promote", promote, spec::promote).body(),
        Endpoint::post("/federation/demote", demote, spec::demote).body(),
        Endpoint::get("/raft/backup", backup, spec::backup),
    ]
}

async fn call_agent(
    State(api): Api,
    AgentPath(id): AgentPath,
    Token(capability): Token,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = api.record_call_metrics(api.call_agent(&capability, &id, body)).await;
    api.redirect_if_global(&id, result)
}

async fn show_agent(State(api): Api, AgentPath(id): AgentPath, Token(capability): Token) -> Result<Response, Problem> {
    api.redirect_if_global(&id, api.show_agent(&capability, &id).await)
}

async fn read_mailbox(
    State(api): Api,
    MailboxPath(name): MailboxPath,
    Token(capability): Token,
) -> Result<Response, Problem> {
    api.read_mailbox(&capability, &name).await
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

async fn list_agents(State(api): Api, _: SelectedLevel, _: Admin) -> Result<Response, Problem> {
    api.list_agents().await
}

async fn spawn_agents(State(api): Api, _: SpawnLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Spawn", api.spawn_agents(body).await)
}

async fn delete_agent(State(api): Api, AgentPath(id): AgentPath, admin: Admin) -> Result<Response, Problem> {
    let result = admin.audit("Delete", api.delete_agent(&id).await);
    api.suggest_id_if_global(&id, result)
}

async fn migrate_agent(
    State(api): Api,
    AgentPath(id): AgentPath,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = admin.audit("Migrate", api.migrate_agent(&id, body).await);
    api.redirect_if_global(&id, result)
}

async fn upgrade_agent(
    State(api): Api,
    AgentPath(id): AgentPath,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    let result = admin.audit("Upgrade", api.upgrade_agent(&id, body).await);
    api.redirect_if_global(&id, result)
}

async fn explain_placement(State(api): Api, AgentPath(id): AgentPath, _: Admin) -> Result<Response, Problem> {
    api.redirect_if_global(&id, api.explain_placement(&id).await)
}

async fn list_mailboxes(State(api): Api, _: MailboxPath, _: Admin) -> Result<Response, Problem> {
    api.list_mailboxes().await
}

async fn upload_program(
    State(api): Api,
    _: SelectedLevel,
    admin: Admin,
    body: LimitedBody,
) -> Result<Response, Problem> {
    admin.audit("Upload", api.upload_program(body).await)
}

async fn invite(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Invite", api.invite(body).await)
}

async fn leave(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Leave", api.remove_node(Command::Leave, body).await)
}

async fn quarantine(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Quarantine", api.remove_node(Command::Quarantine, body).await)
}

async fn promote(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Promote", api.change_voting_status(Command::Promote, body).await)
}

async fn demote(State(api): Api, _: MembershipLevel, admin: Admin, body: LimitedBody) -> Result<Response, Problem> {
    admin.audit("Demote", api.change_voting_status(Command::Demote, body).await)
}

async fn backup(State(api): Api, admin: Admin) -> Result<Response, Problem> {
    admin.audit("Backup", api.backup().await)
}
