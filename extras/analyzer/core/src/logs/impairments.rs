//! Explains why a member is stuck or failing, apart from any leader change.
//!
//! The evidence is an error that states its cause, a period in which a member campaigns while the leader stays, or a
//! connection that keeps failing. A fault that lasts until the input ends is reported whatever else the logs show.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::build::{Quotes, capitalize_placeholder, lane_id};
use super::cause::Finding;
use super::cluster::Cluster;
use super::coverage::MAX_EXCERPT_LINES;
use super::event::{Event, EventKind, Failure, MemberIndex};
use super::graph::{ConnectivityGraph, PartitionSides, time_span_us};
use super::incident::{MAX_DETECTION_TIME, MAX_SCANNED_EVENTS};
use super::leaderless::{self, format_occurrences};
use super::leaders::LeaderTerm;
use super::persistence::{
    DELAY_KINDS, MAX_PAUSE, finds_leader_after, has_passed, is_final_crash, lasting_since, lasts_until_end,
    warning_lasts_until_end,
};
use super::servers::ServerEvent;
use super::stamp::SECOND;
use super::system::System;
use super::warnings::{Template, WarningGroup, Weight, condition, quotable_message, states_blocking_error};
use crate::time::format_duration;
use crate::{Analysis, Cause, Impairment, Level, Timestamp};

/// The maximum number of impairments of each kind.
const MAX_PER_KIND: usize = 12;

/// A member counts as isolated if it is without its leader for longer than this.
const MIN_ISOLATION_TIME: i64 = 2 * SECOND;

/// The advice for a fatal line that states no known condition.
pub(super) const FATAL_ERROR_ADVICE: &str =
    "Start from the fatal error, and read the lines just before it in the same log.";

/// The advice if errors without a known condition are the only lead.
pub(super) const UNEXPLAINED_ERROR_ADVICE: &str =
    "No rule explains the quoted errors. Start from what they say, and read the lines around them in the whole log.";

/// A finding whose first line is by the member concerned, and the advice for it.
pub(super) struct Diagnosis<'a> {
    pub finding: Finding<'a>,
    pub advice: String,
}

/// Adds the impairments. `analysis` must have its leaders and its `leaderless` finding.
///
/// If that finding has no advice, it gets that of the first impairment.
pub(super) fn add_impairments(cluster: &Cluster, leaders: &[LeaderTerm], quotes: &mut Quotes, analysis: &mut Analysis) {
    let lacks_advice = analysis.leaderless.as_ref().is_some_and(|leaderless| leaderless.advice.is_empty());
    let mut diagnoses = diagnose_members(cluster, leaders, analysis);
    if lacks_advice && let Some(leaderless) = &mut analysis.leaderless {
        leaderless.advice = match diagnoses.first() {
            Some(diagnosis) => diagnosis.advice.clone(),
            None if cluster.warnings.has_uninterpreted(Level::Error) => UNEXPLAINED_ERROR_ADVICE.to_owned(),
            None => System::detect(cluster).quorum_advice(),
        };
    }

    drop_quoted_exceptions(&mut diagnoses);
    for diagnosis in diagnoses {
        add_unless_reported(cluster, diagnosis, quotes, analysis);
    }
}

