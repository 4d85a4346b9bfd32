//! States what the logs cannot show, so that no claim goes beyond them.

use quorumscope_lab::text::pluralize;

use super::cluster::Cluster;
use super::event::{EventKind, MemberIndex};
use super::leaderless;
use super::leaders::LeaderTerm;
use super::stamp::SECOND;
use crate::time;
use crate::{Analysis, Axis};

/// The maximum length of an excerpt in lines: a few screens.
pub(super) const MAX_EXCERPT_LINES: u64 = 100;
/// The number of members in the smallest cluster that tolerates a failure.
const SMALLEST_CLUSTER: usize = 3;

impl Analysis {
    /// Whether the input is a few lines from part of a cluster, with at most one leader change.
    pub(crate) fn is_excerpt(&self) -> bool {
        !self.coverage.is_empty()
            && self.files.len() == 1
            && self.leaders.len() <= 2
            && self.lines.iter().all(|line| line.number <= MAX_EXCERPT_LINES)
    }
}

impl Cluster {
    /// Whether all events come from a few lines of one file. The absence of a line then shows nothing, and one member
    /// may appear under several names.
    pub fn is_excerpt(&self) -> bool {
        self.events.iter().rev().all(|event| event.line_number <= MAX_EXCERPT_LINES)
            && self.files.iter().all(|&file| file == 0)
    }
}

/// Returns the sentence for [`Analysis::coverage`].
pub(super) fn coverage_caveat(cluster: &Cluster, file_count: usize) -> String {
    if cluster.is_untimed && file_count > 1 {
        return "Without timestamps, only one file was searched for elections; open the others separately.".to_owned();
    }

    let without_info = join_selected_names(cluster, &|member| cluster.lacks_info_lines(member));
    let without_log = join_selected_names(cluster, &|member| !cluster.has_log(member));
    let log_count = cluster.members.iter().filter(|member| member.log.is_some()).count();
    let last_voter_list = cluster.events.iter().rfind(|event| !event.voters.is_empty());
    let is_sole_voter = last_voter_list.is_some_and(|list| list.voters.len() == 1);

    let mut gaps = Vec::new();
    // An anonymous writer may be one of the members that seem to have no log.
    if !without_log.is_empty() && cluster.members.iter().all(|member| !member.is_anonymous) {
        gaps.push(format!("no log of {without_log}"));
    } else if log_count < SMALLEST_CLUSTER && !is_sole_voter {
        gaps.push("only part of the cluster's logs".to_owned());
    } else if !without_log.is_empty() {
        gaps.push(format!("no log that is known to be from {without_log}"));
    }

    if gaps.is_empty() && cluster.events.iter().all(|event| event.kind.is_campaign()) {
        gaps.push("campaigns but no other consensus message, so it may be filtered".to_owned());
    }
    if !without_info.is_empty() {
        gaps.push(format!("no consensus lines at level INFO from {without_info}"));
    }

    if cluster.has_interleaved_logs {
        gaps.push("lines whose writer is unknown".to_owned());
    }
    if gaps.is_empty() {
        String::new()
    } else if cluster.is_excerpt() && !cluster.has_interleaved_logs {
        let levels = if without_info.is_empty() { "" } else { " and lines at level INFO" };
        format!("This rests on a few lines; the logs of any other members{levels} may be missing.")
    } else {
        format!("The input has {}.", gaps.join(", and "))
    }
}

/// Lists the missing information, before any that the parser has reported.
pub(super) fn list_missing_information(cluster: &Cluster, leaders: &[LeaderTerm], analysis: &mut Analysis) {
    // An excerpt obviously lacks most kinds of evidence, so they are not listed.
    let mut sentences =
        if analysis.is_excerpt() { Vec::new() } else { describe_missing_evidence(cluster, leaders, analysis) };

    let without_zone = join_selected_names(cluster, &|member| cluster.members[member].lacks_zone);
    if !without_zone.is_empty() {
        sentences.push(format!("The lines of {without_zone} have no time zone; their local time is shown as UTC."));
    }
    if cluster.events.iter().any(|event| event.is_coarse && event.at % SECOND != 0) {
        sentences.push("Some lines state only whole seconds; their fractions are estimates.".to_owned());
    }

    if !cluster.has_interleaved_logs
        && let Some(last_elected) = leaders.iter().rfind(|leadership| leadership.is_win_logged)
    {
        for member in &cluster.members {
            if let Some(log) = member.log
                && member.has_info_lines
                && log.end < last_elected.started_at - 2 * SECOND
            {
                let name = &member.lane.name;
                let end = cluster.format_time(log.end);
                sentences.push(format!(
                    "The log of {name} ends at {end}, before the last election. If {name} kept running, add the rest."
                ));
            }
        }
    }

    if analysis.leaderless.is_none() {
        for period in
            leaderless::leaderless_periods(cluster, leaders.last()).iter().filter(|period| !period.may_have_ended)
        {
            let name = cluster.name(period.member);
            let start = cluster.format_time(period.first_line.at);
            sentences.push(format!("{name} has no leader from {start} until its log ends, but the others have one."));
        }
    }

    let without_start: Vec<&LeaderTerm> = leaders.iter().filter(|leadership| !leadership.is_win_logged).collect();
    if let Some((first, later)) = without_start.split_first() {
        let name = cluster.name(first.leader);
        let others =
            if later.is_empty() { String::new() } else { format!(" or of {}", pluralize(later.len(), "later leader")) };
        sentences.push(format!("The exact start of a leadership of {name}{others} is unknown."));
    }

    analysis.missing.splice(0..0, sentences);

    if let Some(leadership) = leaders.iter().find(|leadership| leadership.incarnation > 0) {
        let at = time::format(Axis::Wall, leadership.started_at);
        analysis
            .problems
            .push(format!("Terms restart at {at}: the cluster was recreated, or the files are from two clusters."));
    }
}

/// Returns one sentence for each kind of evidence that whole logs should have, but these lack.
fn describe_missing_evidence(cluster: &Cluster, leaders: &[LeaderTerm], analysis: &Analysis) -> Vec<String> {
    let mut sentences = Vec::new();

    let without_log = join_selected_names(cluster, &|member| !cluster.has_log(member));
    if !without_log.is_empty() && !cluster.is_untimed {
        if cluster.members.iter().any(|member| member.is_anonymous) {
            sentences.push(format!("No log is known to be from {without_log}; add those that are missing."));
        } else {
            sentences.push(format!("The input has no log of {without_log}; add it to confirm the causes."));
        }
    }

    if cluster.events.iter().any(|event| event.is_coarse) {
        sentences.push("Some timestamps have only one-second resolution.".to_owned());
    }

    let has_event = |kind: EventKind| cluster.events.iter().any(|event| event.kind == kind);
    let has_votes = has_event(EventKind::GotVote) || !analysis.arrows.is_empty();
    if has_event(EventKind::WonElection) && !has_votes && cluster.members.len() > 1 {
        sentences.push(cluster.format.no_votes_note.to_owned());
    }
    if cluster.members.iter().all(|member| !member.has_info_lines) {
        sentences.push(
            "Elections are logged at level INFO. If the logs contain only warnings, collect them at that level."
                .to_owned(),
        );
    }

    if leaders.is_empty() && analysis.leaderless.is_none() {
        sentences.push("No line names a leader. Members log the leader only when it changes.".to_owned());
    }
    sentences
}

/// Formats the names of the members that `is_selected` accepts.
fn join_selected_names(cluster: &Cluster, is_selected: &dyn Fn(MemberIndex) -> bool) -> String {
    cluster.join_names((0..cluster.members.len()).filter(|&member| is_selected(member)))
}
