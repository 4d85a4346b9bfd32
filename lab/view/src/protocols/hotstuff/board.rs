//! HotStuff's block tree, for display.
//!
//! One tree merges the blocks of all running replicas. For each block it shows which replicas are locked on it, hold
//! their highest QC for it, or have committed it. Two blocks in one view show that the view's leader equivocated.

use quorumscope_core::crypto::Hash256;
use quorumscope_core::internal::small_sort;
use quorumscope_core::protocols::hotstuff::{BlockStatus, ReplicaStatus};
use quorumscope_core::record::{AnyHard, Detail, Names};
use quorumscope_core::types::{LogIndex, NodeId, Term};
use quorumscope_lab::text::format_nodes;

use crate::View;
use crate::protocols::replica::board::format_request_count;
use crate::text::text;
use crate::view_model::{self, Block, Board, CommitChain, Tree, is_running};

/// Builds the tree of the newest `max_views` views.
pub(super) fn block_tree(view: &View, max_views: usize) -> Board {
    let replicas = voting_replicas(view);
    let all_blocks = replicas.iter().flat_map(|(_, replica)| &replica.blocks);
    let views = small_sort::distinct(all_blocks.clone().map(|block| block.view));
    let first_view = match views.len().checked_sub(max_views) {
        Some(omitted_views) => views.get(omitted_views).copied().unwrap_or(Term(0)),
        None => Term(0),
    };
    let recent_blocks = all_blocks.filter(|block| block.view >= first_view);
    let block_ids = small_sort::distinct(recent_blocks.map(|block| (block.view, block.hash)));

    let mut blocks: Vec<Block> = Vec::new();
    for (index, (term, hash)) in block_ids.iter().enumerate() {
        let copies: Vec<(NodeId, &BlockStatus)> =
            replicas.iter().filter_map(|(id, replica)| Some((*id, find_block(replica, *hash)?))).collect();
        let Some((_, status)) = copies.first() else { continue };
        let parent = block_ids.iter().take(index).position(|(_, hash)| *hash == status.parent);
        let parent_view = parent.and_then(|parent| block_ids.get(parent)).map(|(view, _)| *view);

        let mut block = Block {
            term: *term,
            twin: block_ids.iter().take(index).filter(|(view, _)| view == term).count() as u32,
            parent,
            commands: request_labels(view, status),
            holders: copies.iter().map(|(id, _)| *id).collect(),
            certified: copies.iter().filter(|(_, block)| block.certified).map(|(id, _)| *id).collect(),
            committed: copies.iter().filter(|(_, block)| block.committed).map(|(id, _)| *id).collect(),
            locked: matching_replicas(&replicas, &|replica| replica.lock.block == *hash),
            high: matching_replicas(&replicas, &|replica| replica.high.block == *hash),
            description: String::new(),
        };
        block.description = describe_block(&block, status.requests, parent_view, replicas.len(), &view.names);
        block.term = block.term.in_instance(view.epoch);
        blocks.push(block);
    }
    Board::Tree(Tree { proof: commit_chain(&blocks), blocks })
}

/// The running voters of the newest epoch. Views restart in each epoch, so one tree cannot show two epochs.
fn voting_replicas(view: &View) -> Vec<(NodeId, &ReplicaStatus)> {
    let mut replicas = Vec::new();
    for (id, node) in &view.nodes {
        // If the stream names no voters, all nodes vote.
        let is_voter = view.voters.is_empty() || view.voters.contains(id);
        if is_voter
            && is_running(node)
            && node.epoch() == view.epoch
            && let Some(Detail::HotStuff(replica)) = node.status.detail.as_deref()
        {
            replicas.push((*id, replica));
        }
    }
    replicas
}

fn matching_replicas(replicas: &[(NodeId, &ReplicaStatus)], predicate: &dyn Fn(&ReplicaStatus) -> bool) -> Vec<NodeId> {
    replicas.iter().filter(|(_, replica)| predicate(replica)).map(|(id, _)| *id).collect()
}

/// The labels of a block's requests, from any replica that stores it.
pub(super) fn request_labels(view: &View, block: &BlockStatus) -> Vec<String> {
    if block.requests == 0 {
        return Vec::new();
    }
    let stored_block = view.nodes.values().find_map(|node| match &node.hard {
        Some(AnyHard::HotStuff(hard)) => hard.blocks.iter().rfind(|stored_block| stored_block.hash() == block.hash),
        _ => None,
    });
    match stored_block.map(|stored_block| stored_block.batch().entries(LogIndex::ZERO, block.view)) {
        Some(entries) => entries.iter().map(|entry| view_model::entry_display(entry, &view.names).label).collect(),
        None => vec![format_request_count(block.requests)],
    }
}

/// The newest committed block with its certified child and grandchild, if their views are consecutive (§5).
fn commit_chain(blocks: &[Block]) -> Option<CommitChain> {
    let certified_child = |parent: usize| {
        let is_direct_child = |block: &Block| block.parent == Some(parent) && block.term.0 == blocks[parent].term.0 + 1;
        blocks.iter().position(|block| !block.certified.is_empty() && is_direct_child(block))
    };
    let first = blocks.iter().rposition(|block| !block.committed.is_empty())?;
    let sentence =
        text!("three consecutive QCs commit the block of view {view}", view = blocks[first].term.within_instance());
    Some(CommitChain {
        first,
        last: certified_child(certified_child(first)?)?,
        description: [sentence, "three-chain".into()],
    })
}

fn find_block(replica: &ReplicaStatus, hash: Hash256) -> Option<&BlockStatus> {
    replica.blocks.iter().find(|block| block.hash == hash)
}

fn describe_block(
    block: &Block,
    request_count: u64,
    parent: Option<Term>,
    replica_count: usize,
    names: &Names,
) -> String {
    let mut contents = format_request_count(request_count);
    if request_count > 0 && block.commands != [contents.clone()] {
        contents = format!("{contents} ({})", block.commands.join(", "));
    }
    let mut text = match parent {
        Some(parent) => text!(
            "block of view {view}, after view {parent}: {requests}",
            view = block.term.0,
            parent = parent.0,
            requests = contents
        ),
        None => text!("block of view {view}: {requests}", view = block.term.0, requests = contents),
    };

    if !block.certified.is_empty() {
        text.push_str("; certified");
    }
    for (template, nodes) in [
        ("; locked by {nodes}", &block.locked),
        ("; highest certificate of {nodes}", &block.high),
        ("; committed at {nodes}", &block.committed),
    ] {
        if !nodes.is_empty() {
            let list = if nodes.len() == replica_count { "all".to_owned() } else { format_nodes(nodes, names) };
            text.push_str(&text!(template, nodes = list));
        }
    }
    text
}