/// Returns the diagnoses, the most severe first. Weaker evidence counts only if nothing better explains the logs.
fn diagnose_members<'a>(cluster: &'a Cluster, leaders: &'a [LeaderTerm], analysis: &Analysis) -> Vec<Diagnosis<'a>> {
    let is_uneventful = analysis.leaderless.is_none() && leaders.iter().all(|leadership| leadership.ended_at.is_none());
    let has_reason = analysis.leaderless.as_ref().is_some_and(|leaderless| !leaderless.advice.is_empty());
    let has_cause =
        analysis.leaders.iter().flat_map(|leadership| &leadership.ending).any(|ending| ending.cause != Cause::Unknown);
    // Partial logs rarely show a cause, so the problems that their lines state are the best clue.
    let needs_clue = !analysis.coverage.is_empty() && leaders.len() <= 2 && !has_reason && !has_cause;

    // A fault that has passed may still explain the loss of a leader.
    let is_stable = is_uneventful && diagnose_unnamed_leader_loss(cluster).is_none();
    let diagnose_clues = |min_weight| {
        diagnose_warnings(cluster, &analysis.files, &|template, group| {
            template.weight() >= Some(min_weight) && !(is_stable && has_passed(cluster, template, group))
        })
    };

    // 1. Errors that stop a member.
    let mut diagnoses = diagnose_warnings(cluster, &analysis.files, &|template, group| {
        template.is_blocking() || is_final_crash(cluster, template, group)
    });
    let has_removal = diagnoses.iter().any(|diagnosis| diagnosis.finding.cause == Cause::ConfigurationChange);
    if !has_removal && let Some(removal) = diagnose_removed_member(cluster) {
        diagnoses.push(removal);
    }

    // 2. Members that are cut off or stuck.
    let isolations = diagnose_isolated_members(cluster, leaders, analysis);
    if !isolations.is_empty() {
        diagnoses.extend(isolations);
    } else if is_uneventful || needs_clue {
        if is_uneventful {
            if leaders.is_empty()
                && let Some(loss) = diagnose_unnamed_leader_loss(cluster)
            {
                diagnoses.push(loss);
            }
            diagnoses.extend(leaderless::diagnose_stuck_members(cluster, leaders.last()));
        }
        diagnoses.extend(diagnose_failing_connections(cluster, needs_clue, is_stable));
        if needs_clue {
            diagnoses.extend(diagnose_clues(Weight::Fault));
        }
        diagnoses.extend(leaderless::diagnose_rejected_candidates(
            cluster,
            leaders.last(),
            needs_clue && diagnoses.is_empty(),
        ));
        // Complete logs without a leader change show that a delay did no harm.
        if needs_clue {
            diagnoses.extend(DELAY_KINDS.into_iter().filter_map(|kind| diagnose_delays_of_kind(cluster, kind)));
        }
    }

    // 3. Faults that last until the input ends.
    for fault in diagnose_lasting_faults(cluster, leaders, analysis) {
        if !diagnoses.iter().any(|diagnosis| does_partition_explain(cluster, &diagnosis.finding, &fault.finding)) {
            diagnoses.push(fault);
        }
    }

    // 4. Symptoms that no fault accounts for.
    if needs_clue && diagnoses.is_empty() {
        diagnoses = diagnose_clues(Weight::Symptom);
    }
    if analysis.leaderless.is_none() {
        for symptom in diagnose_lasting_symptoms(cluster, leaders, analysis) {
            if !diagnoses.iter().any(|diagnosis| explains_symptom(cluster, &diagnosis.finding, &symptom.finding)) {
                diagnoses.push(symptom);
            }
        }
    }
    diagnoses
}

/// Whether `partition` is a lasting partition that accounts for `fault`: for the campaigns and failed connections of
/// the member that it isolates, but not for its warnings, disk or clock.
fn does_partition_explain(cluster: &Cluster, partition: &Finding, fault: &Finding) -> bool {
    let member_of = |finding: &Finding| finding.lines.first().map(|line| line.writer);
    let is_unrelated = fault
        .lines
        .iter()
        .all(|line| matches!(line.kind, EventKind::Identity | EventKind::SlowSync | EventKind::ClockDrift));
    !is_unrelated
        && partition.sides.is_some()
        && member_of(partition) == member_of(fault)
        && is_finding_lasting(cluster, partition)
}

/// Drops the diagnoses of Java exceptions that another diagnosis quotes as the reason for a connection failure.
fn drop_quoted_exceptions(diagnoses: &mut Vec<Diagnosis>) {
    let lines = diagnoses.iter().flat_map(|diagnosis| &diagnosis.finding.lines).copied();
    let failures: Vec<&Event> = lines.filter(|line| line.kind == EventKind::PeerUnreachable).collect();
    let is_quoted = |line: &&Event| failures.iter().any(|failure| is_exception_of(line, failure));
    diagnoses.retain(|diagnosis| !diagnosis.finding.lines.iter().any(is_quoted));
}

