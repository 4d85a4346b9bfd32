//! Log patterns for MongoDB 8.0 replica set members.
//!
//! Message ids are more stable than their wording, so the table matches on ids. A member logs the primary and the term
//! in separate lines.

use super::end::LeadershipEnd;
use super::rules::{self, MAX_TRANSFER_TIME};
use super::{ParserState, Server, ServerEvent};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, EventKind};
use crate::logs::fields::Fields;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{self, MS, SECOND};
use crate::logs::table::{LogFormat, Matched, Member, PatternRow};
use crate::time::of_day;

pub(in crate::logs) const READER: LogFormat = LogFormat {
    format: "MongoDB log",
    layouts: &[Layout::Mongo],
    patterns: PATTERNS,
    member,
    members,
    without_votes: "The logs contain no votes. Only candidates log them.",
    disk_metric: "",
    server: Some(&Server {
        amend,
        complete,
        rules: &[
            rules::removed,
            rules::stopped,
            rules::transferred,
            rules::process_ended,
            taken_over,
            rules::restarted,
            rules::quorum_lost,
            rules::partitioned,
            rules::one_way_partition,
            rules::paused,
        ],
        // Both sides wait 10 s. The primary counts from its last request, which is up to two heartbeats later.
        notices_within_us: 4 * SECOND,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: false,
        ambiguous_causes: "The cause may be a 10 s stall or a single broken link.",
        advice,
    }),
    ..super::READER
};

/// A request that took at least this long may have been blocked by a process pause.
const LONG_WAIT: i64 = 8 * SECOND;

const TERM: (&str, &str) = ("term", "<term>");
const HOST: (&str, &str) = ("hostAndPort", "<peer>");
const ERROR: (&str, &str) = ("error", "<error>");

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "4615611", &[]), // MongoDB starting
    (EventKind::Stopping, "23377", &[]), // Received signal
    (EventKind::Stopping, "4784900", &[]), // Stepping down for shutdown
    (EventKind::Names, "21393", &[("hostAndPort", "<me>")]), // Found self in config
    (EventKind::Voters, "21392", &[("config", "<voters>")]), // New config in use
    (EventKind::Follower, "21358", &[]), // State transition
    (EventKind::Specific(ServerEvent::Term), "21827", &[("oldTerm", "<was>"), ("newTerm", "<term>")]),
    (EventKind::Specific(ServerEvent::Announced), "2903000", &[("senderTerm", "<term>")]), // Learning of a new primary
    (EventKind::Reached, "21215", &[HOST]), // Member is in new state
    (EventKind::Unreachable, "21216", &[HOST, ("heartbeatMessage", "<error>")]), // Member is DOWN
    (EventKind::Unreachable, "23974", &[("target", "<peer>"), ERROR]), // Heartbeat failed
    (EventKind::TimedOut, "4615652", &[]), // Seen no primary
    (EventKind::NoLeader, "4615655", &[]), // Not electable
    (EventKind::TakesOver, "4615661", &[]), // Step up request
    (EventKind::Specific(ServerEvent::Outranks), "4615660", &[]), // Priority takeover
    (EventKind::Specific(ServerEvent::FurtherAhead), "4615662", &[]), // Catchup takeover
    (EventKind::PreCandidate, "21438", &[("currentTerm", "<was>")]), // Dry run
    (EventKind::Candidate, "21444", &[("newTerm", "<term>")]), // Dry run succeeded
    (EventKind::Candidate, "21437", &[("newTerm", "<term>")]), // Skipping dry run
    (EventKind::GotVote, "51799", &[TERM, ("from", "<peer>"), ERROR]), // A voter's response
    (EventKind::Won, "21450", &[TERM]), // Election succeeded
    (EventKind::SteppedDown, "21809", &[]), // Cannot see a majority
    (EventKind::HigherTerm, "21402", &[TERM]), // A new term has begun
    (EventKind::TransferBegun, "21579", &[]), // replSetStepDown
    (EventKind::Transferring, "21347", &[("target", "<peer>")]), // Handing off election
    (EventKind::Specific(ServerEvent::Waited), "51803", &[]), // Slow query
    (EventKind::Specific(ServerEvent::RolledBack), "21612", &[("totalEntriesRolledBackIncludingNoops", "<index>")]),
];

/// Parses a JSON line. `time` is the value of its key `t`.
pub(in crate::logs) fn record<'a>(line: &'a str, time: &str) -> Option<Record<'a>> {
    let stamp = stamp::field(field(Fields::Json(time), "$date"))?;
    let (_, message) = Fields::Json(line).find(|&(key, _)| key == "id")?;
    let attributes = line.split_once("\"attr\":").map_or("", |(_, attributes)| attributes);
    Some(Record { layout: Layout::Mongo, stamp, message, fields: Fields::Json(attributes), tag: "", text: line })
}

fn field<'a>(mut fields: Fields<'a>, name: &str) -> &'a str {
    fields.find(|&(key, _)| key == name).map_or("", |(_, value)| value)
}

/// `host:port`. With the default port, the first label of the host is its name.
fn member(text: &str) -> Member<'_> {
    let host = text.strip_suffix(":27017").filter(|host| host.starts_with(char::is_alphabetic));
    let name = host.and_then(|host| host.split('.').next()).unwrap_or(text);
    Member { address: text.into(), name, ..Member::default() }
}

