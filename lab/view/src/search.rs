//! Searches records for messages and events.
//!
//! A record must match all words of a query. Nodes and clients match by name (`n3`), messages by kind or by their name
//! in the paper (`heartbeat`, `requestvote`), and events by their event-list line (`crashed`, `x = 1`). The search
//! covers only sent messages and records that have a line.

use quorumscope_core::record::{Body, Endpoint, Names, Record};
use quorumscope_core::types::{ClientId, NodeId, RecordId};
use quorumscope_lab::protocols::ProtocolName;

use crate::{event_list, view_model};

/// A search query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    endpoints: Vec<Endpoint>,
    words: Vec<String>,
}

impl Query {
    /// Parses a query; `None` if the text is blank.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let mut query = Self { endpoints: Vec::new(), words: Vec::new() };
        for word in text.split_whitespace().map(str::to_lowercase) {
            match parse_endpoint(&word) {
                Some(endpoint) => query.endpoints.push(endpoint),
                None => query.words.push(word),
            }
        }
        let is_blank = query.endpoints.is_empty() && query.words.is_empty();
        if is_blank { None } else { Some(query) }
    }

    /// Whether `record` is a message or an event that matches the whole query.
    #[must_use]
    pub fn matches<'a>(
        &self,
        record: &'a Record,
        protocol: ProtocolName,
        lookup: impl Fn(RecordId) -> Option<&'a Record>,
        names: &Names,
    ) -> bool {
        let endpoints = record_endpoints(record);
        if !self.endpoints.iter().all(|endpoint| endpoints.contains(&Some(*endpoint))) {
            return false;
        }
        let text = match &record.body {
            Body::Sent { message, .. } => {
                let display = view_model::peer_message_display(message, names);
                let ends: Vec<&str> = endpoints.iter().filter_map(|endpoint| names.given((*endpoint)?)).collect();
                Some(format!("{} {} {}", display.kind.label(), display.name, ends.join(" ")))
            }
            _ => event_list::event_line(record, protocol, lookup, names).map(|line| line.text),
        };
        let Some(text) = text else { return false };
        let text = text.to_lowercase();
        self.words.iter().all(|word| text.contains(word))
    }
}

/// Parses `n3` or `c1`.
fn parse_endpoint(word: &str) -> Option<Endpoint> {
    let number_after = |prefix: char| word.strip_prefix(prefix)?.parse::<u32>().ok();
    if let Some(number) = number_after('n') {
        return Some(Endpoint::Node(NodeId(number)));
    }
    let number = number_after('c')?;
    Some(Endpoint::Client(ClientId(number.into())))
}

/// The endpoints of a record: its own, and the other end if there is one.
fn record_endpoints(record: &Record) -> [Option<Endpoint>; 2] {
    let own_endpoint = record.node.map(Endpoint::Node);
    match &record.body {
        Body::Sent { to, .. } => [own_endpoint, Some(Endpoint::Node(*to))],
        Body::RequestSent { client, to, .. } => [Some(Endpoint::Client(*client)), Some(Endpoint::Node(*to))],
        Body::ResponseSent { client, .. } | Body::RequestCompleted { client, .. } => {
            [own_endpoint, Some(Endpoint::Client(*client))]
        }
        Body::ReplyReceived { client, by, .. } => [Some(Endpoint::Node(*by)), Some(Endpoint::Client(*client))],
        _ => [own_endpoint, None],
    }
}

#[cfg(test)]
mod tests {
    use quorumscope_lab::scenario::{Run, Scenario};

    use super::*;

    #[test]
    fn query_filters_by_node_kind_and_text() {
        let scenario = "name = \"search\"\nprotocol = \"raft\"\nnodes = 3\nseed = 4\nuntil = \"2s\"\n[[step]]\nat = \"1s\"\ncrash = \"n3\"\n";
        let mut run = Run::new(&Scenario::from_toml(scenario).expect("a scenario")).expect("it can run");
        run.run_to_end();
        let records = run.take_records();
        let lookup = |id| records.iter().find(|record| record.id == id);
        let search = |query: &str| {
            let query = Query::parse(query).expect("the query is not blank");
            records
                .iter()
                .filter(|record| query.matches(record, ProtocolName::Raft, lookup, Names::NONE))
                .collect::<Vec<_>>()
        };

        assert_eq!(search("n3 CRASHED").len(), 1);
        assert!(search("n2 crashed").is_empty(), "n2 did not crash");

        let vote_requests = search("vote request");
        let vote_requests_of_n3 = search("vote request n3");
        assert!(!vote_requests_of_n3.is_empty() && vote_requests_of_n3.len() < vote_requests.len());
        assert!(vote_requests_of_n3.iter().all(|record| matches!(record.body, Body::Sent { .. })));
        assert_eq!(search("requestvote t").len(), vote_requests.len(), "the paper's name finds the same");
        assert_eq!(Query::parse("  "), None);
    }
}
