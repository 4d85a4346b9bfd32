//! Finds two different values that honest nodes commit at one index, and the write that is lost by it.

use std::sync::Arc;

use litemap::LiteMap;
use quorumscope_core::entry::{Entry, EntryKind};
use quorumscope_core::internal::small_sort;
use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::machine::session::Payload;
use quorumscope_core::record::{Body, Names, OperationResult, Record, Verdict};
use quorumscope_core::types::{ClientId, LogIndex, NodeId, RequestNumber, Time};

use super::{Caption, CaptionKind, History, text};

/// An entry that an honest node has committed and applied.
struct Commit {
    at: Time,
    node: NodeId,
    entry: Arc<Entry>,
}

/// A client's request.
type RequestId = (ClientId, RequestNumber);

/// Returns the captions of the first value, the second value and the lost write, as far as the run has them.
pub(super) fn captions(history: &mut History) -> [Option<Caption>; 3] {
    let commits = honest_commits(history);
    let conflicts = find_conflicts(&commits);
    // Two writes are easier to tell apart than a write and a no-op.
    let write_count =
        |pair: &&[&Commit; 2]| pair.iter().filter(|commit| write_command(&commit.entry).is_some()).count();
    let Some([first, second]) = conflicts.iter().rev().max_by_key(write_count) else { return [None, None, None] };

    let protocol = history.timeline.protocol();
    let names = history.timeline.names();
    let context_caption = |at, text| Some(Caption { at, kind: CaptionKind::Context, text });
    let acknowledged_at =
        acknowledgement_time(&history.records, &first.entry).filter(|at| (first.at..second.at).contains(at));
    let loss_caption = lost_write_caption(&history.records, &commits, &conflicts, names);
    // The caption of the loss already names a no-op that replaces a write.
    let adds_nothing = loss_caption.is_some() && write_command(&second.entry).is_none();

    let first_caption = match acknowledged_at {
        Some(at) => context_caption(at, text::write_acknowledged(first.node, &first.entry, protocol, names)),
        None => context_caption(first.at, text::entry_committed(first.node, &first.entry, protocol, names)),
    };
    let second_caption = if adds_nothing {
        None
    } else {
        context_caption(
            second.at,
            text::conflicting_commit((second.node, &second.entry), (first.node, &first.entry), protocol, names),
        )
    };
    [first_caption, second_caption, loss_caption]
}

/// Lists each honest node's first commit at each index, in time order.
fn honest_commits(history: &mut History) -> Vec<Commit> {
    let mut commits = Vec::new();
    let mut applied_indexes = LiteMap::<NodeId, LogIndex>::new();
    for (position, record) in history.records.iter().enumerate() {
        let (Body::AppliedThrough { through, .. }, Some(node)) = (&record.body, record.node) else { continue };
        let previously_applied = applied_indexes.get(&node).copied().unwrap_or_default();
        applied_indexes.insert(node, previously_applied.max(*through));

        let view = history.timeline.view_at(position as u64);
        let Some(state) = view.nodes.get(&node).filter(|state| !state.is_byzantine) else { continue };
        let entries = (previously_applied.0 + 1..=through.0).filter_map(|index| state.entry(LogIndex(index)));
        let full_entries = entries.filter(|entry| entry.kind != EntryKind::Elided);
        commits.extend(full_entries.map(|entry| Commit { at: record.at, node, entry: Arc::clone(entry) }));
    }
    commits
}

/// Pairs the first commit at each index with every later one that has a different content.
fn find_conflicts(commits: &[Commit]) -> Vec<[&Commit; 2]> {
    let mut first_commits = LiteMap::<LogIndex, &Commit>::new();
    let mut conflicts = Vec::new();
    for commit in commits {
        match first_commits.get(&commit.entry.index) {
            None => _ = first_commits.insert(commit.entry.index, commit),
            Some(first) if !is_same_request(&first.entry, &commit.entry) => conflicts.push([*first, commit]),
            Some(_) => {}
        }
    }
    conflicts
}

/// Whether two entries hold the same request. Their terms and log times may differ.
fn is_same_request(left: &Entry, right: &Entry) -> bool {
    left.kind == right.kind && (left.client, left.number) == (right.client, right.number)
}

/// The command of an entry, if it changes the state machine.
fn write_command(entry: &Entry) -> Option<AnyCommand> {
    if entry.kind != EntryKind::Command {
        return None;
    }
    let payload = Payload::decode(&entry.payload)?;
    let Payload::Command { command, .. } = payload else { return None };
    AnyCommand::decode(&command).filter(|command| command.queried_name().is_none())
}

