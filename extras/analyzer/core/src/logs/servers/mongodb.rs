//! Log patterns for MongoDB 8.0 replica set members.
//!
//! Message ids are more stable than their wording, so the table matches on ids. A member logs the primary and the term
//! in separate lines.

use super::leader_change::LeaderChange;
use super::rules::{self, MAX_TRANSFER_TIME};
use super::{ParserState, Server, ServerEvent};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::event::{Event, EventKind};
use crate::logs::fields::Fields;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{self, MS, SECOND};
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "MongoDB log",
    layouts: &[Layout::Mongo],
    patterns: PATTERNS,
    parse_member,
    parse_members,
    no_votes_note: "The logs contain no votes. Only candidates log them.",
    disk_metric: "",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            rules::diagnose_removal,
            rules::diagnose_shutdown,
            rules::diagnose_transfer,
            rules::diagnose_process_exit,
            diagnose_takeover,
            rules::diagnose_restart,
            rules::diagnose_quorum_loss,
            rules::diagnose_partition,
            rules::diagnose_one_way_partition,
            rules::diagnose_pause,
        ],
        // Both sides wait 10 s. The primary counts from its last request, which is up to two heartbeats later.
        notices_within_us: 4 * SECOND,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: false,
        ambiguous_causes: "The cause may be a 10 s stall or a single broken link.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

/// A request that took at least this long may have been blocked by a process pause.
const LONG_WAIT: i64 = 8 * SECOND;
/// The maximum number of events that are searched for a correction of a reported primary.
const MAX_LOOKAHEAD: usize = 16;

// The ids of the messages whose meaning depends on their attributes.
const RECEIVED_SIGNAL: &str = "23377";
const STATE_TRANSITION: &str = "21358";
const MEMBER_IN_NEW_STATE: &str = "21215";
const NOT_ELECTABLE: &str = "4615655";
const VOTE_RESPONSE: &str = "51799";
const SLOW_QUERY: &str = "51803";

const TERM: (&str, &str) = ("term", "<term>");
const HOST: (&str, &str) = ("hostAndPort", "<peer>");
const ERROR: (&str, &str) = ("error", "<error>");

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "4615611", &[]), // MongoDB starting
    (EventKind::Stopping, RECEIVED_SIGNAL, &[]),
    (EventKind::Stopping, "4784900", &[]), // Stepping down for shutdown
    (EventKind::Identity, "21393", &[("hostAndPort", "<me>")]), // Found self in config
    (EventKind::VotersApplied, "21392", &[("config", "<voters>")]), // New config in use
    (EventKind::Follower, STATE_TRANSITION, &[]),
    (EventKind::Specific(ServerEvent::TermKnown), "21827", &[("oldTerm", "<was>"), ("newTerm", "<term>")]),
    (EventKind::Specific(ServerEvent::PrimaryAnnounced),
        "2903000", &[("senderTerm", "<term>")]), // Learning of a new primary
    (EventKind::PeerConnected, MEMBER_IN_NEW_STATE, &[HOST]),
    (EventKind::PeerUnreachable, "21216", &[HOST, ("heartbeatMessage", "<error>")]), // Member is DOWN
    (EventKind::PeerUnreachable, "23974", &[("target", "<peer>"), ERROR]), // Heartbeat failed
    (EventKind::ElectionTimeout, "4615652", &[]), // Seen no primary
    (EventKind::NoLeader, NOT_ELECTABLE, &[]),
    (EventKind::AskedToTakeOver, "4615661", &[]), // Step up request
    (EventKind::Specific(ServerEvent::PriorityTakeover), "4615660", &[]), // Priority takeover
    (EventKind::Specific(ServerEvent::CatchupTakeover), "4615662", &[]), // Catchup takeover
    (EventKind::PreCandidate, "21438", &[("currentTerm", "<was>")]), // Dry run
    (EventKind::Candidate, "21444", &[("newTerm", "<term>")]), // Dry run succeeded
    (EventKind::Candidate, "21437", &[("newTerm", "<term>")]), // Skipping dry run
    (EventKind::GotVote, VOTE_RESPONSE, &[TERM, ("from", "<peer>"), ERROR]),
    (EventKind::WonElection, "21450", &[TERM]), // Election succeeded
    (EventKind::SteppedDown, "21809", &[]), // Cannot see a majority
    (EventKind::HigherTerm, "21402", &[TERM]), // A new term has begun
    (EventKind::TransferBegun, "21579", &[]), // replSetStepDown
    (EventKind::Transferring, "21347", &[("target", "<peer>")]), // Handing off election
    (EventKind::Specific(ServerEvent::BlockedRequest), SLOW_QUERY, &[]),
    (EventKind::Specific(ServerEvent::RolledBack), "21612", &[("totalEntriesRolledBackIncludingNoops", "<index>")]),
];

