//! The difference between two session tables, which a state on disk stores with each batch.

use std::collections::BTreeMap;

use quorumscope_base::conviction::Conviction;
use quorumscope_base::types::ClientId;
use serde::{Deserialize, Serialize};

use super::{Owner, Session, Sessions};
use crate::machine::RawStateMachine;

/// A copy of the sessions, as of the last [`SessionChanges`]. It shares the bytes of their results.
#[derive(Debug, Default)]
pub(in crate::machine) struct SessionTable(BTreeMap<ClientId, Session>);

/// The changes to the sessions, the convictions and the format within one batch.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::machine) struct SessionChanges {
    closed_clients: Vec<ClientId>,
    /// The sessions that were opened or used, each with only its new results.
    used_sessions: Vec<(ClientId, Session, Option<Owner>)>,
    convicted: Vec<Conviction>,
    format: u8,
}

impl<S: RawStateMachine> Sessions<S> {
    /// Returns the changes since `table`, and brings it up to date.
    pub(in crate::machine) fn changes_since(&self, SessionTable(table): &mut SessionTable) -> SessionChanges {
        let is_closed = |client: &ClientId, old_session: &mut Session| {
            self.sessions.get(client).is_none_or(|session| session.opened != old_session.opened)
        };
        let closed_clients = table.extract_if(.., is_closed).map(|(client, _)| client).collect();

        let mut used_sessions = Vec::new();
        for (client, session) in &self.sessions {
            // One-off results expire without a use of their session, so `acknowledged` is compared too.
            if let Some(old_session) = table.get(client)
                && old_session.last_used == session.last_used
                && old_session.acknowledged == session.acknowledged
            {
                continue;
            }

            let old_session = table.insert(*client, session.clone()).unwrap_or_default();
            let mut session_with_new_results = session.clone();
            session_with_new_results.results.retain(|(number, _)| !old_session.has_result(*number));
            used_sessions.push((*client, session_with_new_results, self.owners.get(client).copied()));
        }
        SessionChanges { closed_clients, used_sessions, convicted: self.convicted.clone(), format: self.format }
    }

    /// Replaces the sessions with the result of a series of changes that starts from an empty table.
    pub(in crate::machine) fn restore_changes(&mut self, series: Vec<SessionChanges>) {
        self.sessions.clear();
        self.owners.clear();
        for changes in series {
            for client in changes.closed_clients {
                self.sessions.remove(&client);
                self.owners.remove(&client);
            }

            for (client, mut session, owner) in changes.used_sessions {
                let old_session = self.sessions.remove(&client).unwrap_or_default();
                for (number, result) in old_session.results {
                    if number > session.acknowledged {
                        session.results.push((number, result));
                    }
                }
                session.results.sort_by_key(|(number, _)| *number);
                self.sessions.insert(client, session);
                if let Some(owner) = owner {
                    self.owners.insert(client, owner);
                }
            }

            self.convicted = changes.convicted;
            self.format = changes.format;
        }
        self.rebuild_last_uses();
    }
}
