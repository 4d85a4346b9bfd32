//! On what does a commit rest: how many hold the entry, or which proof did they give?
//!
//! Each protocol has its own answer: copies on the disks of a majority in Raft,
//! the commits of a quorum in PBFT, three certified blocks in a row in HotStuff,
//! a quorum that names its certificate in the hybrid's two rounds. Copies are
//! counted in the view at the cursor; proofs are found among the records. Why
//! something is *not* committed is in `question`.

use core::fmt::Display;

use quorumscope_core::event::{CommitReason, Event};
use quorumscope_core::protocols::hybrid::rounds;
use quorumscope_core::protocols::{hotstuff, pbft, raft};
use quorumscope_core::quorum::{Byzantine, Majority, QuorumSystem as _};
use quorumscope_core::record::{Body, Record};
use quorumscope_core::types::{LogIndex, NodeId, RecordId, Sequence, Term};

use super::question::{count, holders};
use super::{Explanation, ground};
use crate::trace::words::{committed as text, fill, list, of_term};
use crate::view::View;

/// Who makes an entry committed, as a picture counts them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Support {
    /// Whose copies or words count.
    pub by: Vec<NodeId>,
    /// How many of how many: `3 of 5 disks`.
    pub words: String,
}

/// What a replica held when it committed an entry.
enum Proof {
    /// PBFT: these have said that the sequence number is prepared.
    Commits { view: Term, sequence: Sequence, by: Vec<NodeId> },
    /// The hybrid's two rounds: these have named the prepare certificate.
    Named { term: Term, sequence: Sequence, by: Vec<NodeId> },
    /// HotStuff: a three-chain begins with the block of this view.
    Chain { view: Term },
    /// Somebody else proved it.
    Told { from: NodeId },
}

/// Who makes the entry at `index` committed. `newest_first` are the records up to the view.
#[must_use]
pub fn support<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    index: LogIndex,
    term: Term,
) -> Support {
    if !view.may_lie() {
        let members = view.members();
        let by = holders(view, &members, index, term).durable;
        let [have, of, _] = count(&members.voters, &by);
        let words = match members.is_joint() {
            false => fill(text::DISKS, &[("have", &have), ("of", &of)]),
            true => {
                let [old, most, _] = count(&members.outgoing, &by);
                fill(text::DISKS_JOINT, &[("have", &have), ("of", &of), ("old", &old), ("most", &most)])
            }
        };
        return Support { by, words };
    }
    let of = view.voters.len();
    let (by, template) = match proof(newest_first, None, index) {
        Some(Proof::Commits { by, .. }) => (by, text::COMMITS),
        Some(Proof::Named { by, .. }) => (by, text::NAMES),
        Some(Proof::Chain { .. } | Proof::Told { .. }) | None => {
            let holds = |node: &NodeId| view.nodes.get(node).is_some_and(|node| node.status.commit >= index);
            (view.voters.iter().copied().filter(holds).collect(), text::REPLICAS)
        }
    };
    let words = fill(template, &[("have", &by.len()), ("of", &of)]);
    Support { by, words }
}

/// Why the entry at `index` is committed, as `node` knows it or could.
pub(super) fn explain<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    node: NodeId,
    (index, term): (LogIndex, Term),
    entry: &str,
) -> Explanation {
    let (principle, paper) = ground::commit(view.runs());
    if view.may_lie() {
        return by_proof(newest_first, view, node, (index, entry)).because(principle, paper);
    }
    // An entry of an older term is committed by the one of the leader's own term that follows it.
    let counted = counted_with(newest_first, index).filter(|(with, _)| *with > index);
    let own = |with: LogIndex| view.nodes.values().find_map(|node| node.term_at(with));
    let counted = counted.and_then(|(with, known)| Some((with, known.or_else(|| own(with))?)));
    let (with, of_leader) = counted.filter(|(_, of_leader)| *of_leader > term).unwrap_or((index, term));
    let members = view.members();
    let by = holders(view, &members, with, of_leader).durable;
    let [have, of, needed] = count(&members.voters, &by);
    let [old, most, _] = count(&members.outgoing, &by);
    let (is_same, with) = (with == index, of_term(with, of_leader));
    let template = match (is_same, members.is_joint()) {
        _ if !Majority::of(&members, false).is_quorum(|voter| by.contains(&voter)) => text::WAS_ON_DISKS,
        (true, false) => text::ON_DISKS,
        (true, true) => text::ON_DISKS_JOINT,
        (false, _) => text::WITH_ANOTHER,
    };
    let values: [(&str, &dyn Display); 8] = [
        ("entry", &entry),
        ("with", &with),
        ("have", &have),
        ("of", &of),
        ("old", &old),
        ("most", &most),
        ("nodes", &list(&by)),
        ("term", &of_leader.within_instance().0),
    ];
    let on_disk = ("on disk", format!("{have} of {of}"));
    Explanation::of(fill(template, &values)).because(principle, paper).with([on_disk, ("needed", needed.to_string())])
}