/// Adds an impairment, unless an earlier one or the end of a leadership already covers its lines.
fn add_unless_reported(cluster: &Cluster, diagnosis: Diagnosis, quotes: &mut Quotes, analysis: &mut Analysis) {
    let Diagnosis { mut finding, mut advice } = diagnosis;
    let Some(&first_line) = finding.lines.first() else { return };
    let is_lasting = is_finding_lasting(cluster, &finding);
    if is_lasting {
        finding.explanation += " This continues until the input ends.";
    }

    let lines = quotes.quote_all(finding.lines);
    let is_repeated = analysis.impairments.iter().any(|earlier| lines.iter().all(|line| earlier.lines.contains(line)));
    let is_known_ending = analysis.leaders.iter().any(|leadership| {
        let Some(ending) = &leadership.ending else { return false };
        let is_same_removal =
            ending.cause == Cause::ConfigurationChange && leadership.leader == lane_id(first_line.writer);
        ending.cause == finding.cause && (is_same_removal || lines.iter().all(|line| ending.lines.contains(line)))
    });
    if is_repeated || is_known_ending {
        return;
    }

    capitalize_placeholder(&mut finding.explanation);
    capitalize_placeholder(&mut advice);
    let is_member = first_line.writer < cluster.members.len();
    analysis.impairments.push(Impairment {
        lane: if is_member { Some(lane_id(first_line.writer)) } else { None },
        at: first_line.at,
        cause: finding.cause,
        is_confirmed: finding.is_confirmed,
        is_lasting,
        explanation: finding.explanation,
        advice,
        sides: finding.sides.as_ref().map(PartitionSides::lanes).unwrap_or_default(),
        lines,
    });
}

/// Whether `line` is the Java exception that the parser has appended to `failure` as its reason.
fn is_exception_of(line: &Event, failure: &Event) -> bool {
    line.writer == failure.writer && line.text.len() < failure.text.len() && failure.text.ends_with(&*line.text)
}

fn is_finding_lasting(cluster: &Cluster, finding: &Finding) -> bool {
    finding.lines.iter().any(|line| lasts_until_end(cluster, line))
}

/// Reports the faults that last until the input ends.
fn diagnose_lasting_faults<'a>(
    cluster: &'a Cluster,
    leaders: &[LeaderTerm],
    analysis: &Analysis,
) -> Vec<Diagnosis<'a>> {
    let mut diagnoses = diagnose_warnings(cluster, &analysis.files, &|template, group| {
        template.weight() == Some(Weight::Fault) && warning_lasts_until_end(cluster, template, group)
    });
    // The finding that there is no leader already lists campaigns and failed connections.
    if analysis.leaderless.is_none() {
        diagnoses.extend(leaderless::diagnose_stuck_members(cluster, leaders.last()));
        diagnoses.extend(diagnose_failing_connections(cluster, false, false));
        diagnoses.extend(leaderless::diagnose_rejected_candidates(cluster, leaders.last(), false));
    }
    for kind in [EventKind::SlowSync, EventKind::LateHeartbeat, EventKind::ClockDrift] {
        diagnoses.extend(diagnose_lasting_delays(cluster, kind));
    }
    diagnoses.retain(|diagnosis| is_finding_lasting(cluster, &diagnosis.finding));
    diagnoses
}

/// Reports the lasting problems that another fault may have caused, the most telling first.
fn diagnose_lasting_symptoms<'a>(
    cluster: &'a Cluster,
    leaders: &[LeaderTerm],
    analysis: &Analysis,
) -> Vec<Diagnosis<'a>> {
    let mut diagnoses = leaderless::diagnose_rejected_candidates(cluster, leaders.last(), true);
    diagnoses.extend(leaderless::diagnose_members_without_leader(cluster, leaders.last()));
    diagnoses.extend(diagnose_lasting_delays(cluster, EventKind::PeerSilent));
    diagnoses.extend(diagnose_lasting_delays(cluster, EventKind::SlowRequest));
    diagnoses.extend(diagnose_warnings(cluster, &analysis.files, &|template, group| {
        template.weight() == Some(Weight::Symptom) && warning_lasts_until_end(cluster, template, group)
    }));
    diagnoses.retain(|diagnosis| is_finding_lasting(cluster, &diagnosis.finding));
    diagnoses.truncate(MAX_PER_KIND);
    diagnoses
}

/// Whether `finding` is a lasting fault that involves the member which `symptom` is about.
fn explains_symptom(cluster: &Cluster, finding: &Finding, symptom: &Finding) -> bool {
    let Some(first) = symptom.lines.first() else { return false };
    let member = first.peer.unwrap_or(first.writer);
    finding.lines.iter().any(|line| line.writer == member || line.peer == Some(member))
        && is_finding_lasting(cluster, finding)
}

