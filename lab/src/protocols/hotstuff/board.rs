//! HotStuff's block tree, for display.
//!
//! One tree merges the blocks of all running replicas. For each block it shows which replicas are locked on it, hold
//! their highest QC for it, or have committed it. Two blocks in one view show that the view's leader equivocated.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::hotstuff::{BlockStatus, ReplicaStatus};
use quorumscope_core::record::{AnyHard, Detail};
use quorumscope_core::types::{LogIndex, NodeId, Term};

use crate::presentation::view_model::{self, Block, Board, CommitChain, Tree, is_running};
use crate::protocols::replica::board::requests;
use crate::text::{list, text};
use crate::view::{NodeView, View};

pub(super) fn tree(view: &View, most: usize) -> Board {
    // Views restart in each epoch, so the tree shows only the newest epoch.
    let newest = |node: &NodeView| node.epoch() == view.epoch;
    // Only voters count. If the stream names no voters, all nodes vote.
    let votes = |id: &NodeId| view.voters.is_empty() || view.voters.contains(id);
    let knows =
        |(id, node): (&NodeId, _)| replica_of(node).filter(|_| votes(id) && newest(node)).map(|replica| (*id, replica));
    let replicas: Vec<(NodeId, &ReplicaStatus)> = view.nodes.iter().filter_map(knows).collect();
    let all = replicas.iter().flat_map(|(_, replica)| &replica.blocks);
    let terms = small_sort::distinct(all.clone().map(|block| block.view));
    let first = terms.len().checked_sub(most).and_then(|skip| terms.get(skip)).copied().unwrap_or(Term(0));
    let known = small_sort::distinct(all.filter(|block| block.view >= first).map(|block| (block.view, block.hash)));
    let mut blocks: Vec<Block> = Vec::new();
    for (at, (term, hash)) in known.iter().enumerate() {
        let held: Vec<(NodeId, &BlockStatus)> =
            replicas.iter().filter_map(|(id, of)| Some((*id, find(of, *hash)?))).collect();
        let Some((_, one)) = held.first() else { continue };
        let parent = known.iter().take(at).position(|(_, hash)| *hash == one.parent);
        let by = |is: &dyn Fn(&ReplicaStatus) -> bool| {
            replicas.iter().filter(|(_, replica)| is(replica)).map(|(id, _)| *id).collect::<Vec<_>>()
        };
        let mut block = Block {
            term: *term,
            twin: known.iter().take(at).filter(|(view, _)| view == term).map(|_| 1).sum(),
            parent,
            commands: commands(view, one),
            certified: held.iter().any(|(_, block)| block.certified),
            committed: held.iter().filter(|(_, block)| block.committed).map(|(id, _)| *id).collect(),
            locked: by(&|replica| replica.lock.block == *hash),
            high: by(&|replica| replica.high.block == *hash),
            description: String::new(),
        };
        block.description = describe_block(
            &block,
            one.requests,
            parent.and_then(|parent| known.get(parent)).map(|(view, _)| *view),
            replicas.len(),
        );
        block.term = block.term.in_instance(view.epoch);
        blocks.push(block);
    }
    Board::Tree(Tree { proof: chain_of_three(&blocks), blocks })
}

/// The labels of a block's requests, from any replica that stores it.
fn commands(view: &View, block: &BlockStatus) -> Vec<String> {
    if block.requests == 0 {
        return Vec::new();
    }
    let stored = view.nodes.values().find_map(|node| match &node.hard {
        Some(AnyHard::HotStuff(hard)) => hard.blocks.iter().rfind(|stored| stored.hash() == block.hash),
        _ => None,
    });
    match stored.map(|stored| stored.batch().entries(LogIndex::ZERO, block.view)) {
        Some(entries) => entries.iter().map(|entry| view_model::entry(entry).label).collect(),
        None => vec![requests(block.requests)],
    }
}

/// The newest committed block with its certified child and grandchild, if their views are consecutive (§5).
fn chain_of_three(blocks: &[Block]) -> Option<CommitChain> {
    let next = |parent: usize| {
        let follows = |block: &Block| block.parent == Some(parent) && block.term.0 == blocks[parent].term.0 + 1;
        blocks.iter().position(|block| block.certified && follows(block))
    };
    let first = blocks.iter().rposition(|block| !block.committed.is_empty())?;
    let long =
        text!("three consecutive QCs commit the block of view {view}", view = blocks[first].term.within_instance());
    Some(CommitChain { first, last: next(next(first)?)?, description: [long, "three-chain".into()] })
}

fn replica_of(node: &NodeView) -> Option<&ReplicaStatus> {
    match node.status.detail.as_deref().filter(|_| is_running(node)) {
        Some(Detail::HotStuff(replica)) => Some(replica),
        _ => None,
    }
}

fn find(replica: &ReplicaStatus, hash: Hash256) -> Option<&BlockStatus> {
    replica.blocks.iter().find(|block| block.hash == hash)
}

fn describe_block(block: &Block, count: u64, parent: Option<Term>, of: usize) -> String {
    let mut held = requests(count);
    if count > 0 && block.commands != [held.clone()] {
        held = format!("{held} ({})", block.commands.join(", "));
    }
    let mut text = match parent {
        Some(parent) => text!(
            "block of view {view}, after view {parent}: {requests}",
            view = block.term.0,
            parent = parent.0,
            requests = held
        ),
        None => text!("block of view {view}: {requests}", view = block.term.0, requests = held),
    };
    if block.certified {
        text.push_str("; certified");
    }
    for (template, nodes) in [
        ("; locked by {nodes}", &block.locked),
        ("; highest certificate of {nodes}", &block.high),
        ("; committed at {nodes}", &block.committed),
    ] {
        if !nodes.is_empty() {
            let who = if nodes.len() == of { "all".to_owned() } else { list(nodes) };
            text.push_str(&text!(template, nodes = who));
        }
    }
    text
}