/// Parses a JSON line. `time` is the value of its key `t`.
pub(in crate::logs) fn parse_record<'a>(line: &'a str, time: &str) -> Option<Record<'a>> {
    let stamp = stamp::parse_field(field_value(Fields::Json(time), "$date"))?;
    let (_, message) = Fields::Json(line).find(|&(key, _)| key == "id")?;
    let attributes = line.split_once("\"attr\":").map_or("", |(_, attributes)| attributes);
    Some(Record { layout: Layout::Mongo, stamp, message, fields: Fields::Json(attributes), tag: "", text: line })
}

fn field_value<'a>(mut fields: Fields<'a>, name: &str) -> &'a str {
    fields.find(|&(key, _)| key == name).map_or("", |(_, value)| value)
}

/// `host:port`. With the default port, the first label of the host is its name.
fn parse_member(text: &str) -> Member<'_> {
    let host = text.strip_suffix(":27017").filter(|host| host.starts_with(char::is_alphabetic));
    let name = host.and_then(|host| host.split('.').next()).unwrap_or(text);
    Member { address: text.into(), name, ..Member::default() }
}

fn parse_members(config: &str) -> Vec<Member<'_>> {
    let members = config.split("\"host\":").skip(1).filter_map(|rest| {
        let host = rest.trim_ascii_start().strip_prefix('"')?.split('"').next()?;
        Some(Member { is_learner: rest.contains("\"votes\":0"), ..parse_member(host) })
    });
    members.collect()
}

/// Determines the event type from the attributes, for message ids that have several meanings.
fn extract_details<'a>(_: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let attribute = |name| field_value(record.fields, name);
    let event = &mut matched.event;
    event.kind = match record.message {
        // Only SIGINT (2) and SIGTERM (15) request a shutdown. SIGUSR1 rotates the log.
        RECEIVED_SIGNAL if !matches!(attribute("signal"), "2" | "15") => EventKind::DISCARDED,
        STATE_TRANSITION => match (attribute("oldState"), attribute("newState")) {
            (_, "REMOVED") => EventKind::RemovedSelf,
            ("PRIMARY", _) => EventKind::Specific(ServerEvent::NotLeader),
            (_, "SECONDARY") => EventKind::Follower,
            _ => EventKind::DISCARDED,
        },
        MEMBER_IN_NEW_STATE if attribute("newState") == "PRIMARY" => {
            matched.leader = parse_member(attribute("hostAndPort"));
            EventKind::Follower
        }
        NOT_ELECTABLE if !attribute("reason").contains("cannot see a majority") => EventKind::DISCARDED,
        VOTE_RESPONSE => match (attribute("vote"), attribute("dryRun")) {
            ("yes", "false") => EventKind::GotVote,
            ("yes", _) => EventKind::GotPreVote,
            ("no", _) => EventKind::VoteRejected,
            ("", _) if attribute("failReason").starts_with("failed to receive") => EventKind::PeerUnreachable,
            _ => EventKind::DISCARDED,
        },
        SLOW_QUERY => {
            event.duration = attribute("durationMillis").parse::<u32>().map_or(0, |ms| i64::from(ms) * MS);
            if event.duration < LONG_WAIT { EventKind::DISCARDED } else { event.kind }
        }
        _ => event.kind,
    };
}

