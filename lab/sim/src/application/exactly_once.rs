//! The check that each request is applied at most once, and that a client's response is that application's output.

use std::collections::BTreeMap;

use quorumscope_core::entry::Entry;
use quorumscope_core::record::Names;
use quorumscope_core::types::{ClientId, RequestNumber};

use crate::check::execution::describe_content;

/// Checks the `applied` entries, each with its output, against the clients' `responses`. An error is a description of
/// the first violation. `request_of` names the client's request in an entry.
pub(super) fn check<'a>(
    applied: impl IntoIterator<Item = (&'a Entry, &'a str)>,
    responses: impl IntoIterator<Item = ((ClientId, RequestNumber), Option<&'a str>)>,
    request_of: impl Fn(&Entry) -> (ClientId, RequestNumber),
) -> Result<(), String> {
    let mut applied_requests = BTreeMap::new();
    for (entry, output) in applied {
        if let Some((first_entry, _)) = applied_requests.insert(request_of(entry), (entry, output)) {
            return Err(format!(
                "{} was applied at entries {} and {}",
                describe_content(entry, Names::NONE),
                first_entry.index,
                entry.index
            ));
        }
    }

    for ((client, number), response) in responses {
        let response = response.unwrap_or("no output");
        match applied_requests.get(&(client, number)) {
            None => {
                return Err(format!("{client} received {response} for request {}, which was never applied", number.0));
            }
            Some((entry, output)) if *output != response => {
                return Err(format!(
                    "{} returned {output}, but the client received {response}",
                    describe_content(entry, Names::NONE)
                ));
            }
            Some(_) => {}
        }
    }
    Ok(())
}
