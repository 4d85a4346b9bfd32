//! Display settings shared by the Byzantine protocols.
//!
//! Every commit has a certificate. `describe` reports each as a [`CommitProof`], and this module finds the one for an
//! entry.

use quorumscope_core::membership::Membership;
use quorumscope_core::quorum::ByzantineQuorum;
use quorumscope_core::record::{Body, Record, Role};
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::View;
use crate::causes::Records;
use crate::causes::committed::{CommitSupport, support_from_commit_indexes};
use crate::event_text::{CommitProof, Description, Rationale, bind, describe};
use crate::presentation::{Presentation, Sections};
use crate::text::text;

const CERTIFIED: Rationale = Rationale(
    "A replica appends only what a quorum has certified as committed; copies on other disks do not matter.",
    "",
);

pub(crate) const BASE: Presentation = Presentation {
    term_noun: "view",
    request_routing: "to the leader first, then to all replicas after a timeout",
    role_label,
    sections: Sections { network: "PBFT §2", clients: "PBFT §4.1", retries: "PBFT §4.1", snapshots: "PBFT §4.3" },
    commit_rationale: CERTIFIED,
    conflict_rationale: Rationale(
        "With at most f faulty replicas, no two honest ones commit different entries at the same index.",
        "",
    ),
    commit_sentence: "Entry {index} is committed: an honest replica holds its certificates and has it in its log.",
    // These logs hold no configurations: epochs name the voters.
    members_at: |view, _| Membership { voters: view.voters.clone(), ..Membership::default() },
    commit_support,
    explain_committed,
    explain_uncommitted,
    ..Presentation::BASE
};

pub(crate) fn role_label(role: Role) -> &'static str {
    match role {
        Role::Follower => "replica",
        Role::Learner => "no vote",
        Role::PreCandidate | Role::Candidate | Role::Leader | Role::Observer | Role::Edge => role.name(),
    }
}

fn commit_support(records: Records<'_, '_>, view: &View, index: LogIndex, term: Term) -> CommitSupport {
    let signers = find_commit_proof(records, None, index).and_then(|(record, _)| Description::facts(record)?.signers);
    let Some((template, nodes)) = signers else { return support_from_commit_indexes(view, index) };
    let template = if view.epoch_of(term) < view.epoch { "signed by {have} voters of its epoch" } else { template };
    CommitSupport { text: text!(template, have = nodes.len(), of = view.voters.len()), nodes }
}

fn explain_committed(records: Records<'_, '_>, view: &View, index: LogIndex, term: Term, out: &mut Description) {
    // The view has only the current voters, whose number says nothing about an earlier epoch's quorum.
    if view.epoch_of(term) < view.epoch {
        out.set_sentence("Entry {entry} is committed: a quorum of that epoch's voters has signed its certificates.");
        return;
    }

    let voter_count = view.voters.len();
    let needed = ByzantineQuorum::new(&view.voters, false).needed();
    let quorum_text = text!("{needed} of {of}", needed, of = voter_count);
    bind!(out, of = voter_count, needed).show_value("quorum", &quorum_text);

    match find_commit_proof(records, Some(out.node), index) {
        Some((Record { body: Body::Event(event), .. }, template)) => {
            let mut certificate = Description::with_text(out.node, &view.names);
            describe(event, &mut certificate);
            let reason = certificate.fill_with_fallback(template, out);
            bind!(out, reason).set_sentence("{reason}")
        }
        _ => out.set_sentence(
            "Entry {entry} is committed: {node} holds certificates for it, signed by a quorum of the {of} \
             replicas.",
        ),
    };
}

fn explain_uncommitted(_: &View, _: LogIndex, _: Term, out: &mut Description) {
    out.set_sentence(
        "Entry {entry} is committed for {node}, which holds the certificates; no honest replica has applied it yet.",
    )
    .set_rationale(CERTIFIED);
}

/// Finds the event that proved the commit of `index` to `node`, and its template. If `node` is `None`, uses the last
/// replica that learned of the commit.
fn find_commit_proof<'a>(
    newest_first: Records<'_, 'a>,
    mut node: Option<NodeId>,
    index: LogIndex,
) -> Option<(&'a Record, &'static str)> {
    let mut batch_sequence = None;
    let mut chain_proof = None;
    for record in newest_first {
        if node.is_some() && record.node != node {
            continue;
        }
        match Description::facts(record).and_then(|facts| facts.commit_proof) {
            Some(CommitProof::Executed { sequence, entries, last }) if index <= last && last.0 - index.0 < entries => {
                node = record.node;
                batch_sequence = Some(sequence);
            }
            Some(CommitProof::Batch(sequence, template)) if batch_sequence == Some(sequence) => {
                return Some((record, template));
            }
            Some(CommitProof::BatchesThrough(sequence, template))
                if batch_sequence.is_some_and(|batch_sequence| batch_sequence <= sequence) =>
            {
                return Some((record, template));
            }
            // This commit ends before `index`, so the next one, already in `chain_proof`, covered the entry.
            Some(CommitProof::EntriesThrough(last, _)) if last < index => break,
            Some(CommitProof::EntriesThrough(_, template)) => {
                node = record.node;
                chain_proof = Some((record, template));
            }
            _ => {}
        }
    }
    chain_proof
}