/// Reports each member whose delays of one `kind` last until the input ends. Its earlier incidents do not count.
fn diagnose_lasting_delays(cluster: &Cluster, kind: EventKind) -> Vec<Diagnosis<'_>> {
    let diagnose_member = |member: MemberIndex| {
        let mut start_by_peer = BTreeMap::new();
        let mut delays = Vec::new();
        for event in cluster.events_before(member, i64::MAX).filter(|event| event.kind == kind) {
            let start = start_by_peer.entry(event.peer).or_insert_with(|| lasting_since(cluster, event));
            if start.is_some_and(|start| start <= event.at) {
                delays.push(event);
            }
        }
        delays.reverse();
        diagnose_longest_delay(cluster, &delays)
    };
    (0..cluster.members.len()).filter_map(diagnose_member).take(MAX_PER_KIND).collect()
}

/// Returns the cause that a line with this template states.
pub(super) fn stated_cause(template: &Template) -> Cause {
    match template.condition.map_or(Cause::LoggedError, |condition| condition.cause) {
        Cause::LoggedError if template.level == Level::Fatal => Cause::FatalError,
        cause => cause,
    }
}

/// How informative a group of warnings is. A greater value is better, and the earlier fields matter more.
#[derive(PartialEq, PartialOrd)]
struct GroupRank {
    is_fatal: bool,
    is_lasting: bool,
    level: Level,
    is_by_member: bool,
    has_indexes: bool,
    earliest_first: Reverse<Timestamp>,
}

/// Reports the groups of warnings that `is_wanted` selects, one per member and condition.
fn diagnose_warnings<'a>(
    cluster: &'a Cluster,
    files: &[String],
    is_wanted: &dyn Fn(&Template, &WarningGroup) -> bool,
) -> Vec<Diagnosis<'a>> {
    let is_single_excerpt =
        cluster.is_excerpt() && cluster.members.iter().filter(|member| member.log.is_some()).count() == 1;
    let rank = |template: &Template, group: &WarningGroup| GroupRank {
        is_fatal: template.level == Level::Fatal,
        is_lasting: warning_lasts_until_end(cluster, template, group),
        level: template.level,
        is_by_member: group.first_line.writer < cluster.members.len(),
        has_indexes: parse_commit_and_applied(&group.first_line).is_some(),
        earliest_first: Reverse(group.first_line.at),
    };

    // Keep the most informative group for each writer and condition.
    let mut best_groups = BTreeMap::<_, (&Template, &WarningGroup)>::new();
    for (template, group) in cluster.warnings.groups() {
        if !is_wanted(template, group) {
            continue;
        }
        // In an excerpt, a line of an unknown writer often repeats a member's line.
        let writer = if is_single_excerpt { None } else { Some(group.first_line.writer) };
        let key = (writer, template.condition.map(|condition| condition.description));
        let (best_template, best_group) = *best_groups.entry(key).or_insert((template, group));
        if rank(template, group) > rank(best_template, best_group) {
            best_groups.insert(key, (template, group));
        }
    }

    let mut groups: Vec<_> = best_groups.into_values().collect();
    groups.sort_by_key(|(template, group)| {
        (template.weight() != Some(Weight::Blocking), template.rank(), group.first_line.at)
    });
    groups.truncate(MAX_PER_KIND);
    groups.into_iter().map(|(template, group)| diagnose_warning(cluster, files, template, group)).collect()
}

