//! Converts MongoDB's pre-4.4 text log format to the later JSON format, so that one pattern table handles both.

use serde_json::{Map, Value};

use crate::logs::stamp;

/// The maximum length of a collector's prefix, in bytes.
const MAX_PREFIX: usize = 200;

/// A message id, the start of its text with attributes in braces, and an optional attribute that the text implies.
type PatternRow = (&'static str, &'static str, Option<(&'static str, &'static str)>);

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    ("4615611", "MongoDB starting", None),
    ("23377", "got signal {signal} ", None),
    ("21393", "This node is {hostAndPort} in the config", None),
    ("21358", "transition to {newState} from {oldState}", None),
    ("21216", "Member {hostAndPort} is now in state RS_DOWN{heartbeatMessage}", None),
    ("21215", "Member {hostAndPort} is now in state {newState}", None),
    ("23974", "Error in heartbeat ({request}) to {target}, response status: {error}", None),
    ("23974", "Error in heartbeat request to {target}; {error}", None),
    ("23974", "Heartbeat to {target} failed after {retries}, response status: {error}", None),
    ("4615652", "Starting an election, since we've seen no PRIMARY", None),
    ("4615655", "Not starting an election, since we are not electable due to: {reason}", None),
    ("4615661", "Starting an election due to step up request", None),
    ("4615660", "Starting an election for a priority takeover", None),
    ("4615662", "Starting an election for a catchup takeover", None),
    ("21438", "conducting a dry run election to see if we could be elected. current term: {currentTerm}", None),
    ("21438", "conducting a dry run election", None),
    ("21444", "dry election run succeeded, running for election in term {newTerm}", None),
    ("21437", "skipping dry run and running for election in term {newTerm}", None),
    ("51799", "VoteRequester(term {term} dry run) received a {vote} vote from {from} ", Some(("dryRun", "true"))),
    ("51799", "VoteRequester(term {term}) received a {vote} vote from {from} ", Some(("dryRun", "false"))),
    ("51799", "VoteRequester({round}) failed to receive response from {from}: {error}",
        Some(("failReason", "failed to receive"))),
    ("21450", "election succeeded, assuming primary role in term {term}", None),
    ("21809", "can't see a majority of the set, relinquishing primary", None),
    ("21402", "stepping down from primary, because a new term has begun: {term}", None),
    ("21579", "Attempting to step down in response to replSetStepDown", None),
    ("21347", "Handing off election to {target}", None),
];

/// Converts `TIME I REPL [context] message`, preceded by any prefix, to JSON.
pub(in crate::logs) fn convert_to_json(line: &str) -> Option<String> {
    let mut starts = line.match_indices("20").map(|(start, _)| start).take_while(|&start| start < MAX_PREFIX);
    let (start, (time, message)) = starts.find_map(|start| Some((start, split_record(&line[start..])?)))?;
    let matched =
        PATTERNS.iter().find_map(|&(id, pattern, implied)| Some((id, match_attributes(pattern, message, implied)?)));
    let (id, attributes) = matched.unwrap_or(("0", Map::new()));

    let prefix = &line[..start];
    let attributes = Value::from(attributes);
    Some(format!("{prefix}{{\"t\":{{\"$date\":\"{time}\"}},\"id\":{id},\"attr\":{attributes}}}"))
}

/// Returns the time and the message of `TIME I REPL [context] message`.
fn split_record(text: &str) -> Option<(&str, &str)> {
    let (_, after_time) = stamp::parse_leading(text)?;
    let time = &text[..text.len() - after_time.len()];
    let (head, message) = after_time.split_once("] ")?;
    let after_level = head.strip_prefix(' ')?.strip_prefix(['F', 'E', 'W', 'I', 'D'])?;
    let (component, _) = after_level.split_once(" [")?;
    let is_component =
        component.starts_with(' ') && component.bytes().all(|byte| byte.is_ascii_uppercase() || b" _-".contains(&byte));
    is_component.then_some((time, message))
}

fn match_attributes(pattern: &str, message: &str, implied: Option<(&str, &str)>) -> Option<Map<String, Value>> {
    let mut parts = pattern.split('{');
    let mut rest = message.strip_prefix(parts.next()?)?;
    let mut attributes = Map::from_iter(implied.map(|(key, value)| (key.to_owned(), value.into())));
    for (key, literal) in parts.filter_map(|part| part.split_once('}')) {
        let (value, remainder) = if literal.is_empty() { (rest, "") } else { rest.split_once(literal)? };
        rest = remainder;
        attributes.insert(key.to_owned(), value.trim_end_matches(';').into());
    }
    Some(attributes)
}