/// The time and the result of the successful response to `request`.
fn successful_response(records: &[Record], request: RequestId) -> Option<(Time, &OperationResult)> {
    records.iter().find_map(|record| match &record.body {
        Body::RequestCompleted { client, number, verdict: Verdict::Ok, result } if (*client, *number) == request => {
            Some((record.at, result))
        }
        _ => None,
    })
}

/// The time at which the client was told that the write in `entry` succeeded.
fn acknowledgement_time(records: &[Record], entry: &Entry) -> Option<Time> {
    write_command(entry)?;
    let (completed_at, _) = successful_response(records, (entry.client, entry.number))?;
    Some(completed_at)
}

/// A committed write that other nodes have replaced with another entry.
struct LostWrite<'a> {
    commit: &'a Commit,
    replacement: &'a Arc<Entry>,
    /// The nodes that commit the replacement and never commit the write.
    replacing_nodes: Vec<NodeId>,
    /// When the client was told that the write succeeded, if it was.
    acknowledged_at: Option<Time>,
    /// The time from which all of this is true.
    at: Time,
}

impl<'a> LostWrite<'a> {
    /// Returns `None` if `commit` is not a write, or if every node that commits `replacement` also commits the write.
    fn find(records: &[Record], commits: &[Commit], commit: &'a Commit, replacement: &'a Arc<Entry>) -> Option<Self> {
        write_command(&commit.entry)?;
        let acknowledged_at = acknowledgement_time(records, &commit.entry);

        let commits_write =
            |node| commits.iter().any(|other| other.node == node && is_same_request(&other.entry, &commit.entry));
        let replaces_write = |other: &&Commit| {
            other.entry.index == replacement.index
                && is_same_request(&other.entry, replacement)
                && !commits_write(other.node)
        };
        let replacing_commits: Vec<&Commit> = commits.iter().filter(replaces_write).collect();

        let at = replacing_commits.last()?.at.max(acknowledged_at.unwrap_or(commit.at));
        let replacing_nodes =
            small_sort::distinct(replacing_commits.iter().map(|replacing_commit| replacing_commit.node));
        Some(Self { commit, replacement, replacing_nodes, acknowledged_at, at })
    }
}

/// Describes the committed write that the most nodes have replaced with another entry. A write whose client was told
/// that it succeeded takes precedence.
fn lost_write_caption(
    records: &[Record],
    commits: &[Commit],
    conflicts: &[[&Commit; 2]],
    names: &Names,
) -> Option<Caption> {
    /// Later conflicts usually follow from the first ones, and each costs a pass over the records.
    const MAX_CONFLICTS: usize = 16;
    let candidates =
        conflicts.iter().take(MAX_CONFLICTS).flat_map(|[first, second]| [(first, second), (second, first)]);
    let losses = candidates.filter_map(|(lost, kept)| LostWrite::find(records, commits, lost, &kept.entry));
    let loss = losses.rev().max_by_key(|loss| (loss.acknowledged_at.is_some(), loss.replacing_nodes.len()))?;

    let LostWrite { commit, replacement, replacing_nodes, acknowledged_at, mut at } = loss;
    let mut text = text::write_lost(
        (commit.node, &commit.entry),
        acknowledged_at.is_some(),
        (&replacing_nodes, replacement),
        names,
    );
    if let Some((read_at, read)) =
        describe_stale_read(records, &commit.entry, acknowledged_at.unwrap_or(commit.at), names)
    {
        at = at.max(read_at);
        text = format!("{text} {read}");
    }
    Some(Caption { at, kind: CaptionKind::Client, text })
}

/// Describes the next operation on the key of the write `lost` from the time `since` on, if it is a read that misses
/// the write.
fn describe_stale_read(records: &[Record], lost: &Entry, since: Time, names: &Names) -> Option<(Time, String)> {
    let AnyCommand::Kv(Operation::Set { key, value }) = write_command(lost)? else { return None };
    let (request, operation) = records.iter().filter(|record| record.at >= since).find_map(|record| {
        let Body::RequestSent { client, number, operation, attempt: 1, .. } = &record.body else { return None };
        (operation.as_kv()?.key() == key).then_some(((*client, *number), operation))
    })?;

    let (at, OperationResult::Value { value: read_value, .. }) = successful_response(records, request)? else {
        return None;
    };
    if !operation.is_read() || read_value.as_ref() == Some(&value) {
        return None;
    }
    let (client, _) = request;
    Some((at, text::read_misses_write(client, &key, read_value.as_deref(), names)))
}
