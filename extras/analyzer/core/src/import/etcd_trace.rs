//! Reads the state traces of etcd-io/raft (build tag `with_tla`): one zap JSON line for each event.

use crate::time::parse_wall_time;
use crate::{Analysis, Axis, Timestamp};
use serde_json::Value;

use super::draft::{parse_integer, unquoted};
use super::raft_trace::{self, Action, Event, Message, MessageKind};
use super::reader::Document;

/// Reads the files of one cluster together, because each member may write its own.
pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    // Members between their `InitState` and their first `BecomeFollower`.
    let mut starting_members = std::collections::BTreeSet::new();
    let is_event = |line: &str| line.contains("\"nid\"");
    let mut analysis = raft_trace::read(documents, is_event, |line| {
        let event = line.get("event").unwrap_or(line);
        let name = event["name"].as_str()?;
        let member = unquoted(event.get("nid")?);
        let term: u64 = parse_integer(&event["state"]["term"])?;
        // A starting member reports term 0 until it has loaded its state.
        if name == "InitState" {
            starting_members.insert(member.clone());
        } else if term > 0 || name != "ApplyConfChange" {
            starting_members.remove(&member);
        }

        let event = Event {
            role: raft_trace::parse_role(event["role"].as_str()?)?,
            term: if term == 0 && starting_members.contains(&member) { None } else { Some(term) },
            last_index: parse_integer(&event["log"])?,
            commit: parse_integer(&event["state"]["commit"])?,
            action: parse_action(name, event)?,
            member,
        };
        Some((event, parse_time(&line["ts"]).map(|at| (Axis::Wall, at))))
    })?;
    analysis.missing.push("State traces omit pre-vote messages and do not distinguish learners from voters.".into());
    Ok(analysis)
}

/// Parses a zap timestamp, which is either fractional seconds or a date.
fn parse_time(time: &Value) -> Option<Timestamp> {
    match time.as_f64() {
        Some(seconds) => Some((seconds * 1e6).round() as Timestamp),
        None => parse_wall_time(time.as_str()?),
    }
}

fn parse_action(name: &str, event: &Value) -> Option<Action> {
    Some(match (name, event["prop"]["cc"]["newconf"].as_array()) {
        ("InitState", _) => Action::Start,
        ("ApplyConfChange", Some(voters)) => Action::Voters(voters.iter().map(unquoted).collect::<Vec<_>>().join(", ")),
        _ if name.starts_with("Send") => Action::Send(parse_message(&event["msg"], "to")?),
        _ if name.starts_with("Receive") => Action::Receive(parse_message(&event["msg"], "from")?),
        _ => Action::Other,
    })
}

/// Parses a message. Its kind comes from `type`, because snapshots and heartbeats are traced as append events.
fn parse_message(message: &Value, peer: &str) -> Option<Message> {
    let name = message["type"].as_str()?;
    let kind = match name {
        "MsgVoteResp" if message["reject"] == false => MessageKind::Vote(parse_integer(&message["term"])?),
        "MsgSnap" => MessageKind::Snapshot,
        _ => MessageKind::Other,
    };
    let identifying_fields = ["term", "entries", "logTerm", "index", "commit", "reject"];
    let content = identifying_fields.map(|key| unquoted(&message[key])).join(" ");
    Some(Message { peer: unquoted(message.get(peer)?), name: name.to_owned(), content, kind })
}
