//! Parses CCF's `raft_trace` lines.
//!
//! `h_ts` is a counter in the test driver and a date on a real node. Each event records the state before the traced
//! function runs, so a change only becomes visible in the member's next event.

use crate::time::parse_wall_time;
use crate::{Analysis, Axis, SpanKind, Timestamp};
use serde_json::Value;

use super::draft::{parse_integer, unquoted};
use super::raft_trace::{self, Action, Event, Message, MessageKind};
use super::reader::Document;

/// Reads the files of one cluster together, because each member may write its own.
pub(crate) fn read(documents: &[Document]) -> Result<Analysis, String> {
    // CCF may trace the receipt of a vote without tracing that it was sent.
    let traces_votes = documents.iter().any(|document| document.text.contains("send_request_vote_response"));
    // Lines without a `msg` echo the scenario's commands.
    let is_event = |line: &str| line.contains("\"raft_trace\"") && line.contains("\"msg\"");
    raft_trace::read(documents, is_event, |line| {
        let message = &line["msg"];
        let state = &message["state"];
        let function = message["function"].as_str()?;
        let event = Event {
            member: unquoted(state.get("node_id")?),
            // A node that has not joined, or has retired, has the role `None`.
            role: raft_trace::parse_role(state["leadership_state"].as_str()?).unwrap_or(SpanKind::Unknown),
            term: Some(parse_integer(&state["current_view"])?),
            last_index: parse_integer(&state["last_idx"])?,
            commit: parse_integer(&state["commit_idx"])?,
            action: parse_action(function, message, traces_votes),
        };
        Some((event, parse_time(&line["h_ts"])))
    })
}

fn parse_time(time: &Value) -> Option<(Axis, Timestamp)> {
    match parse_integer(time) {
        Some(step) => Some((Axis::Step, step)),
        None => Some((Axis::Wall, parse_wall_time(time.as_str()?)?)),
    }
}

fn parse_message(name: &str, peer: &Value, packet: &Value, traces_votes: bool) -> Message {
    let grants_vote =
        name == "request_vote_response" && packet["election_type"] != "PreVote" && packet["vote_granted"] == true;
    let kind = match parse_integer(&packet["term"]) {
        Some(term) if grants_vote => MessageKind::Vote(term),
        _ => MessageKind::Other,
    };

    // If the trace omits the send event of a response, the sender's copy has no content to match on.
    let is_inferred = name.ends_with("vote_response") && !traces_votes;
    let content = if is_inferred { String::new() } else { packet.to_string() };
    Message { peer: unquoted(peer), name: name.to_owned(), content, kind }
}

fn parse_action(function: &str, event: &Value, traces_votes: bool) -> Action {
    let packet_message = |name: &str, peer: &Value| parse_message(name, peer, &event["packet"], traces_votes);
    match (function.split_once('_'), event.get("to_node_id"), event.get("from_node_id")) {
        (Some(("send", name)), Some(to), _) => Action::Send(packet_message(name, to)),
        (Some(("recv", name @ ("request_vote" | "request_pre_vote"))), _, Some(from)) if !traces_votes => {
            Action::Respond(packet_message(name, from), packet_message(&format!("{name}_response"), from))
        }
        (Some(("recv", name)), _, Some(from)) => Action::Receive(packet_message(name, from)),
        (Some(("add", "configuration")), ..) => {
            let Some(nodes) = event["args"]["configuration"]["nodes"].as_object() else { return Action::Other };
            let names: Vec<_> = nodes.keys().cloned().collect();
            Action::Voters(names.join(", "))
        }
        _ => Action::Other,
    }
}
