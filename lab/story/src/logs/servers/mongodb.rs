//! Log patterns for MongoDB 8.0 replica set members.
//!
//! Message ids are more stable than their wording, so the table matches on ids. A member logs the primary and the term
//! in separate lines.

use super::end::End;
use super::rules::{self, HANDOVER};
use super::{Memory, Server, Sign};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, What};
use crate::logs::fields::Fields;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{self, MS, SECOND};
use crate::logs::table::{Member, Reader, Said, Sentence};
use crate::time::of_day;

pub(in crate::logs) const READER: Reader = Reader {
    format: "MongoDB log",
    layouts: &[Layout::Mongo],
    sentences: SENTENCES,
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
            rules::cut_off,
            rules::unheard,
            rules::slept,
        ],
        // Both sides wait 10 s. The primary counts from its last request, which is up to two heartbeats later.
        notices_within_us: 4 * SECOND,
        elects_within_us: 0,
        named_by_files: false,
        has_groups: false,
        look_alike: "Possible causes are a 10 s stall or a single broken link.",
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
const SENTENCES: &[Sentence] = &[
    (What::Started, "4615611", &[]), // MongoDB starting
    (What::Stopping, "23377", &[]), // Received signal
    (What::Stopping, "4784900", &[]), // Stepping down for shutdown
    (What::Names, "21393", &[("hostAndPort", "<me>")]), // Found self in config
    (What::Voters, "21392", &[("config", "<voters>")]), // New config in use
    (What::Follower, "21358", &[]), // State transition
    (What::Sign(Sign::Term), "21827", &[("oldTerm", "<was>"), ("newTerm", "<term>")]),
    (What::Sign(Sign::Announced), "2903000", &[("senderTerm", "<term>")]), // Learning of a new primary
    (What::Reached, "21215", &[HOST]), // Member is in new state
    (What::Unreachable, "21216", &[HOST, ("heartbeatMessage", "<error>")]), // Member is DOWN
    (What::Unreachable, "23974", &[("target", "<peer>"), ERROR]), // Heartbeat failed
    (What::TimedOut, "4615652", &[]), // Seen no primary
    (What::NoLeader, "4615655", &[]), // Not electable
    (What::TakesOver, "4615661", &[]), // Step up request
    (What::Sign(Sign::Outranks), "4615660", &[]), // Priority takeover
    (What::Sign(Sign::FurtherAhead), "4615662", &[]), // Catchup takeover
    (What::PreCandidate, "21438", &[("currentTerm", "<was>")]), // Dry run
    (What::Candidate, "21444", &[("newTerm", "<term>")]), // Dry run succeeded
    (What::Candidate, "21437", &[("newTerm", "<term>")]), // Skipping dry run
    (What::GotVote, "51799", &[TERM, ("from", "<peer>"), ERROR]), // A voter's response
    (What::Won, "21450", &[TERM]), // Election succeeded
    (What::SteppedDown, "21809", &[]), // Cannot see a majority
    (What::HigherTerm, "21402", &[TERM]), // A new term has begun
    (What::TransferBegun, "21579", &[]), // replSetStepDown
    (What::HandsOver, "21347", &[("target", "<peer>")]), // Handing off election
    (What::Sign(Sign::Waited), "51803", &[]), // Slow query
    (What::Sign(Sign::RolledBack), "21612", &[("totalEntriesRolledBackIncludingNoops", "<index>")]),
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
fn amend<'a>(_: &mut Memory, record: &Record<'a>, said: &mut Said<'a>) {
    let (attribute, event) = (|name| field(record.fields, name), &mut said.event);
    event.what = match record.message {
        // SIGUSR1 rotates the log.
        "23377" if !matches!(attribute("signal"), "2" | "15") => What::Names,
        "21358" => match (attribute("oldState"), attribute("newState")) {
            (_, "REMOVED") => What::RemovedSelf,
            ("PRIMARY", _) => What::Sign(Sign::NotLeader),
            (_, "SECONDARY") => What::Follower,
            _ => What::Names,
        },
        "21215" if attribute("newState") == "PRIMARY" => {
            said.leader = member(attribute("hostAndPort"));
            What::Follower
        }
        "4615655" if !attribute("reason").contains("cannot see a majority") => What::Names,
        "51799" => match (attribute("vote"), attribute("dryRun")) {
            ("yes", "false") => What::GotVote,
            ("yes", _) => What::GotPreVote,
            ("no", _) => What::Refused,
            ("", _) if attribute("failReason").starts_with("failed to receive") => What::Unreachable,
            _ => What::Names,
        },
        "51803" => {
            event.took = attribute("durationMillis").parse::<u32>().map_or(0, |ms| i64::from(ms) * MS);
            if event.took < LONG_WAIT { What::Names } else { event.what }
        }
        _ => event.what,
    };
}

/// Associates each primary with its term, and drops stale reports of a primary.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut leading, mut followed, mut announced) = (None, None::<usize>, None::<usize>);
    for (position, &n) in own.iter().enumerate() {
        let (at, peer) = (events[n].at, events[n].peer);
        match events[n].what {
            What::Won => (leading, followed) = (Some(true), None),
            What::Started | What::Candidate => (leading, followed) = (Some(false), None),
            What::SteppedDown | What::HigherTerm | What::TransferBegun | What::Sign(Sign::NotLeader) => {
                if leading.is_none() {
                    added.push(Event { term: None, ..super::implied(What::Sign(Sign::Leading), &events[n]) });
                }
                leading = Some(events[n].what == What::TransferBegun);
                if events[n].what == What::Sign(Sign::NotLeader) {
                    events[n].what = What::Follower;
                }
            }
            What::Sign(Sign::Announced) => announced = Some(n),
            What::Follower if peer.is_some() => {
                let mut soon = own[position + 1..].iter().take(16).map(|&m| &events[m]);
                let revoked = soon.any(|e| e.what == What::Reached && e.peer == peer && e.at < at + SECOND);
                added.push(Event { what: What::Reached, leader: None, ..events[n].clone() });
                if leading == Some(true) || revoked {
                    events[n].what = What::Names;
                    continue;
                }
                let is_new = followed.is_none_or(|before| events[before].leader != peer);
                let term =
                    announced.take().filter(|&m| is_new && at < events[m].at + SECOND).and_then(|m| events[m].term);
                let event = &mut events[n];
                (event.what, event.term, event.peer) = (term.map_or(What::Follower, |_| What::Follows), term, None);
                if term.is_some() {
                    added.push(super::implied(What::Follower, event));
                }
                followed = Some(n);
            }
            What::TimedOut | What::TakesOver => {
                let (leader, was) = followed.map_or((None, None), |m| (events[m].leader, events[m].term));
                events[n].was = was;
                events[n].leader = leader.filter(|_| events[n].what == What::TimedOut);
            }
            _ => {}
        }
    }
}

/// Rule: a secondary campaigned while connected to the primary, as a priority takeover or a catchup takeover.
fn taken_over<'a>(end: &End<'_, 'a>) -> Option<Finding<'a>> {
    let winner = end.rival()?.leader;
    let reasons = [(Sign::Outranks, "it has a higher priority"), (Sign::FurtherAhead, "its log was further ahead")];
    reasons.into_iter().find_map(|(sign, reason)| {
        let line = end.shortly_before(What::Sign(sign), HANDOVER, |who| who == winner)?;
        let (winner, at) = (end.cluster.name(winner), of_day(line.at));
        let story = format!("{winner} took over from {} at {at} because {reason}. This is expected.", end.name);
        Some(finding(Cause::Transfer, true, story, [Some(line), end.led.own_end.filter(|own| own.at <= end.over)]))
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