/// Associates each primary with its term, and drops stale reports of a primary.
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut is_primary = None;
    let mut primary_line: Option<usize> = None;
    let mut last_announcement: Option<usize> = None;
    for (position, &index) in member_events.iter().enumerate() {
        let at = events[index].at;
        let peer = events[index].peer;
        match events[index].kind {
            EventKind::WonElection => {
                is_primary = Some(true);
                primary_line = None;
            }
            EventKind::Started | EventKind::Candidate => {
                is_primary = Some(false);
                primary_line = None;
            }
            EventKind::SteppedDown
            | EventKind::HigherTerm
            | EventKind::TransferBegun
            | EventKind::Specific(ServerEvent::NotLeader) => {
                if is_primary.is_none() {
                    implied_events.push(Event {
                        term: None,
                        ..super::implied_event(EventKind::Specific(ServerEvent::Leading), &events[index])
                    });
                }
                is_primary = Some(events[index].kind == EventKind::TransferBegun);
                if events[index].kind == EventKind::Specific(ServerEvent::NotLeader) {
                    events[index].kind = EventKind::Follower;
                }
            }
            EventKind::Specific(ServerEvent::PrimaryAnnounced) => last_announcement = Some(index),
            EventKind::Follower if peer.is_some() => {
                // A report is stale if the peer's state changes again at once, or if this member is the primary.
                let mut next_events =
                    member_events[position + 1..].iter().take(MAX_LOOKAHEAD).map(|&index| &events[index]);
                let is_revoked = next_events.any(|event| {
                    event.kind == EventKind::PeerConnected && event.peer == peer && event.at < at + SECOND
                });
                implied_events.push(Event { kind: EventKind::PeerConnected, leader: None, ..events[index].clone() });
                if is_primary == Some(true) || is_revoked {
                    events[index].kind = EventKind::DISCARDED;
                    continue;
                }

                // The term of a new primary is in the announcement just before.
                let is_new_primary = primary_line.is_none_or(|previous| events[previous].leader != peer);
                let term = match last_announcement.take() {
                    Some(announcement) if is_new_primary && at < events[announcement].at + SECOND => {
                        events[announcement].term
                    }
                    _ => None,
                };
                let event = &mut events[index];
                event.term = term;
                event.peer = None;
                if term.is_some() {
                    event.kind = EventKind::FollowsLeader;
                    implied_events.push(super::implied_event(EventKind::Follower, event));
                }
                primary_line = Some(index);
            }
            EventKind::ElectionTimeout | EventKind::AskedToTakeOver => {
                let leader = primary_line.and_then(|line| events[line].leader);
                events[index].old_term = primary_line.and_then(|line| events[line].term);
                events[index].leader = if events[index].kind == EventKind::ElectionTimeout { leader } else { None };
            }
            _ => {}
        }
    }
}

/// Rule: a secondary campaigned while connected to the primary, as a priority takeover or a catchup takeover.
fn diagnose_takeover<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let winner = change.rival()?.leader;
    let reasons = [
        (ServerEvent::PriorityTakeover, "it has a higher priority"),
        (ServerEvent::CatchupTakeover, "its log was further ahead"),
    ];
    for (server_event, reason) in reasons {
        let kind = EventKind::Specific(server_event);
        let Some(takeover) = change.find_event_before_end(kind, MAX_TRANSFER_TIME, |member| member == winner) else {
            continue;
        };

        let winner_name = change.cluster.name(winner);
        let at = format_time_of_day(takeover.at);
        let explanation =
            format!("{winner_name} took over from {} at {at} because {reason}. This is expected.", change.leader_name);
        let end_line = change.leadership.end_line.filter(|end_line| end_line.at <= change.ended_by);
        return Some(Finding::new(Cause::Transfer, true, explanation, [Some(takeover), end_line]));
    }
    None
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::Transfer => "Look for replSetStepDown, and check the members' priorities in rs.conf().".to_owned(),
        Cause::NetworkCut | Cause::OneWayCut => format!(
            "Test MongoDB's port both from and to {name}, and check the firewall rules. Check the rollback \
             directory of {name}: writes acknowledged with w:1 may have been lost."
        ),
        Cause::ConfigurationChange => format!("Find the replSetReconfig that removed {name}."),
        Cause::Unknown => format!("Check slow queries, CPU load and packet loss on {name}."),
        _ => return None,
    })
}