fn members(config: &str) -> Vec<Member<'_>> {
    let listed = config.split("\"host\":").skip(1).filter_map(|rest| {
        let host = rest.trim_ascii_start().strip_prefix('"')?.split('"').next()?;
        Some(Member { learner: rest.contains("\"votes\":0"), ..member(host) })
    });
    listed.collect()
}

/// Determines the event type from the attributes, for message ids that have several meanings.
fn amend<'a>(_: &mut ParserState, record: &Record<'a>, matched: &mut Matched<'a>) {
    let (attribute, event) = (|name| field(record.fields, name), &mut matched.event);
    event.kind = match record.message {
        // SIGUSR1 rotates the log.
        "23377" if !matches!(attribute("signal"), "2" | "15") => EventKind::Names,
        "21358" => match (attribute("oldState"), attribute("newState")) {
            (_, "REMOVED") => EventKind::RemovedSelf,
            ("PRIMARY", _) => EventKind::Specific(ServerEvent::NotLeader),
            (_, "SECONDARY") => EventKind::Follower,
            _ => EventKind::Names,
        },
        "21215" if attribute("newState") == "PRIMARY" => {
            matched.leader = member(attribute("hostAndPort"));
            EventKind::Follower
        }
        "4615655" if !attribute("reason").contains("cannot see a majority") => EventKind::Names,
        "51799" => match (attribute("vote"), attribute("dryRun")) {
            ("yes", "false") => EventKind::GotVote,
            ("yes", _) => EventKind::GotPreVote,
            ("no", _) => EventKind::VoteRejected,
            ("", _) if attribute("failReason").starts_with("failed to receive") => EventKind::Unreachable,
            _ => EventKind::Names,
        },
        "51803" => {
            event.duration = attribute("durationMillis").parse::<u32>().map_or(0, |ms| i64::from(ms) * MS);
            if event.duration < LONG_WAIT { EventKind::Names } else { event.kind }
        }
        _ => event.kind,
    };
}

/// Associates each primary with its term, and drops stale reports of a primary.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut leading, mut followed, mut announced) = (None, None::<usize>, None::<usize>);
    for (position, &n) in own.iter().enumerate() {
        let (at, peer) = (events[n].at, events[n].peer);
        match events[n].kind {
            EventKind::Won => (leading, followed) = (Some(true), None),
            EventKind::Started | EventKind::Candidate => (leading, followed) = (Some(false), None),
            EventKind::SteppedDown
            | EventKind::HigherTerm
            | EventKind::TransferBegun
            | EventKind::Specific(ServerEvent::NotLeader) => {
                if leading.is_none() {
                    added.push(Event {
                        term: None,
                        ..super::implied(EventKind::Specific(ServerEvent::Leading), &events[n])
                    });
                }
                leading = Some(events[n].kind == EventKind::TransferBegun);
                if events[n].kind == EventKind::Specific(ServerEvent::NotLeader) {
                    events[n].kind = EventKind::Follower;
                }
            }
            EventKind::Specific(ServerEvent::Announced) => announced = Some(n),
            EventKind::Follower if peer.is_some() => {
                let mut soon = own[position + 1..].iter().take(16).map(|&m| &events[m]);
                let revoked = soon.any(|e| e.kind == EventKind::Reached && e.peer == peer && e.at < at + SECOND);
                added.push(Event { kind: EventKind::Reached, leader: None, ..events[n].clone() });
                if leading == Some(true) || revoked {
                    events[n].kind = EventKind::Names;
                    continue;
                }
                let is_new = followed.is_none_or(|before| events[before].leader != peer);
                let term =
                    announced.take().filter(|&m| is_new && at < events[m].at + SECOND).and_then(|m| events[m].term);
                let event = &mut events[n];
                (event.kind, event.term, event.peer) =
                    (term.map_or(EventKind::Follower, |_| EventKind::Follows), term, None);
                if term.is_some() {
                    added.push(super::implied(EventKind::Follower, event));
                }
                followed = Some(n);
            }
            EventKind::TimedOut | EventKind::TakesOver => {
                let (leader, was) = followed.map_or((None, None), |m| (events[m].leader, events[m].term));
                events[n].old_term = was;
                events[n].leader = leader.filter(|_| events[n].kind == EventKind::TimedOut);
            }
            _ => {}
        }
    }
}

/// Rule: a secondary campaigned while connected to the primary, as a priority takeover or a catchup takeover.
fn taken_over<'a>(end: &LeadershipEnd<'_, 'a>) -> Option<Finding<'a>> {
    let winner = end.rival()?.leader;
    let reasons =
        [(ServerEvent::Outranks, "it has a higher priority"), (ServerEvent::FurtherAhead, "its log was further ahead")];
    reasons.into_iter().find_map(|(sign, reason)| {
        let line = end.shortly_before(EventKind::Specific(sign), MAX_TRANSFER_TIME, |member| member == winner)?;
        let (winner, at) = (end.cluster.name(winner), of_day(line.at));
        let analysis = format!("{winner} took over from {} at {at} because {reason}. This is expected.", end.name);
        Some(finding(Cause::Transfer, true, analysis, [Some(line), end.led.own_end.filter(|own| own.at <= end.over)]))
    })
}

fn advice(cause: Cause, name: &str) -> Option<String> {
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
