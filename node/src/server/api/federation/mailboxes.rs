//! Mailbox endpoints: devices fetch the messages (effects) that agents send them, and operators inspect the backlog.
//!
//! A device polls its mailbox and acknowledges messages by number, so the node never makes outgoing calls. Delivery is
//! at least once: a message stays in the mailbox until it is acknowledged.

use hyper::body::Incoming;
use quorumscope_core::types::RequestNumber;
use quorumscope_federation::agent::is_name;
use quorumscope_federation::data::{self, Command, Mail, Outcome, Posted};
use quorumscope_federation::types::{AgentId, Epoch, decode, encode};
use serde::Deserialize;
use serde_json::{Value, json};

use super::Api;
use super::call::with_bytes;
use crate::groups::federation::{DATA, EventLoop};
use crate::server::api::auth;
use crate::server::api::body::{self, Response};
use crate::server::api::problem::Problem;
use crate::setup::token::{Capability, Operation};

/// A read returns at most `MAX_EFFECTS` messages, and stops early once it has collected `MAX_BYTES`.
const MAX_EFFECTS: usize = 100;
const MAX_BYTES: usize = 64 << 10;

/// Maximum number of mailboxes in a listing. A program could create a million.
const MAX_LISTED: usize = 4_096;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Acknowledge {
    number: u64,
}

impl Api {
    pub(super) async fn mailboxes(&self) -> Result<Response, Problem> {
        self.mail(|mail| {
            let used = mail.iter().filter(|(_, mailbox)| !mailbox.effects.is_empty() || mailbox.failed > 0);
            Value::from_iter([(
                "mailboxes",
                used.take(MAX_LISTED).map(|(name, _)| summary(mail, name)).collect::<Value>(),
            )])
        })
        .await
    }

    pub(super) async fn mailbox(&self, by: &Capability, name: &str) -> Result<Response, Problem> {
        let name = permitted(by, Operation::Get, name)?;
        self.mail(move |mail| {
            let mut bytes = 0;
            let effects = mail.get(&name).into_iter().flat_map(|mailbox| &mailbox.effects).take(MAX_EFFECTS);
            let effects = effects.take_while(|effect| {
                bytes += effect.bytes.len();
                bytes - effect.bytes.len() < MAX_BYTES
            });
            let mut answer = summary(mail, &name);
            answer["effects"] = effects.map(describe).collect();
            answer
        })
        .await
    }

    pub(super) async fn acknowledge(&self, by: &Capability, name: &str, body: Incoming) -> Result<Response, Problem> {
        let name = permitted(by, Operation::Delete, name)?;
        let Acknowledge { number } = self.read_json(body, r#"{"number":7}"#).await?;
        // The data group learns of an agent only when a host starts it.
        let copy = name.clone();
        let is_agent = self.look(move |_, cluster| Ok(cluster.named(&copy).is_some())).await?;
        let operation = data::Operation::Acknowledge(name, RequestNumber(number));
        let command = encode(&Command { agent: AgentId(0), epoch: Epoch(0), operation });
        let outcome = if is_agent { Some(Outcome::Fenced) } else { decode(&self.ask(DATA, Some(command)).await?) };
        let detail = match outcome {
            Some(Outcome::Done) => return Ok(body::json(&json!({ "number": number }))),
            Some(Outcome::Fenced) => {
                "an agent receives the effects for this name; stop the agent, or give the device another name"
            }
            _ => "no effect has this number; acknowledge one that you have read",
        };
        Err(Problem::conflict("refused", detail))
    }

    /// Runs `look` on the up-to-date mailboxes of the data group's leader and responds with the result.
    async fn mail(&self, look: impl FnOnce(&Mail) -> Value + Send + 'static) -> Result<Response, Problem> {
        self.catch_up_with(DATA).await?;
        let answer = self.with(|event_loop| event_loop.data().map(|data| look(data.mail()))).await?;
        Ok(self.large(&answer.ok_or_else(Problem::stopped)?))
    }
}

/// Adds a mailbox summary to an agent's JSON description. The local replica may be slightly stale.
pub(super) fn with_mailbox(event_loop: &EventLoop, mut agent: Value) -> Value {
    if let (Some(data), Some(name)) = (event_loop.data(), agent["name"].as_str()) {
        agent["mailbox"] = summary(data.mail(), name);
    }
    agent
}

fn permitted(by: &Capability, operation: Operation, name: &str) -> Result<String, Problem> {
    auth::permit(by, operation, name)?;
    let wrong = || Problem::malformed("a name must be 1 to 64 letters, digits, - or _");
    is_name(name).then(|| name.into()).ok_or_else(wrong)
}

fn summary(mail: &Mail, name: &str) -> Value {
    let empty = data::Mailbox::default();
    let mailbox = mail.get(name).unwrap_or(&empty);
    json!({
        "name": name,
        "agent": mailbox.receiver.map(|(agent, _)| agent.to_string()),
        "waiting": mailbox.effects.len(),
        "bytes": mailbox.bytes,
        "full": mailbox.bytes >= data::MAILBOX_BYTES,
        "waits_for": mail.waits_for(name),
        "failed": mailbox.failed,
        "fault": mailbox.fault.map(|fault| fault.to_string()),
    })
}

fn describe(Posted { number, from, epoch, seq, bytes, .. }: &Posted) -> Value {
    with_bytes(bytes, json!({ "number": number.0, "from": from.to_string(), "epoch": epoch, "record": seq }))
}
