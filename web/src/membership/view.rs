//! Controls for membership changes.
//!
//! A node's menu makes one change, and a form makes several in one step. In Raft the request goes to the leader. In a
//! Byzantine protocol the operator signs it, and an honest node forwards it. The run shows the outcome and its reason.

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_lab::protocols::{Feature, ProtocolName};
use quorumscope_lab::state::Liveness;
use quorumscope_view::members::{ChangeMechanism, MemberStatus};
use quorumscope_view::{View, view_model};
use strum::IntoStaticStr;
use yew::prelude::*;

use super::text;
use crate::js::field;
use crate::model::{Action, Notice};
use crate::parts::click_handler;
use crate::shared::Shared;

/// A change to one node's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq, IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
enum MemberEdit {
    Add,
    Observe,
    Promote,
    Demote,
    Remove,
}

impl MemberEdit {
    const ALL: [Self; 5] = [Self::Add, Self::Observe, Self::Promote, Self::Demote, Self::Remove];

    fn label(self, mechanism: ChangeMechanism) -> &'static str {
        match (self, mechanism) {
            (Self::Add, _) => text::ADD_LEARNER,
            (Self::Observe, _) => text::ADD_OBSERVER,
            (Self::Demote, _) => text::DEMOTE,
            (Self::Promote, ChangeMechanism::ByEpochs) => text::ADD_VOTER,
            (Self::Remove, ChangeMechanism::ByEpochs) => text::REMOVE_VOTER,
            (Self::Promote, ChangeMechanism::ByLog) => text::PROMOTE,
            (Self::Remove, ChangeMechanism::ByLog) => text::REMOVE,
        }
    }

    fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the edit applies to a node with this membership role. Without learners, a spare node becomes a voter
    /// directly.
    fn applies_to(self, status: MemberStatus, protocol: ProtocolName) -> bool {
        let has_learners = protocol.supports(Feature::Learners);
        match self {
            Self::Add => status == MemberStatus::Spare && has_learners,
            Self::Observe => status == MemberStatus::Spare && protocol.supports(Feature::Observers),
            Self::Promote if status == MemberStatus::Spare => !has_learners,
            Self::Promote => matches!(status, MemberStatus::Learner | MemberStatus::Standby | MemberStatus::Retired),
            Self::Demote => matches!(status, MemberStatus::Voter | MemberStatus::Joining) && has_learners,
            Self::Remove => matches!(
                status,
                MemberStatus::Voter
                    | MemberStatus::Joining
                    | MemberStatus::Learner
                    | MemberStatus::Observer
                    | MemberStatus::Edge
            ),
        }
    }
}

/// Combines these edits into one change.
fn combine_edits(edits: &LiteMap<NodeId, MemberEdit>) -> MembershipChange {
    let nodes_with = |edit| edits.iter().filter(|(_, node_edit)| **node_edit == edit).map(|(node, _)| *node).collect();
    MembershipChange {
        add: nodes_with(MemberEdit::Add),
        promote: nodes_with(MemberEdit::Promote),
        remove: nodes_with(MemberEdit::Remove),
        observe: nodes_with(MemberEdit::Observe),
        demote: nodes_with(MemberEdit::Demote),
        edge: Vec::new(),
    }
}

/// Whether these edits leave no voter: they remove or demote every voter and promote no node.
fn leaves_no_voter(view: &View, edits: &LiteMap<NodeId, MemberEdit>) -> bool {
    let members = view.members();
    let is_voter_afterwards = |node: &NodeId| match edits.get(node) {
        Some(MemberEdit::Remove | MemberEdit::Demote) => false,
        Some(MemberEdit::Promote) => true,
        Some(MemberEdit::Add | MemberEdit::Observe) | None => {
            members.is_voter(*node)
                && matches!(view.member_status_in(*node, &members), MemberStatus::Voter | MemberStatus::Joining)
        }
    };
    !edits.is_empty() && !view.nodes.keys().any(is_voter_afterwards)
}

