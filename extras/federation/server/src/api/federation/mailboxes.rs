//! Mailbox endpoints: devices fetch the messages (effects) that agents send them, and operators inspect the backlog.
//!
//! A device polls its mailbox and acknowledges messages by number, so the node never makes outgoing calls. Delivery is
//! at least once: a message stays in the mailbox until it is acknowledged.

use quorumscope_core::types::RequestNumber;
use quorumscope_federation::agent::is_valid_name;
use quorumscope_federation::data::{self, Command, Mail, Outcome, QueuedMessage};
use quorumscope_federation::types::{AgentId, Epoch, decode, encode};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::FederationService;
use super::call::Payload;
use crate::federation::DATA;
use quorumscope_node::setup::token::{Capability, Operation};
use quorumscope_server::api::auth;
use quorumscope_server::api::body::{self, LimitedBody, Response};
use quorumscope_server::api::problem::Problem;

/// A read returns at most `MAX_MESSAGES` messages, and stops early once it has collected `MAX_BYTES`.
const MAX_MESSAGES: usize = 100;
const MAX_BYTES: usize = 64 << 10;

/// Maximum number of mailboxes in a listing. A program could create a million.
const MAX_LISTED_MAILBOXES: usize = 4_096;

#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct AckRequest {
    #[schema(maximum = 18_446_744_073_709_551_615_u64)]
    number: u64,
}

#[derive(Serialize, ToSchema)]
pub(super) struct MailboxSummary {
    name: String,
    /// The ID of the agent that receives the messages.
    #[schema(required)]
    agent: Option<String>,
    /// The number of pending messages.
    waiting: usize,
    bytes: u64,
    /// If true, a client request that sends to this mailbox fails.
    full: bool,
    /// The full mailbox that blocks the first message.
    #[schema(required)]
    waits_for: Option<String>,
    /// The number of messages on which the agent faulted.
    failed: u64,
    /// The most recent fault.
    #[schema(required)]
    fault: Option<String>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct MailboxList {
    mailboxes: Vec<MailboxSummary>,
}

#[derive(Serialize, ToSchema)]
pub(super) struct MailboxContents {
    #[serde(flatten)]
    summary: MailboxSummary,
    effects: Vec<MailboxMessage>,
}

#[derive(Serialize, ToSchema)]
struct MailboxMessage {
    #[serde(flatten)]
    payload: Payload,
    /// Increases within a mailbox, with gaps.
    #[schema(minimum = 1)]
    number: u64,
    /// The sender's agent ID.
    from: String,
    epoch: u64,
    #[schema(minimum = 1)]
    record: u64,
}

impl FederationService {
    pub(super) async fn list_mailboxes(&self) -> Result<Response, Problem> {
        self.respond_from_mail(|mail| {
            let active_mailboxes = mail.iter().filter(|(_, mailbox)| !mailbox.effects.is_empty() || mailbox.failed > 0);
            MailboxList {
                mailboxes: active_mailboxes.take(MAX_LISTED_MAILBOXES).map(|(name, _)| summarize(mail, name)).collect(),
            }
        })
        .await
    }

    pub(super) async fn read_mailbox(&self, capability: &Capability, name: &str) -> Result<Response, Problem> {
        let name = authorize_name(capability, Operation::Get, name)?;
        self.respond_from_mail(move |mail| MailboxContents {
            summary: summarize(mail, &name),
            effects: oldest_messages(mail, &name),
        })
        .await
    }

    pub(super) async fn acknowledge(
        &self,
        capability: &Capability,
        name: &str,
        body: LimitedBody,
    ) -> Result<Response, Problem> {
        let name = authorize_name(capability, Operation::Delete, name)?;
        let AckRequest { number } = body.json(r#"{"number":7}"#).await?;

        // Check the cluster state too, because the data group learns of an agent only when a host starts it.
        let agent_name = name.clone();
        let is_agent = self.local_read(move |_, cluster| Ok(cluster.agent_id_by_name(&agent_name).is_some())).await?;
        let outcome = if is_agent {
            Some(Outcome::Fenced)
        } else {
            let operation = data::Operation::Acknowledge(name, RequestNumber(number));
            let command = encode(&Command { agent: AgentId(0), epoch: Epoch(0), operation });
            decode(&self.submit(DATA, Some(command)).await?)
        };

        let detail = match outcome {
            Some(Outcome::Done) => return Ok(body::json(&AckRequest { number })),
            Some(Outcome::Fenced) => {
                "an agent receives the effects for this name; stop the agent, or give the device another name"
            }
            _ => "no effect has this number; acknowledge one that you have read",
        };
        Err(Problem::conflict("refused", detail))
    }

    /// Runs `read` on the up-to-date mailboxes of the data group's leader and responds with the result.
    async fn respond_from_mail<T: Serialize + Send + 'static>(
        &self,
        read: impl FnOnce(&Mail) -> T + Send + 'static,
    ) -> Result<Response, Problem> {
        self.catch_up_with(DATA).await?;
        let response = self.on_event_loop(|local| local.data().map(|data| read(data.mail()))).await?;
        Ok(self.large_json_response(&response.ok_or_else(Problem::stopped)?))
    }
}

/// Checks that `name` is valid and that the token allows `operation` on it. Returns the name.
fn authorize_name(capability: &Capability, operation: Operation, name: &str) -> Result<String, Problem> {
    auth::check_permission(capability, operation, name)?;
    if !is_valid_name(name) {
        return Err(Problem::malformed("a name must be 1 to 64 letters, digits, - or _"));
    }
    Ok(name.into())
}

/// Returns as many of a mailbox's oldest messages as fit in one response.
fn oldest_messages(mail: &Mail, name: &str) -> Vec<MailboxMessage> {
    let Some(mailbox) = mail.get(name) else { return Vec::new() };
    let mut messages = Vec::new();
    let mut collected_bytes = 0;
    for message in mailbox.effects.iter().take(MAX_MESSAGES) {
        if collected_bytes >= MAX_BYTES {
            break;
        }
        collected_bytes += message.bytes.len();
        messages.push(describe_message(message));
    }
    messages
}

pub(super) fn summarize(mail: &Mail, name: &str) -> MailboxSummary {
    let empty = data::Mailbox::default();
    let mailbox = mail.get(name).unwrap_or(&empty);
    MailboxSummary {
        name: name.into(),
        agent: mailbox.receiver.map(|(agent, _)| agent.to_string()),
        waiting: mailbox.effects.len(),
        bytes: mailbox.bytes,
        full: mailbox.bytes >= data::MAILBOX_BYTES,
        waits_for: mail.blocking_mailbox(name).map(str::to_owned),
        failed: mailbox.failed,
        fault: mailbox.fault.map(|fault| fault.to_string()),
    }
}

fn describe_message(QueuedMessage { number, from, epoch, seq, bytes, .. }: &QueuedMessage) -> MailboxMessage {
    MailboxMessage {
        payload: Payload::from_bytes(bytes),
        number: number.0,
        from: from.to_string(),
        epoch: epoch.0,
        record: seq.0,
    }
}