fn diagnose_warning<'a>(
    cluster: &Cluster,
    files: &[String],
    template: &Template,
    group: &'a WarningGroup,
) -> Diagnosis<'a> {
    let name = match cluster.members.get(group.first_line.writer) {
        Some(member) => member.lane.name.clone(),
        None => format!("A process in {}", files[group.origin.file]),
    };
    let problem = match (template.level, template.condition) {
        (Level::Fatal, Some(condition)) => format!("{}, as a fatal error", condition.description),
        (_, Some(condition)) => condition.description.to_owned(),
        (_, None) => "a fatal error".to_owned(),
    };

    let occurrence = match group.count {
        1 if group.origin.is_timed && group.first_line.line_number > MAX_EXCERPT_LINES => {
            format!(" at {}", cluster.format_time(group.first_line.at))
        }
        1 => String::new(),
        count => format!(" in at least {count} lines, such as"),
    };
    let quotation = format!(
        "{name} logged {problem}{occurrence}: “{}”.",
        quotable_message(&group.first_line).trim_end_matches('.')
    );
    let explanation = describe_stalled_apply(&name, group).unwrap_or(quotation);

    let mut advice = template.condition.map_or(FATAL_ERROR_ADVICE, |condition| condition.advice).to_owned();
    if template.weight() == Some(Weight::Symptom) && cluster.warnings.has_uninterpreted(Level::Warning) {
        advice.insert_str(0, "This is a symptom; another warning may state its cause.  ");
    }
    let lines = [Some(&group.first_line), Some(&group.last_line)];
    Diagnosis { finding: Finding::new(stated_cause(template), true, explanation, lines), advice }
}

/// Returns the commit index and the applied index, if a line has both.
fn parse_commit_and_applied(line: &Event) -> Option<(u64, u64)> {
    number_after(&line.text, "commit ").zip(number_after(&line.text, "applied "))
}

fn number_after(text: &str, key: &str) -> Option<u64> {
    let (_, rest) = text.split_once(key)?;
    rest.split(|c: char| !c.is_ascii_digit()).next()?.parse().ok()
}

/// Returns `SERVER - GROUP` from the prefix `RAFT [SERVER - GROUP]` of a NATS line.
fn nats_raft_label(line: &Event) -> Option<&str> {
    let (_, rest) = line.text.split_once("RAFT [")?;
    let (label, _) = rest.split_once(']')?;
    Some(label)
}

/// Describes a member whose applied index is the same in the first and the last line of `group`.
fn describe_stalled_apply(name: &str, group: &WarningGroup) -> Option<String> {
    let (old_commit, old_applied) = parse_commit_and_applied(&group.first_line)?;
    let (commit, applied) = parse_commit_and_applied(&group.last_line)?;
    let is_stalled = applied == old_applied && commit > applied;
    let label = nats_raft_label(&group.first_line);
    let elapsed = group.last_line.at - group.first_line.at;
    if !is_stalled || label != nats_raft_label(&group.last_line) || !group.origin.is_timed || elapsed <= 0 {
        return None;
    }

    let raft_group = match label.and_then(|label| label.rsplit(' ').next()) {
        Some("_meta_") => " in the metadata group".to_owned(),
        Some(group_name) => format!(" in group {group_name}"),
        None => String::new(),
    };
    let period = format_duration(elapsed);
    let verb = if commit > old_commit { "rises to" } else { "is" };
    Some(format!(
        "{name} has applied nothing{raft_group} for {period}. It stays at index {applied}, while the commit index \
         {verb} {commit}."
    ))
}

/// Reports a member that starts after its removal, or whose removal is all that its log shows.
fn diagnose_removed_member(cluster: &Cluster) -> Option<Diagnosis<'_>> {
    let removal = cluster.events.iter().rfind(|event| event.kind == EventKind::RemovedSelf)?;
    let has_role = |event: &Event| matches!(event.kind, EventKind::WonElection | EventKind::FollowsLeader);
    let mut events_since_start =
        cluster.events_before(removal.writer, removal.at).take_while(|event| event.kind != EventKind::Started);
    if events_since_start.any(has_role)
        || cluster.events_since(removal.writer, removal.at).any(|event| event.kind.sets_role())
    {
        return None;
    }

    let explanation = format!(
        "{} logged at {} that it was removed from the cluster.",
        cluster.name(removal.writer),
        cluster.format_time(removal.at)
    );
    let advice = "If it should be a member, add it to the cluster again.".to_owned();
    Some(Diagnosis { finding: Finding::new(Cause::ConfigurationChange, true, explanation, [Some(removal)]), advice })
}

