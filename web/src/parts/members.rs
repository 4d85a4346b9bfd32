//! Controls for membership changes.
//!
//! A node's menu makes one change, and a form makes several in one step. In Raft the request goes to the leader. In a
//! Byzantine protocol the operator signs it, and an honest node forwards it. The run shows the outcome and its reason.

use litemap::LiteMap;
use quorumscope_core::internal::small_sort;
use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_lab::presentation::members::{ChangeMechanism, MemberStatus};
use quorumscope_lab::presentation::view_model;
use quorumscope_lab::protocols::{Feature, ProtocolName};
use quorumscope_lab::view::{Liveness, View};
use strum::IntoStaticStr;
use yew::prelude::*;

use crate::js::field;
use crate::model::{Action, Notice};
use crate::parts::emits;
use crate::shared::Shared;
use crate::words::act;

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

    fn words(self, changing: ChangeMechanism) -> &'static str {
        match (self, changing) {
            (Self::Add, _) => act::ADD,
            (Self::Observe, _) => act::OBSERVE,
            (Self::Demote, _) => act::DEMOTE,
            (Self::Promote, ChangeMechanism::ByEpochs) => act::GIVE_VOTE,
            (Self::Remove, ChangeMechanism::ByEpochs) => act::TAKE_VOTE,
            (Self::Promote, ChangeMechanism::ByLog) => act::PROMOTE,
            (Self::Remove, ChangeMechanism::ByLog) => act::REMOVE,
        }
    }

    fn name(self) -> &'static str {
        self.into()
    }

    /// Whether the edit applies to a node with this membership role. Without learners, a spare node becomes a voter
    /// directly.
    fn fits(self, part: MemberStatus, protocol: ProtocolName) -> bool {
        let learners = protocol.supports(Feature::Learners);
        match self {
            Self::Add => part == MemberStatus::Spare && learners,
            Self::Observe => part == MemberStatus::Spare && protocol.supports(Feature::Observers),
            Self::Promote if part == MemberStatus::Spare => !learners,
            Self::Promote => matches!(part, MemberStatus::Learner | MemberStatus::Standby | MemberStatus::Retired),
            Self::Demote => matches!(part, MemberStatus::Voter | MemberStatus::Joining) && learners,
            Self::Remove => matches!(
                part,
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
fn change(wanted: &LiteMap<NodeId, MemberEdit>) -> MembershipChange {
    let whom = |edit| wanted.iter().filter(|(_, wanted)| **wanted == edit).map(|(node, _)| *node).collect();
    MembershipChange {
        add: whom(MemberEdit::Add),
        promote: whom(MemberEdit::Promote),
        remove: whom(MemberEdit::Remove),
        observe: whom(MemberEdit::Observe),
        demote: whom(MemberEdit::Demote),
        edge: Vec::new(),
    }
}

/// Whether these edits leave no voter: they remove or demote every voter and promote no node.
fn leaves_no_voter(view: &View, wanted: &LiteMap<NodeId, MemberEdit>) -> bool {
    let members = view.members();
    let votes = |node: &NodeId| match wanted.get(node) {
        Some(MemberEdit::Remove | MemberEdit::Demote) => false,
        Some(MemberEdit::Promote) => true,
        Some(MemberEdit::Add | MemberEdit::Observe) | None => {
            members.is_voter(*node)
                && matches!(view.member_status_in(*node, &members), MemberStatus::Voter | MemberStatus::Joining)
        }
    };
    !wanted.is_empty() && !view.nodes.keys().any(votes)
}

/// Renders a node's membership actions, and on the leader the form for batch changes. `subscribing` says whether the
/// node can be added as an edge.
pub fn actions_of_member(id: NodeId, view: &Shared<View>, subscribing: bool, on: &Callback<Action>) -> Html {
    let changing = view.change_mechanism();
    let Some(leader) = asked(view) else {
        let nobody = if changing == ChangeMechanism::ByEpochs { act::NOBODY_TO_ASK } else { act::NO_LEADER };
        return html! { <p class="quiet">{ nobody }</p> };
    };
    let part = view.member_status(id);
    let button = |edit: MemberEdit| {
        let mut wanted = LiteMap::new();
        wanted.insert(id, edit);
        let command = Command::Reconfigure { node: leader, change: change(&wanted) };
        let click = emits(on, Action::Act(command));
        html! { <button data-testid={edit.name()} onclick={click}>{ edit.words(changing) }</button> }
    };
    html! {
        <>
            <div class="actions">{ for MemberEdit::ALL.into_iter().filter(|edit| edit.fits(part, view.protocol_name())).map(button) }</div>
            if subscribing && part == MemberStatus::Spare { { subscription(id, leader, on) } }
            if id == leader || changing == ChangeMechanism::ByEpochs { { form(leader, view, on) } }
        </>
    }
}

/// The node that receives a change: the leader. In a Byzantine protocol, the leader if it is honest, or else the first
/// honest voter that is up.
fn asked(view: &View) -> Option<NodeId> {
    let honest =
        |node: &NodeId| view.nodes.get(node).is_some_and(|node| !node.is_byzantine && node.liveness == Liveness::Up);
    match view.change_mechanism() {
        ChangeMechanism::ByLog => view.leader(),
        ChangeMechanism::ByEpochs => view.leader().filter(honest).or_else(|| view.voters.iter().copied().find(honest)),
    }
}

/// The distinct range names in a list of keys. Keys with the same text before the first `/` are one range.
fn ranges(text: &str) -> Vec<String> {
    let names = text.split([' ', ',']).filter_map(|key| key.split('/').next()).filter(|name| !name.is_empty());
    small_sort::distinct(names.map(str::to_owned))
}

/// The form that adds a node as an edge, with the keys that it should hold.
fn subscription(id: NodeId, leader: NodeId, on: &Callback<Action>) -> Html {
    const KEYS_FIELD: &str = "subscribe-keys";
    let on = on.clone();
    let submit = Callback::from(move |event: SubmitEvent| {
        event.prevent_default();
        let keys = ranges(&field::value(KEYS_FIELD));
        if !keys.is_empty() {
            on.emit(Action::Act(Command::Subscribe { node: leader, edges: vec![id], keys }));
        }
    });
    html! {
        <form class="subscribe" key={id.0} onsubmit={submit}>
            <input data-testid={KEYS_FIELD} aria-label={act::KEYS} placeholder={act::KEYS_EXAMPLE} maxlength="96" required=true autocomplete="off" spellcheck="false" />
            <button data-testid="subscribe" type="submit">{ act::SUBSCRIBE }</button>
            <p class="quiet">{ act::KEYS_HINT }</p>
        </form>
    }
}

/// Renders the form for several changes in one step. Adding and removing voters together is a joint change.
fn form(leader: NodeId, view: &Shared<View>, on: &Callback<Action>) -> Html {
    let (members, changing) = (view.members(), view.change_mechanism());
    let (title, ask, hint) = match changing {
        ChangeMechanism::ByEpochs => (act::CHANGE_VOTERS, act::ASK_AS_OPERATOR, Some(act::EPOCH_HINT)),
        ChangeMechanism::ByLog => (act::CHANGE_MEMBERS, act::PROPOSE_CHANGE, None),
    };
    let list = |node: NodeId| format!("wanted-{node}");
    let row = |node: NodeId| {
        let part = view.member_status_in(node, &members);
        html! {
            <label key={node.0}><b>{ node.to_string() }</b><span>{ view_model::member_status_label(part) }</span>
                <select data-testid={list(node)}>
                    <option key="" value="" selected=true>{ act::STAYS }</option>
                    { for MemberEdit::ALL.into_iter().filter(|edit| edit.fits(part, view.protocol_name())).map(|edit| html! {
                        <option key={edit.name()} value={edit.name()}>{ edit.words(changing) }</option>
                    }) }
                </select>
            </label>
        }
    };
    let submit = {
        let (on, view) = (on.clone(), view.clone());
        Callback::from(move |event: SubmitEvent| {
            event.prevent_default();
            let chosen = |node: &NodeId| field::value(&list(*node));
            let edit = |name: String| MemberEdit::ALL.into_iter().find(|edit| edit.name() == name);
            let wanted = small_sort::map(view.nodes.keys().filter_map(|node| Some((*node, edit(chosen(node))?))));
            if leaves_no_voter(&view, &wanted) {
                // Keep the choices, so that the user can correct them.
                on.emit(Action::Notice(Some(Notice { text: act::NOBODY_VOTES.into(), bad: true, undo: false })));
                return;
            }
            if wanted.is_empty() {
                on.emit(Action::Notice(Some(Notice { text: act::NOTHING_CHOSEN.into(), bad: true, undo: false })));
                return;
            }
            for node in view.nodes.keys() {
                field::set_value(&list(*node), "");
            }
            on.emit(Action::Act(Command::Reconfigure { node: leader, change: change(&wanted) }));
        })
    };
    html! {
        <details class="members"><summary data-testid="change-members">{ title }</summary>
            if let Some(hint) = hint { <p class="quiet">{ hint }</p> }
            <form onsubmit={submit}>
                { for view.nodes.keys().map(|node| row(*node)) }
                <button class="primary" type="submit" data-testid="ask-change">{ ask }</button>
            </form>
        </details>
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_combine_into_one_membership_change() {
        let mut wanted = LiteMap::new();
        for (node, edit) in
            [(1, MemberEdit::Remove), (2, MemberEdit::Promote), (3, MemberEdit::Add), (4, MemberEdit::Observe)]
        {
            wanted.insert(NodeId(node), edit);
        }
        let list = |node| vec![NodeId(node)];
        let (add, promote, remove, observe) = (list(3), list(2), list(1), list(4));
        let expected = MembershipChange { add, promote, remove, observe, ..MembershipChange::default() };
        assert_eq!(change(&wanted), expected);
    }

    #[test]
    fn removing_all_voters_is_detected() {
        let mut view = View { protocol: "pbft".into(), voters: (1..=4).map(NodeId).collect(), ..View::default() };
        for id in 1..=5 {
            view.nodes.insert(NodeId(id), quorumscope_lab::view::NodeView::default());
        }
        let mut wanted = LiteMap::new();
        assert!(!leaves_no_voter(&view, &wanted), "nothing is asked for");
        for id in 1..=4 {
            assert!(!leaves_no_voter(&view, &wanted), "n{id} is left");
            wanted.insert(NodeId(id), MemberEdit::Remove);
        }
        assert!(leaves_no_voter(&view, &wanted));
        wanted.insert(NodeId(5), MemberEdit::Promote);
        assert!(!leaves_no_voter(&view, &wanted), "n5 gets a vote");
    }

    #[test]
    fn key_list_parses_to_distinct_ranges() {
        assert_eq!(ranges(" cart/2, user  cart"), ["cart", "user"]);
        assert!(ranges(" ,/ ").is_empty());
    }

    #[test]
    fn available_edits_depend_on_membership_role() {
        let by =
            |protocol, part| MemberEdit::ALL.into_iter().filter(|edit| edit.fits(part, protocol)).collect::<Vec<_>>();
        let edits = |part| by(ProtocolName::Raft, part);
        assert_eq!(edits(MemberStatus::Voter), [MemberEdit::Demote, MemberEdit::Remove]);
        assert_eq!(by(ProtocolName::Pbft, MemberStatus::Voter), [MemberEdit::Remove]);
        assert_eq!(edits(MemberStatus::Learner), [MemberEdit::Promote, MemberEdit::Remove]);
        assert_eq!(edits(MemberStatus::Spare), [MemberEdit::Add, MemberEdit::Observe]);
        assert_eq!(edits(MemberStatus::Leaving), []);
        assert_eq!(
            [edits(MemberStatus::Standby), edits(MemberStatus::Retired)],
            [[MemberEdit::Promote], [MemberEdit::Promote]]
        );
    }
}
