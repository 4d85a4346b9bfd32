//! The keyframes of a live stream's segments, and their eviction.
//!
//! A keyframe of a busy PBFT cluster holds every batch and certificate, and takes more memory than the records after it.
//! But each segment restates the nodes anyway, so the keyframe of an older segment leaves them out.

use core::ops::Range;

use quorumscope_core::record::Record;
use quorumscope_core::types::NodeId;
use quorumscope_lab::state::{Liveness, NodeView};

use super::{Keyframe, Mark, MarkKind, RECENT_SEGMENTS, Timeline};

/// The running nodes that have restated their state in a segment.
#[derive(Clone, Debug, Default)]
pub(super) struct Restatements {
    nodes: Vec<NodeId>,
    /// The number of records from the segment's start through the last of them.
    record_count: usize,
}

impl Timeline {
    pub(super) fn begin_segment(&mut self, position: usize) {
        // A truncation may have left this segment's keyframe.
        self.keyframes.retain(|keyframe| keyframe.position < position);
        let keyframe = Keyframe::new(position, self.end_view.clone());
        self.keyframes.push(Keyframe { segment: Some(Restatements::default()), begins_segment: true, ..keyframe });

        let mut starts = self.keyframes.iter().filter(|keyframe| keyframe.begins_segment);
        let Some(first_recent) = starts.nth_back(RECENT_SEGMENTS - 1).map(|keyframe| keyframe.position) else { return };
        self.keyframes.retain_mut(|keyframe| {
            if keyframe.position == 0 || keyframe.position >= first_recent {
                return true;
            }
            strip(keyframe);
            keyframe.begins_segment
        });
    }

    pub(super) fn note_restatement(&mut self, node: NodeId, position: usize) {
        let Some(keyframe) = self.keyframes.iter_mut().rfind(|keyframe| keyframe.begins_segment) else { return };
        let was_running = keyframe.view.nodes.get(&node).is_some_and(|node| node.liveness == Liveness::Up);
        if let Some(restatements) = &mut keyframe.segment
            && was_running
            && !restatements.nodes.contains(&node)
        {
            restatements.nodes.push(node);
            restatements.record_count = position + 1 - keyframe.position;
        }
    }

    /// The positions at which the segments of a live stream start, in order.
    pub fn segment_starts(&self) -> impl Iterator<Item = u64> {
        self.keyframes.iter().filter(|keyframe| keyframe.begins_segment).map(|keyframe| keyframe.position as u64)
    }

    /// Replaces the records at `positions` by `gap`. They must end where a segment starts, and not include the header.
    ///
    /// The later records keep their positions in the run, and the earlier ones their positions in the timeline.
    /// Returns `false`, and changes nothing, unless these records are all compressed.
    pub fn replace_with_gap(&mut self, positions: Range<u64>, gap: &Record) -> bool {
        let Range { start, end } = positions;
        if start == 0 || start >= end || end > self.archived_count || !self.segment_starts().any(|start| start == end) {
            return false;
        }
        let Some(archive) = &mut self.archive else { return false };
        archive.replace(self.dropped + start..self.dropped + end, gap);
        let removed_count = end - start - 1;
        self.duplicates.retain(|duplicate| duplicate.run_position >= self.dropped + end);
        self.dropped += removed_count;
        self.archived_count -= removed_count;
        self.cached_views.clear();

        self.keyframes.retain(|keyframe| !(start..end).contains(&(keyframe.position as u64)));
        for keyframe in self.keyframes.iter_mut().filter(|keyframe| keyframe.position as u64 >= end) {
            // No earlier keyframe leads to this one any more.
            if keyframe.position as u64 == end {
                keyframe.valid_from = keyframe.position;
            }
            keyframe.move_back(removed_count as usize);
        }

        self.marks.retain(|mark| !(start + 1..=end).contains(&mark.position));
        let first_later = self.marks.partition_point(|mark| mark.position <= start);
        for mark in &mut self.marks[first_later..] {
            mark.position -= removed_count;
        }
        self.marks.insert(first_later, Mark { at: gap.at, position: start + 1, node: None, kind: MarkKind::Gap });
        // The bands of rotating leaders would grow without bound.
        let gap_end = self.record(start + 1).map_or(gap.at, |record| record.at);
        self.terms.retain(|band| band.from < gap.at || band.to.is_none_or(|to| to > gap_end));
        self.first_open_band = 0;
        true
    }
}

/// Removes the states that the keyframe's segment restates.
fn strip(keyframe: &mut Keyframe) {
    let Some(Restatements { nodes, record_count }) = keyframe.segment.take() else { return };
    keyframe.valid_from = keyframe.position + record_count;
    for (_, node) in keyframe.view.nodes.iter_mut().filter(|(id, _)| nodes.contains(id)) {
        let NodeView { incarnation, clock, is_byzantine, disk, .. } = *node;
        *node = NodeView { liveness: Liveness::Unknown, incarnation, clock, is_byzantine, disk, ..NodeView::default() };
    }
}