/// The last entry of those that were committed together with the one at `index`, and its term where that is told.
fn counted_with<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    index: LogIndex,
) -> Option<(LogIndex, Option<Term>)> {
    let mut batch: Option<(Option<RecordId>, LogIndex, Term)> = None;
    let mut counted = None;
    for record in newest_first {
        match &record.body {
            // Those that are committed at once have one cause; the last of them comes first here.
            Body::Decided { index: last, term } => {
                let begun = batch.filter(|(cause, ..)| *cause == record.cause);
                let (_, with, of_leader) = *batch.insert(begun.unwrap_or((record.cause, *last, *term)));
                if *last == index {
                    return Some((with, Some(of_leader)));
                }
            }
            Body::Noted(Event::Raft(raft::Event::CommitAdvanced { from, to, reason: CommitReason::QuorumHolds }))
                if *from < index && index <= *to =>
            {
                counted = Some((*to, None));
            }
            _ => {}
        }
    }
    counted
}

fn by_proof<'a>(
    newest_first: impl Iterator<Item = &'a Record>,
    view: &View,
    node: NodeId,
    (index, entry): (LogIndex, &str),
) -> Explanation {
    let quorum = Byzantine::of(&view.voters, false);
    let (of, needed) = (view.voters.len(), quorum.needed());
    let said = |template, by: &[NodeId], values: &[(&str, &dyn Display)]| {
        let (have, by) = (by.len(), list(by));
        let mut all: Vec<(&str, &dyn Display)> = vec![("node", &node), ("entry", &entry), ("of", &of)];
        all.extend([("needed", &needed as &dyn Display), ("have", &have), ("by", &by)]);
        all.extend_from_slice(values);
        Explanation::of(fill(template, &all)).with([("quorum", format!("{needed} of {of}"))])
    };
    match proof(newest_first, Some(node), index) {
        Some(Proof::Commits { view, sequence, by }) => {
            said(text::BY_COMMITS, &by, &[("view", &view.0), ("sequence", &sequence)])
        }
        Some(Proof::Named { term, sequence, by }) => {
            said(text::BY_NAMES, &by, &[("term", &term.0), ("sequence", &sequence)])
        }
        Some(Proof::Chain { view }) => said(text::BY_CHAIN, &[], &[("view", &view.0)]),
        Some(Proof::Told { from }) => said(text::BY_PROOF, &[], &[("from", &from)]),
        None => said(text::BY_CERTIFICATES, &[], &[]),
    }
}

/// What proved to `node`, or to whoever was the last to learn it, that the entry at `index` is committed.
fn proof<'a>(newest_first: impl Iterator<Item = &'a Record>, node: Option<NodeId>, index: LogIndex) -> Option<Proof> {
    let (mut at, mut place, mut chain) = (node, None, None);
    let covers = |entries: u64, last: LogIndex| index <= last && index.0 + entries > last.0;
    for record in newest_first.filter(|record| record.node.is_some()) {
        let Body::Noted(event) = &record.body else { continue };
        if at.is_some() && record.node != at {
            continue;
        }
        match event {
            Event::Pbft(pbft::Event::Executed { sequence, entries, last })
            | Event::Rounds(rounds::Event::Executed { sequence, entries, last })
                if covers(*entries, *last) =>
            {
                (at, place) = (record.node, Some(*sequence));
            }
            Event::Pbft(pbft::Event::Committed { view, sequence, by, .. }) if place == Some(*sequence) => {
                return Some(Proof::Commits { view: *view, sequence: *sequence, by: by.clone() });
            }
            Event::Rounds(rounds::Event::Committed { term, sequence, by, .. })
                if place.is_some_and(|place| place <= *sequence) =>
            {
                return Some(Proof::Named { term: *term, sequence: *sequence, by: by.clone() });
            }
            Event::Pbft(pbft::Event::CaughtUp { sequence, from })
            | Event::Rounds(rounds::Event::CaughtUp { sequence, from })
                if place.is_some_and(|place| place <= *sequence) =>
            {
                return Some(Proof::Told { from: *from });
            }
            // The log ended before this entry: the commit that was seen last is its own.
            Event::HotStuff(hotstuff::Event::Committed { index: last, .. }) if *last < index => break,
            Event::HotStuff(hotstuff::Event::Committed { view, .. }) => {
                (at, chain) = (record.node, Some(Proof::Chain { view: *view }));
            }
            _ => {}
        }
    }
    chain
}

#[cfg(test)]
#[path = "committed_tests.rs"]
mod tests;