/// Reports the partitions that left the leader with a quorum, latest first.
fn diagnose_isolated_members<'a>(
    cluster: &'a Cluster,
    leaders: &'a [LeaderTerm],
    analysis: &Analysis,
) -> Vec<Diagnosis<'a>> {
    let mut diagnoses = Vec::new();
    if !cluster.format.logs_vote_requests || cluster.has_interleaved_logs || cluster.is_untimed {
        return diagnoses;
    }

    for (leadership, reported_leadership) in leaders.iter().zip(&analysis.leaders).rev().take(MAX_SCANNED_EVENTS) {
        let end = leadership.ended_at.unwrap_or(analysis.end);
        let leader_survives = reported_leadership.ending.as_ref().is_none_or(|ending| ending.cause == Cause::Disrupted);
        let first_index = cluster.events.partition_point(|event| event.at < leadership.started_at);
        let mut explained_until = leadership.started_at;

        for loss in cluster.events[first_index..].iter().take_while(|event| event.at < end) {
            let is_new_loss = loss.kind == EventKind::LostLeader
                && loss.leader == Some(leadership.leader)
                && loss.at >= explained_until;
            if !is_new_loss || diagnoses.len() == MAX_PER_KIND {
                continue;
            }

            // The member is isolated until it follows a leader again, or at least until its last campaign.
            let later_events = || {
                cluster.events_since(loss.writer, loss.at).take(MAX_SCANNED_EVENTS).take_while(|event| event.at < end)
            };
            let recovery = later_events().find(|event| event.kind == EventKind::FollowsLeader);
            let last_line = if recovery.is_none() && leader_survives {
                later_events().filter(|event| event.kind.is_campaign()).last()
            } else {
                recovery
            };

            if last_line.is_some_and(|line| line.at > loss.at + MIN_ISOLATION_TIME) {
                explained_until = recovery.map_or(end, |recovery| recovery.at);
                if let Some(diagnosis) = diagnose_isolation(cluster, leadership, loss, recovery) {
                    diagnoses.push(diagnosis);
                }
            }
        }
    }
    diagnoses
}

/// Diagnoses the partition between `loss`, in which a follower loses its leader, and its `recovery`.
fn diagnose_isolation<'a>(
    cluster: &'a Cluster,
    leadership: &'a LeaderTerm,
    loss: &'a Event,
    recovery: Option<&'a Event>,
) -> Option<Diagnosis<'a>> {
    let graph = ConnectivityGraph::new(cluster, leadership, None, (loss.at - SECOND).max(leadership.started_at + 1));
    let sides = graph.partition_sides()?;
    // A member that was removed, or whose connections are rejected, campaigns too.
    let is_excluded = |event: &Event| {
        let is_rejected =
            matches!(event.failure, Failure::Certificate | Failure::ClusterIdMismatch | Failure::NameResolution);
        (event.kind == EventKind::MemberRemoved || is_rejected)
            && (event.peer == Some(loss.writer) || event.writer == loss.writer)
    };
    let nearby_events = |member| {
        cluster
            .events_since(member, loss.at - MAX_DETECTION_TIME)
            .take(MAX_SCANNED_EVENTS)
            .take_while(|event| event.at < loss.at + MAX_DETECTION_TIME)
    };

    if nearby_events(leadership.leader).chain(nearby_events(loss.writer)).any(is_excluded) {
        return None;
    }
    let name = cluster.name(loss.writer);
    let leader = cluster.name(leadership.leader);
    let mut explanation = format!(
        "{name} stopped hearing from the leader {leader} at {}, and campaigned without success.",
        cluster.format_time(loss.at)
    );

    if let Some(recovery) = recovery {
        explanation += &format!(" It had a leader again {} later.", format_duration(recovery.at - loss.at));
    }
    let inbound_messages = graph.delivery_evidence(&sides.far_side, &[leadership.leader]);
    let cause = if time_span_us(&inbound_messages) >= SECOND { Cause::OneWayCut } else { Cause::NetworkCut };
    if cause == Cause::OneWayCut {
        explanation += &format!(" {leader} still received vote requests from that side.");
    }

    explanation = format!("{explanation} {}", sides.describe(cluster));
    // A follower that kept its leader shows that the leader was still sending heartbeats.
    let is_confirmed =
        sides.leader_side.len() + sides.bridges.len() > 1 + sides.possible_bridges.len() && !cluster.has_rough_clocks;
    let witness = graph.delivery_evidence(&sides.far_side, &sides.bridges).last().or(inbound_messages.last()).copied();
    let advice = format!("Check the links, routes and firewall rules between {name} and {leader} on the peer port.");
    let lines = [Some(loss), witness, recovery];
    Some(Diagnosis {
        finding: Finding { sides: Some(sides), ..Finding::new(cause, is_confirmed, explanation, lines) },
        advice,
    })
}

