//! States what the logs cannot show, so that no claim goes beyond them.

use super::cluster::Cluster;
use super::event::{EventKind, MemberIndex};
use super::leaderless;
use super::leaders::LeaderTerm;
use super::stamp::SECOND;
use crate::time::{self, count};
use crate::{Analysis, Axis, Timestamp};

/// The maximum length of an excerpt in lines: a few screens.
pub(super) const MAX_EXCERPT: u64 = 100;

impl Analysis {
    /// Whether the input is a few lines from part of a cluster, with at most one leader change.
    pub(crate) fn is_excerpt(&self) -> bool {
        !self.coverage.is_empty()
            && self.files.len() == 1
            && self.leaders.len() < 3
            && self.lines.iter().all(|line| line.number <= MAX_EXCERPT)
    }
}

impl Cluster {
    /// Whether all events come from a few lines of one file. The absence of a line then shows nothing, and one member
    /// may appear under several names.
    pub fn is_excerpt(&self) -> bool {
        self.events.iter().rev().all(|event| event.number <= MAX_EXCERPT) && self.files.iter().all(|&file| file == 0)
    }
}

/// Returns the sentence for [`Analysis::coverage`].
pub(super) fn caveat(cluster: &Cluster, files: usize) -> String {
    if cluster.is_untimed && files > 1 {
        return "Without timestamps, only one file was searched for elections; open the others separately.".to_owned();
    }
    let all = 0..cluster.members.len();
    let quiet = cluster.names(all.clone().filter(|&member| cluster.lacks_info(member)));
    let unlogged = cluster.names(all.clone().filter(|&member| cluster.members[member].log.is_none()));
    let logs = cluster.members.iter().filter(|member| member.log.is_some()).count();
    let is_sole_voter =
        cluster.events.iter().rfind(|event| !event.voters.is_empty()).is_some_and(|it| it.voters.len() == 1);
    let mut gaps = Vec::new();
    // An anonymous writer may be one of the members that seem to have no log.
    if !unlogged.is_empty() && cluster.members.iter().all(|member| !member.anonymous) {
        gaps.push(format!("no log of {unlogged}"));
    } else if logs < 3 && !is_sole_voter {
        gaps.push("only part of the cluster's logs".to_owned());
    } else if !unlogged.is_empty() {
        gaps.push(format!("no log that is known to be from {unlogged}"));
    }
    if gaps.is_empty() && cluster.events.iter().all(|event| event.kind.is_campaign()) {
        gaps.push("campaigns but no other consensus message, so it may be filtered".to_owned());
    }
    if !quiet.is_empty() {
        gaps.push(format!("no consensus lines at level INFO from {quiet}"));
    }
    if cluster.mixed {
        gaps.push("lines whose writer is unknown".to_owned());
    }
    if gaps.is_empty() {
        String::new()
    } else if cluster.is_excerpt() && !cluster.mixed {
        let levels = if quiet.is_empty() { "" } else { " and lines at level INFO" };
        format!("This rests on a few lines; the logs of any other members{levels} may be missing.")
    } else {
        format!("The input has {}.", gaps.join(", and "))
    }
}

/// Lists the missing information.
pub(super) fn missing(cluster: &Cluster, leaders: &[LeaderTerm], analysis: &mut Analysis) {
    let members =
        |test: &dyn Fn(MemberIndex) -> bool| cluster.names((0..cluster.members.len()).filter(|&who| test(who)));
    let has = |kind: EventKind| cluster.events.iter().any(|event| event.kind == kind);
    let unlogged = members(&|who| cluster.members[who].log.is_none());
    let zoneless = members(&|who| cluster.members[who].zoneless);
    let zone_note = (!zoneless.is_empty())
        .then(|| format!("The lines of {zoneless} have no time zone; their local time is shown as UTC."));
    let mut sentences = vec![
        (!unlogged.is_empty() && !cluster.is_untimed).then(|| {
            match cluster.members.iter().any(|member| member.anonymous) {
                true => format!("No log is known to be from {unlogged}; add those that are missing."),
                false => format!("The input has no log of {unlogged}; add it to confirm the causes."),
            }
        }),
        cluster
            .events
            .iter()
            .any(|event| event.coarse)
            .then(|| "Some timestamps have only one-second resolution.".to_owned()),
        (has(EventKind::Won) && !has(EventKind::GotVote) && analysis.arrows.is_empty() && cluster.members.len() > 1)
            .then(|| cluster.reader.without_votes.to_owned()),
        cluster.members.iter().all(|member| !member.has_info).then(|| {
            "Elections are logged at level INFO. If the logs contain only warnings, collect them at that level."
                .to_owned()
        }),
        (leaders.is_empty() && analysis.leaderless.is_none())
            .then(|| "No line names a leader. Members log the leader only when it changes.".to_owned()),
    ];
    // It goes without saying that a few lines lack all of this.
    if analysis.is_excerpt() {
        sentences.clear();
    }
    sentences.push(zone_note);
    if cluster.events.iter().any(|event| event.coarse && event.at % SECOND != 0) {
        sentences.push(Some("Some lines state only whole seconds; their fractions are estimates.".to_owned()));
    }
    let election =
        leaders.iter().rfind(|led| led.won && !cluster.mixed).map_or(Timestamp::MIN, |led| led.from - 2 * SECOND);
    sentences.extend(cluster.members.iter().enumerate().map(|(who, member)| {
        let (_, last) = member.log.filter(|&(_, last)| last < election && member.has_info)?;
        let (name, last) = (cluster.name(who), cluster.time(last));
        Some(format!(
            "The log of {name} ends at {last}, before the last election. If {name} kept running, add the rest."
        ))
    }));
    for alone in
        leaderless::periods(cluster, leaders.last()).iter().filter(|it| !it.open && analysis.leaderless.is_none())
    {
        let (name, since) = (cluster.name(alone.member), cluster.time(alone.first.at));
        sentences.push(Some(format!("{name} has no leader from {since} until its log ends, but the others have one.")));
    }
    let unseen: Vec<&LeaderTerm> = leaders.iter().filter(|led| !led.won).collect();
    sentences.push(unseen.first().map(|first| {
        let (name, more) = (cluster.name(first.leader), unseen.len() - 1);
        let more = if more > 0 { format!(" or of {}", count(more, "later leader")) } else { String::new() };
        format!("The exact start of a leadership of {name}{more} is unknown.")
    }));
    analysis.missing.splice(0..0, sentences.into_iter().flatten());
    if let Some(first) = leaders.iter().find(|led| led.life > 0) {
        let at = time::format(Axis::Wall, first.from);
        analysis
            .problems
            .push(format!("Terms restart at {at}: the cluster was recreated, or the files are from two clusters."));
    }
}