/// Renders a node's membership actions, and on the leader the form for batch changes. `can_subscribe` says whether the
/// node can be added as an edge.
pub fn membership_actions(id: NodeId, view: &Shared<View>, can_subscribe: bool, on_action: &Callback<Action>) -> Html {
    let mechanism = view.change_mechanism();
    let Some(leader) = change_recipient(view) else {
        let reason = if mechanism == ChangeMechanism::ByEpochs { text::NO_HONEST_VOTER } else { text::NO_LEADER };
        return html! { <p class="quiet">{ reason }</p> };
    };
    let status = view.member_status(id);
    let button = |edit: MemberEdit| {
        let mut edits = LiteMap::new();
        edits.insert(id, edit);
        let command = Command::Reconfigure { node: leader, change: combine_edits(&edits) };
        let on_click = click_handler(on_action, Action::Execute(command));
        html! { <button data-testid={edit.name()} onclick={on_click}>{ edit.label(mechanism) }</button> }
    };
    html! {
        <>
            <div class="actions">{ for MemberEdit::ALL.into_iter().filter(|edit| edit.applies_to(status, view.protocol_name())).map(button) }</div>
            if can_subscribe && status == MemberStatus::Spare { { subscription_form(id, leader, on_action) } }
            if id == leader || mechanism == ChangeMechanism::ByEpochs { { batch_change_form(leader, view, on_action) } }
        </>
    }
}

/// The node that receives a change: the leader. In a Byzantine protocol, the leader if it is honest, or else the first
/// honest voter that is up.
fn change_recipient(view: &View) -> Option<NodeId> {
    let is_honest_and_up =
        |node: &NodeId| view.nodes.get(node).is_some_and(|node| !node.is_byzantine && node.liveness == Liveness::Up);
    match view.change_mechanism() {
        ChangeMechanism::ByLog => view.leader(),
        ChangeMechanism::ByEpochs => {
            view.leader().filter(is_honest_and_up).or_else(|| view.voters.iter().copied().find(is_honest_and_up))
        }
    }
}

/// The distinct range names in a list of keys. Keys with the same text before the first `/` are one range.
fn parse_range_names(text: &str) -> Vec<String> {
    let names = text.split([' ', ',']).filter_map(|key| key.split('/').next()).filter(|name| !name.is_empty());
    small_sort::distinct(names.map(str::to_owned))
}

/// The form that adds a node as an edge, with the keys that it should hold.
fn subscription_form(id: NodeId, leader: NodeId, on_action: &Callback<Action>) -> Html {
    const KEYS_FIELD: &str = "subscribe-keys";
    let on_action = on_action.clone();
    let on_submit = Callback::from(move |event: SubmitEvent| {
        event.prevent_default();
        let keys = parse_range_names(&field::value(KEYS_FIELD));
        if !keys.is_empty() {
            on_action.emit(Action::Execute(Command::Subscribe { node: leader, edges: vec![id], keys }));
        }
    });
    html! {
        <form class="subscribe" key={id.0} onsubmit={on_submit}>
            <input data-testid={KEYS_FIELD} aria-label={text::KEYS} placeholder={text::KEYS_EXAMPLE} maxlength="96" required=true autocomplete="off" spellcheck="false" />
            <button data-testid="subscribe" type="submit">{ text::ADD_EDGE }</button>
            <p class="quiet">{ text::KEYS_HINT }</p>
        </form>
    }
}

