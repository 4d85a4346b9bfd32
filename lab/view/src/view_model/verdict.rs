//! Display data for the convictions of Byzantine nodes.
//!
//! Only the scenario knows which nodes are Byzantine. The cluster only knows which nodes it has convicted: it orders a
//! conviction like a request, and each node records it on applying it. The display always distinguishes the two.

use quorumscope_core::record::Detail;
use quorumscope_core::types::{NodeId, Time};
use quorumscope_lab::state::NodeView;

use crate::View;
use crate::protocols::replica::event_text::describe_offence;
use crate::text::named_text;

/// Display data for a conviction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConvictionDisplay {
    /// When the first honest node applied the conviction.
    pub at: Time,
    /// A sentence with the offence, the violated rule, and the nodes that know of the conviction.
    pub text: String,
}

/// The conviction of `culprit`; `None` if it has not been convicted.
#[must_use]
pub fn conviction_display(view: &View, culprit: NodeId) -> Option<ConvictionDisplay> {
    let convicted = view.convicted.get(&culprit)?;
    let (description, paper) = describe_offence(convicted.conviction.offence);
    let has_conviction = |node: &NodeView| {
        let convictions = node.status.detail.as_deref().map(Detail::convictions).unwrap_or_default();
        convictions.iter().any(|conviction| conviction.culprit == culprit)
    };
    let nodes: Vec<NodeId> = view.nodes.iter().filter(|(_, node)| has_conviction(node)).map(|(id, _)| *id).collect();

    let sentence = named_text!(
        &view.names,
        "The cluster has convicted {culprit}: it {offence} ({paper}). {first} applied the conviction first; known to \
         {nodes}.",
        culprit,
        offence = description,
        paper,
        first = convicted.by,
        nodes
    );
    Some(ConvictionDisplay { at: convicted.at, text: sentence })
}

#[cfg(test)]
mod tests {
    use quorumscope_core::crypto::Hash256;
    use quorumscope_core::protocols::pbft;
    use quorumscope_core::record::{Body, NodeStatus, Record};
    use quorumscope_core::replica::evidence::{Conviction, Offence};
    use quorumscope_core::types::{MonoTime, RecordId};

    use super::*;

    fn conviction_report(reporter: NodeId, at: Time, culprit: NodeId) -> Record {
        let evidence = Hash256::of(b"two words");
        let conviction = Conviction { culprit, offence: Offence::TwoValues, evidence, instance: 0 };
        let detail =
            Detail::Pbft(pbft::ReplicaStatus { convictions: vec![conviction], ..pbft::ReplicaStatus::default() });
        let status = NodeStatus { detail: Some(Box::new(detail)), ..NodeStatus::default() };
        let id = RecordId { origin: NodeId(0), sequence: at.0 };
        Record {
            id,
            cause: None,
            at,
            node: Some(reporter),
            mono: MonoTime(0),
            body: Body::Status(status.into()),
            evaluations: Vec::new(),
        }
    }

    #[test]
    fn verdict_uses_first_honest_report() {
        let mut view = View::default();
        view.nodes.extend((1..=4).map(|id| (NodeId(id), NodeView { is_byzantine: id == 1, ..NodeView::default() })));
        view.fold(&conviction_report(NodeId(1), Time(1), NodeId(4)));
        assert_eq!(conviction_display(&view, NodeId(4)), None, "a Byzantine node's report is ignored");

        view.fold(&conviction_report(NodeId(3), Time(2), NodeId(1)));
        view.fold(&conviction_report(NodeId(2), Time(3), NodeId(1)));
        view.fold(&conviction_report(NodeId(2), Time(4), NodeId(9)));
        assert_eq!(view.convicted.len(), 1, "nodes that are not there are not convicted");

        let display = conviction_display(&view, NodeId(1)).expect("n1 is convicted");
        assert_eq!(display.at, Time(2));
        let sentence = "The cluster has convicted n1: it signed two batches for one sequence number of one view (PBFT \
            §4.2). n3 applied the conviction first; known to n3.";
        assert_eq!(display.text, sentence, "n2's latest status lists another conviction");
        assert_eq!(conviction_display(&view, NodeId(2)), None);
    }
}