/// Reports a follower that lost a leader which no line names.
fn diagnose_unnamed_leader_loss(cluster: &Cluster) -> Option<Diagnosis<'_>> {
    let loss = cluster.events.iter().rfind(|event| event.kind == EventKind::LostLeader && event.leader.is_none())?;
    let reason = match loss.failure {
        Failure::Other => String::new(),
        _ => format!(": {}", loss.describe_failure()),
    };
    let mut explanation =
        format!("{} lost its leader at {}{reason}.", cluster.name(loss.writer), cluster.format_time(loss.at));
    let nearby_events =
        cluster.events_since(loss.writer, loss.at - SECOND).take_while(|event| event.at <= loss.at + SECOND);
    let broken_channels: Vec<&Event> =
        nearby_events.filter(|event| event.kind == EventKind::Specific(ServerEvent::ChannelBroken)).collect();
    let peers = BTreeSet::from_iter(broken_channels.iter().filter_map(|event| event.peer));
    if peers.len() == 1 {
        explanation += &format!(
            " That was probably {}, whose election connection broke at the same time.",
            cluster.join_names(peers)
        );
    }

    let advice = match condition::find_in_message(&loss.text) {
        Some(condition) if loss.failure == Failure::Other => condition.advice,
        _ => "Start from any reason in that line, then read the leader's log for a restart, a stall or a lost quorum.",
    };
    let lines = [Some(loss), broken_channels.first().copied()];
    Some(Diagnosis { finding: Finding::new(Cause::Unknown, false, explanation, lines), advice: advice.to_owned() })
}

/// Reports the connections that fail up to the end of a member's log. If `is_thorough` is set, also those that
/// failed before it won an election. If `is_stable` is set, no leader was lost, so a connection that was refused before
/// the member found its leader is part of an ordinary start.
fn diagnose_failing_connections<'a>(cluster: &'a Cluster, is_thorough: bool, is_stable: bool) -> Vec<Diagnosis<'a>> {
    let system = System::detect(cluster);
    let mut diagnoses = Vec::new();
    for member in 0..cluster.members.len() {
        let Some(log) = cluster.members[member].log else { continue };
        let mut failures = final_failures(cluster, member, log.end);
        if !is_thorough {
            // The member cannot have won an election without reaching anyone.
            failures.retain(|_, line| {
                !cluster.events_since(member, line.last_at + SECOND).any(|event| event.kind == EventKind::WonElection)
            });
        }

        if is_stable {
            failures.retain(|_, line| !(line.is_refused && finds_leader_after(cluster, line)));
        }

        // Report the peers with the same error together, the most specific error first.
        let mut failures_by_error = BTreeMap::<_, BTreeMap<_, _>>::new();
        for (peer, line) in failures {
            let key = (line.failure == Failure::Other, Reverse(line.failure), line.describe_failure());
            failures_by_error.entry(key).or_default().insert(peer, line);
        }

        diagnoses.extend(
            failures_by_error.into_values().filter_map(|failures| diagnose_failures(cluster, &system, failures)),
        );
        if diagnoses.len() >= MAX_PER_KIND {
            break;
        }
    }
    diagnoses.truncate(MAX_PER_KIND);
    diagnoses
}

/// Returns, for each peer, the connection failure of `member` that nothing resolves or explains by `log_end`.
fn final_failures(cluster: &Cluster, member: MemberIndex, log_end: Timestamp) -> BTreeMap<MemberIndex, &Event> {
    let mut failures = leaderless::unreachable_peers(cluster, member, log_end - 2 * MAX_DETECTION_TIME);
    // After a long backoff, the last attempt may be minutes before the end.
    for (peer, line) in leaderless::unreachable_peers(cluster, member, log_end - MAX_PAUSE) {
        if lasts_until_end(cluster, line) {
            failures.entry(peer).or_insert(line);
        }
    }

    failures.retain(|&peer, line| {
        let peer_was_removed =
            cluster.events.iter().any(|event| event.kind == EventKind::MemberRemoved && event.peer == Some(peer));
        let peer_kept_running =
            cluster.members[peer].log.is_some_and(|log| log.end > line.last_at + MAX_DETECTION_TIME / 2);
        let peer_has_started = cluster.events_since(peer, line.last_at).any(|event| event.kind.sets_role());
        let is_resolved = peer_has_started || (line.failure == Failure::Closed && peer_kept_running);
        !peer_was_removed && !is_resolved && !states_blocking_error(&line.text)
    });
    failures
}

