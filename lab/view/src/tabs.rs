//! Folds and describes the browser tabs of a live cluster: their names, and what the others reject.
//!
//! A Byzantine node can record anything, so its records never count as a rejection.

use quorumscope_core::event::Event;
use quorumscope_core::protocols::pbft::{self, PrePrepareRejection, ViewChangeReason};
use quorumscope_core::record::{Body, Endpoint, Names, Record, Roster, Verdict};
use quorumscope_core::replica::evidence;
use quorumscope_core::types::{ClientId, NodeId, RequestNumber, Time, TimeDelta};
use quorumscope_core::wire::MAX_MEMBERS;
use quorumscope_lab::state::NodeView;

use crate::protocols::replica::event_text::describe_offence;
use crate::{Rejection, RejectionReason, TabsView, View};

/// The number of rejections that a view keeps.
const MAX_REJECTIONS: usize = 8;

/// After this pause, a rejection starts a new list of rejecting nodes.
const INCIDENT_TIMEOUT: TimeDelta = TimeDelta::from_secs(20);

impl TabsView {
    /// Whether `node` runs in a browser tab.
    #[must_use]
    pub fn contains(&self, node: NodeId) -> bool {
        self.roster.tabs.iter().any(|(tab, _)| *tab == node)
    }

    fn record_rejection(&mut self, at: Time, rejecter: Endpoint, from: NodeId, reason: RejectionReason) {
        let earlier = self.rejections.iter().position(|other| other.from == from && other.reason == reason);
        let earlier = earlier.map(|position| self.rejections.remove(position));
        let mut rejecters = match earlier {
            Some(rejection) if at - rejection.at < INCIDENT_TIMEOUT => rejection.by,
            Some(_) | None => Vec::new(),
        };
        if let Err(position) = rejecters.binary_search(&rejecter) {
            rejecters.insert(position, rejecter);
            rejecters.truncate(MAX_MEMBERS);
        }

        if self.rejections.len() == MAX_REJECTIONS {
            self.rejections.remove(0);
        }
        self.rejections.push(Rejection { from, reason, by: rejecters, at });
    }
}

impl Rejection {
    /// Returns what was rejected, and why.
    #[must_use]
    pub fn describe(&self, names: &Names) -> (String, String) {
        let from = names.node(self.from);
        let (subject, reason) = match &self.reason {
            RejectionReason::InvalidSignature => ("A message from", "a signature in it is invalid".into()),
            RejectionReason::ConflictingPrePrepare => {
                ("A pre-prepare of", "another batch already has that sequence number".into())
            }
            RejectionReason::Offence(proven_offence) => {
                let (offence_clause, _) = describe_offence(*proven_offence);
                ("Messages of", format!("{from} {offence_clause}"))
            }
            RejectionReason::RequestTimeout => ("The primary", "a request was not executed in time".into()),
            RejectionReason::OutvotedReply(result) => {
                ("A reply from", format!("it says “{result}”, but f+1 others signed another result"))
            }
        };
        (format!("{subject} {from}"), reason)
    }
}

impl View {
    pub(crate) fn set_roster(&mut self, roster: &Roster) {
        let tabs = &mut self.tabs;
        tabs.roster.clone_from(roster);
        tabs.roster.tabs.truncate(MAX_MEMBERS);
        tabs.roster.clients.truncate(MAX_MEMBERS);
        let mut previous_clients = core::mem::take(&mut tabs.clients);
        for (client, _) in &tabs.roster.clients {
            tabs.clients.insert(*client, previous_clients.remove(client).unwrap_or_default());
        }

        self.names.nodes = tabs.roster.tabs.iter().filter(|(_, name)| !name.is_empty()).cloned().collect();
        self.names.clients = tabs.roster.clients.iter().filter(|(_, name)| !name.is_empty()).cloned().collect();
    }

    /// Applies a record that may end an attack or reject a message.
    pub(crate) fn fold_attacks(&mut self, record: &Record) {
        let node = record.node.and_then(|id| Some((id, self.nodes.get_mut(&id)?)));
        match (&record.body, node) {
            // A tab's attacks change only what it sends, so it is honest again once they end.
            (Body::BecameByzantine { attacks, .. }, Some((_, node))) => node.is_byzantine = !attacks.is_empty(),
            (_, Some((_, node))) if node.is_byzantine => {}
            (Body::Event(event), Some((id, node))) => {
                if let Some((from, reason)) = rejection_in_event(event, node)
                    && from != id
                {
                    self.tabs.record_rejection(record.at, Endpoint::Node(id), from, reason);
                }
            }
            (Body::ReplyReceived { client, number, .. } | Body::RequestCompleted { client, number, .. }, _) => {
                for (from, reason) in self.outvoted_replies(*client, *number).unwrap_or_default() {
                    self.tabs.record_rejection(record.at, Endpoint::Client(*client), from, reason);
                }
            }
            _ => {}
        }
    }