/// Renders the form for several changes in one step. Adding and removing voters together is a joint change.
fn batch_change_form(leader: NodeId, view: &Shared<View>, on_action: &Callback<Action>) -> Html {
    let members = view.members();
    let mechanism = view.change_mechanism();
    let (title, submit_label, hint) = match mechanism {
        ChangeMechanism::ByEpochs => (text::CHANGE_VOTERS, text::SEND_AS_OPERATOR, Some(text::EPOCH_HINT)),
        ChangeMechanism::ByLog => (text::CHANGE_MEMBERS, text::PROPOSE_CHANGE, None),
    };
    let field_id = |node: NodeId| format!("wanted-{node}");
    let node_row = |node: NodeId| {
        let status = view.member_status_in(node, &members);
        html! {
            <label key={node.0}><b>{ view.names.node(node) }</b><span>{ view_model::member_status_label(status) }</span>
                <select data-testid={field_id(node)}>
                    <option key="" value="" selected=true>{ text::NO_CHANGE }</option>
                    { for MemberEdit::ALL.into_iter().filter(|edit| edit.applies_to(status, view.protocol_name())).map(|edit| html! {
                        <option key={edit.name()} value={edit.name()}>{ edit.label(mechanism) }</option>
                    }) }
                </select>
            </label>
        }
    };
    let on_submit = {
        let on_action = on_action.clone();
        let view = view.clone();
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            let chosen_edit = |node: NodeId| {
                let name = field::value(&field_id(node));
                MemberEdit::ALL.into_iter().find(|edit| edit.name() == name)
            };
            let edits = small_sort::map(view.nodes.keys().filter_map(|node| Some((*node, chosen_edit(*node)?))));

            if leaves_no_voter(&view, &edits) {
                // Keep the choices, so that the user can correct them.
                on_action.emit(Action::Notice(Some(Notice {
                    text: text::NO_VOTERS_LEFT.into(),
                    is_error: true,
                    offers_undo: false,
                })));
                return;
            }
            if edits.is_empty() {
                on_action.emit(Action::Notice(Some(Notice {
                    text: text::NOTHING_CHOSEN.into(),
                    is_error: true,
                    offers_undo: false,
                })));
                return;
            }
            for node in view.nodes.keys() {
                field::set_value(&field_id(*node), "");
            }
            on_action.emit(Action::Execute(Command::Reconfigure { node: leader, change: combine_edits(&edits) }));
        })
    };
    html! {
        <details class="members"><summary data-testid="change-members">{ title }</summary>
            if let Some(hint) = hint { <p class="quiet">{ hint }</p> }
            <form onsubmit={on_submit}>
                { for view.nodes.keys().map(|node| node_row(*node)) }
                <button class="primary" type="submit" data-testid="ask-change">{ submit_label }</button>
            </form>
        </details>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_combine_into_one_membership_change() {
        let mut edits = LiteMap::new();
        for (node, edit) in
            [(1, MemberEdit::Remove), (2, MemberEdit::Promote), (3, MemberEdit::Add), (4, MemberEdit::Observe)]
        {
            edits.insert(NodeId(node), edit);
        }
        let expected = MembershipChange {
            add: vec![NodeId(3)],
            promote: vec![NodeId(2)],
            remove: vec![NodeId(1)],
            observe: vec![NodeId(4)],
            ..MembershipChange::default()
        };
        assert_eq!(combine_edits(&edits), expected);
    }

    #[test]
    fn removing_all_voters_is_detected() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=5 {
            view.nodes.insert(NodeId(id), quorumscope_lab::state::NodeView::default());
        }
        let mut edits = LiteMap::new();
        assert!(!leaves_no_voter(&view, &edits), "nothing is asked for");
        for id in 1..=4 {
            assert!(!leaves_no_voter(&view, &edits), "n{id} is left");
            edits.insert(NodeId(id), MemberEdit::Remove);
        }
        assert!(leaves_no_voter(&view, &edits));
        edits.insert(NodeId(5), MemberEdit::Promote);
        assert!(!leaves_no_voter(&view, &edits), "n5 gets a vote");
    }

    #[test]
    fn key_list_parses_to_distinct_ranges() {
        assert_eq!(parse_range_names(" cart/2, user  cart"), ["cart", "user"]);
        assert!(parse_range_names(" ,/ ").is_empty());
    }

    #[test]
    fn available_edits_depend_on_membership_role() {
        let available_edits = |protocol, status| {
            MemberEdit::ALL.into_iter().filter(|edit| edit.applies_to(status, protocol)).collect::<Vec<_>>()
        };
        let raft_edits = |status| available_edits(ProtocolName::Raft, status);
        assert_eq!(raft_edits(MemberStatus::Voter), [MemberEdit::Demote, MemberEdit::Remove]);
        assert_eq!(available_edits(ProtocolName::Pbft, MemberStatus::Voter), [MemberEdit::Remove]);
        assert_eq!(raft_edits(MemberStatus::Learner), [MemberEdit::Promote, MemberEdit::Remove]);
        assert_eq!(raft_edits(MemberStatus::Spare), [MemberEdit::Add, MemberEdit::Observe]);
        assert_eq!(raft_edits(MemberStatus::Leaving), []);
        assert_eq!(
            [raft_edits(MemberStatus::Standby), raft_edits(MemberStatus::Retired)],
            [[MemberEdit::Promote], [MemberEdit::Promote]]
        );
    }
}