/// Diagnoses one member's connection failures with the same error, given by peer.
fn diagnose_failures<'a>(
    cluster: &Cluster,
    system: &System,
    failures: BTreeMap<MemberIndex, &'a Event>,
) -> Option<Diagnosis<'a>> {
    let &example = failures.values().next()?;
    let is_similar = |event: &&Event| {
        event.kind == EventKind::PeerUnreachable
            && event.describe_failure() == example.describe_failure()
            && event.peer.is_some_and(|peer| failures.contains_key(&peer))
    };
    let count =
        cluster.events_before(example.writer, i64::MAX).filter(is_similar).map(|event| event.count as usize).sum();

    let name = cluster.name(example.writer);
    let peers = cluster.join_names(failures.keys().copied());
    let is_unclassified = example.failure == Failure::Other;
    let error = if is_unclassified {
        format!("“{}”", quotable_message(example))
    } else {
        example.describe_failure().to_owned()
    };
    let verb = example.failure.verb_phrase(example.is_refused);
    let explanation = format!("{name} logged at least {} that it {verb} {peers}: {error}.", format_occurrences(count));

    let advice = if is_unclassified && let Some(condition) = condition::find_in_message(&example.text) {
        condition.advice.to_owned()
    } else {
        system.connection_advice(example.failure, example.is_refused, name, &peers)
    };
    let lines = failures.into_values().map(Some);
    Some(Diagnosis { finding: Finding::new(Cause::LoggedError, true, explanation, lines), advice })
}

/// Reports the longest delay of one `kind` in the whole input.
fn diagnose_delays_of_kind(cluster: &Cluster, kind: EventKind) -> Option<Diagnosis<'_>> {
    let delays: Vec<&Event> = cluster.events.iter().filter(|event| event.kind == kind).collect();
    diagnose_longest_delay(cluster, &delays)
}

/// Reports the longest of `delays`, which are events of one kind.
fn diagnose_longest_delay<'a>(cluster: &Cluster, delays: &[&'a Event]) -> Option<Diagnosis<'a>> {
    let longest_duration = |event: &Event| event.duration.max(event.longest_merged);
    let worst =
        delays.iter().copied().max_by_key(|event| longest_duration(event)).filter(|event| event.duration > 0)?;
    let member_delays = delays.iter().filter(|event| event.writer == worst.writer);
    let count = member_delays.clone().map(|event| event.count as usize).sum();
    let name = cluster.name(worst.writer);
    let amount = format_duration(longest_duration(worst));
    let peers = cluster.join_names(member_delays.filter_map(|event| event.peer));
    let peers = if peers.is_empty() { "a peer" } else { &peers };
    let disk_tools = System::detect(cluster).disk_tools;
    let overload_advice = format!("Check the disk with {disk_tools}, then CPU load, the network and large requests.");
    let (cause, problem, advice) = match worst.kind {
        EventKind::ClockDrift => (
            Cause::Clock,
            format!("a clock offset to {peers} of up to {amount}"),
            "Check time synchronization on all members. A delayed probe also appears as an offset.".to_owned(),
        ),
        EventKind::SlowSync => (
            Cause::SlowDisk,
            format!("a slow disk sync, taking up to {amount}"),
            format!("Slow syncs delay commits and can cause elections. Look at {disk_tools} on that host."),
        ),
        EventKind::PeerSilent => (
            Cause::LoggedError,
            format!("that it had not heard from {peers} for up to {amount}"),
            format!("Check for a stall on {name}, an outage or a stall of {peers}, and network faults."),
        ),
        EventKind::LateHeartbeat => {
            (Cause::LoggedError, format!("a heartbeat that was late by up to {amount}"), overload_advice)
        }
        _ => (
            Cause::LoggedError,
            format!("a slow request, taking up to {amount}"),
            format!("Check that there was a leader with a quorum. {overload_advice}"),
        ),
    };
    let explanation = format!("{name} logged {problem} (at least {}).", format_occurrences(count));
    Some(Diagnosis { finding: Finding::new(cause, true, explanation, [Some(worst)]), advice })
}