    /// The replicas whose replies differ from a request's accepted result, or `None` if there is no such result.
    fn outvoted_replies(&mut self, client: ClientId, number: RequestNumber) -> Option<Vec<(NodeId, RejectionReason)>> {
        let operation = self.operation_mut(client, number)?;
        let (_, Verdict::Ok, accepted) = operation.completion.as_ref()? else { return None };
        let differing_replies = operation.replies.iter().filter(|reply| reply.result != *accepted);
        Some(differing_replies.map(|reply| (reply.by, RejectionReason::OutvotedReply(reply.result.clone()))).collect())
    }
}

/// Returns whose message `node` has rejected in `event`. The node's status is still the one before the event.
fn rejection_in_event(event: &Event, node: &NodeView) -> Option<(NodeId, RejectionReason)> {
    let primary_of = |view| if node.status.term.within_instance() == view { node.status.leader } else { None };
    match *event {
        Event::Pbft(pbft::Event::Forged { from }) => Some((from, RejectionReason::InvalidSignature)),
        Event::Pbft(pbft::Event::PrePrepareRejected {
            view, reason: PrePrepareRejection::OtherDigest { .. }, ..
        }) => Some((primary_of(view.within_instance())?, RejectionReason::ConflictingPrePrepare)),
        Event::Pbft(pbft::Event::ViewChangeBegan { from, reason: ViewChangeReason::RequestWaited(_), .. }) => {
            Some((primary_of(from.within_instance())?, RejectionReason::RequestTimeout))
        }
        Event::Evidence(evidence::Event::Found(conviction) | evidence::Event::Received { conviction, .. }) => {
            Some((conviction.culprit, RejectionReason::Offence(conviction.offence)))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorumscope_core::machine::kv::Operation;
    use quorumscope_core::record::OperationResult;
    use quorumscope_core::types::{MonoTime, RecordId};

    use super::*;

    const ADA: NodeId = NodeId(4);
    const PHONE: ClientId = ClientId(5_000_001);

    fn fold_body(view: &mut View, node: u32, body: Body) {
        let node = Some(NodeId(node));
        view.fold(&Record {
            id: RecordId::default(),
            cause: None,
            at: Time(0),
            node,
            mono: MonoTime(0),
            body,
            evaluations: Vec::new(),
        });
    }

    fn view_with_tabs() -> View {
        let mut view = View::default();
        view.nodes.extend((1..=4).map(|id| (NodeId(id), NodeView::default())));
        let tabs = vec![(NodeId(2), "n4".into()), (NodeId(3), String::new()), (ADA, "Ada".into())];
        fold_body(&mut view, 0, Body::Roster(Roster { tabs, clients: vec![(PHONE, "Zoë".into())] }));
        view
    }

    #[test]
    fn display_name_falls_back_to_id() {
        let names = view_with_tabs().names;
        assert_eq!(names.list(&[1, 2, 3, 4].map(NodeId)), "n1, n4, n3, Ada");
        let clients = [PHONE, ClientId(1), ClientId(99)];
        assert_eq!(clients.map(|client| names.client(client)), ["Zoë", "Ann", "c99"]);
    }

    #[test]
    fn byzantine_node_cannot_report_a_rejection() {
        let mut view = view_with_tabs();
        let forged = |from| Body::Event(pbft::Event::Forged { from }.into());
        fold_body(&mut view, 4, Body::BecameByzantine { attacks: vec!["forge".into()], against: Vec::new() });
        for (node, from) in [(4, NodeId(1)), (2, ADA), (1, ADA), (2, ADA)] {
            fold_body(&mut view, node, forged(from));
        }
        let by = [1, 2].map(|id| Endpoint::Node(NodeId(id))).into();
        let expected = Rejection { from: ADA, reason: RejectionReason::InvalidSignature, by, at: Time(0) };
        assert_eq!(view.tabs.rejections, [expected]);
        fold_body(&mut view, 4, Body::BecameByzantine { attacks: Vec::new(), against: Vec::new() });
        assert!(!view.nodes[&ADA].is_byzantine);
    }

    #[test]
    fn reply_is_rejected_once_another_is_accepted() {
        let mut view = view_with_tabs();
        let number = RequestNumber(2);
        let operation = Arc::new(Operation::Get { key: "x".into() }.into());
        fold_body(&mut view, 5, Body::RequestSent { client: PHONE, number, to: ADA, operation, attempt: 1 });

        // The lie has the same text as the truth.
        let truth = OperationResult::value(None);
        let lie = OperationResult::value(Some(truth.to_string()));
        for (by, result, equal) in [(4, &lie, 1), (1, &truth, 1), (2, &truth, 2)] {
            let by = NodeId(by);
            fold_body(
                &mut view,
                5,
                Body::ReplyReceived { client: PHONE, number, by, result: result.clone(), equal, needed: 2 },
            );
        }

        assert!(view.tabs.rejections.is_empty() && view.messages.is_empty());
        fold_body(&mut view, 5, Body::RequestCompleted { client: PHONE, number, verdict: Verdict::Ok, result: truth });
        assert!(matches!(
            view.tabs.rejections[..],
            [Rejection { from: ADA, reason: RejectionReason::OutvotedReply(_), .. }]
        ));
    }
}
