//! Log patterns for ZooKeeper 3.8. The epoch, which is the upper half of a zxid, serves as the term.
//!
//! The line prefix is configurable, and the reason for a failure is on the next line, which has no timestamp. A
//! follower names its leader in its votes, but the epoch only appears in later zxids.

use std::borrow::Cow;

use super::end::End;
use super::rules::{self, HANDOVER};
use super::{Memory, Server, Sign, implied, is_listener, prefix};
use crate::Cause;
use crate::logs::cause::{Finding, finding};
use crate::logs::event::{Event, Failure, What};
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND, Stamp};
use crate::logs::table::{Member, Reader, Said, Sentence};
use crate::time::of_day;

pub(in crate::logs) const READER: Reader = Reader {
    format: "ZooKeeper log",
    layouts: &[Layout::Log4j],
    sentences: SENTENCES,
    member,
    without_votes: "Votes are not shown, because a ZooKeeper server changes its vote until all agree.",
    disk_metric: "the \"fsync-ing the write ahead log\" warnings",
    server: Some(&Server {
        amend,
        complete,
        rules: &[
            reconfigured,
            rules::process_ended,
            rules::restarted,
            rules::stalled,
            rules::quorum_lost,
            rules::cut_off,
            rules::unheard,
            rules::slept,
        ],
        // Both sides wait for syncLimit ticks, and the leader checks its quorum once per tick of 2 s.
        notices_within_us: 2500 * MS,
        elects_within_us: 0,
        named_by_files: true,
        has_groups: false,
        look_alike: "Possible causes are a stall of syncLimit ticks or packet loss.",
        advice,
    }),
    ..super::READER
};

#[rustfmt::skip]
const SENTENCES: &[Sentence] = &[
    (What::Started, "Starting quorum peer, myid=<me>", &[]),
    (What::Started, "Starting quorum peer", &[]),
    (What::Names, "<me> is accepting connections now, my election bind port: <me>", &[]),
    (What::Names, "Follower sid: <peer> : info : <peer>", &[]),
    (What::Candidate, "New election. My id = <me>, <_>", &[]),
    (What::NoLeader, "Notification time out: <_>", &[]),
    (What::Names, "Notification: my state:<_>", &[]),
    (What::Names, "Suggested leader: <leader>", &[]),
    (What::Won, "Have quorum of supporters, <_>", &[]),
    (What::Sign(Sign::Connected), "Successfully connected to leader, using address: <leader>", &[]),
    (What::Sign(Sign::InStep), "Learner received UPTODATE message", &[]),
    (What::Sign(Sign::InStep), "Peer state changed: following - broadcast", &[]),
    (What::Sign(Sign::Term), "Got zxid <_>", &[]),
    (What::LostLeader, "Exception when following the leader", &[]),
    (What::Sign(Sign::Disconnected), "Disconnected from leader (with address: <leader>). <_>Sync state: true", &[]),
    (What::SteppedDown, "Shutdown called. For the reason Not sufficient followers<_>", &[]),
    (What::Sign(Sign::Reconfigured), "Committing a reconfiguration <_>not the designated leader<_>", &[]),
    (What::Sign(Sign::Failed), "Unexpected exception in LearnerHandler<_>", &[]),
    (What::Sign(Sign::Failed), "Unexpected exception causing shutdown while sock still open", &[]),
    (What::Sign(Sign::Failed), "Cannot open <_>channel to <peer> at election address <peer>", &[]),
    (What::SlowSync, "fsync-ing the write ahead log in <_> took <took> which<_>", &[]),
    (What::Sign(Sign::Stalled), "Detected pause in JVM <_>approximately <index> ms<_>", &[]),
];

/// The message of `,131 [myid:] - INFO  [THREAD@1549] - message`, or of Kafka's `,131] INFO message (LOGGER)`.
pub(super) fn message(mut stamp: Stamp, mut after: &str) -> Option<(Stamp, &str)> {
    if let Some(rest) = after.strip_prefix(',') {
        let ms = rest.get(..3)?.parse::<u16>().ok()?;
        (stamp, after) = (Stamp { at: stamp.at + i64::from(ms) * MS, coarse: false, ..stamp }, &rest[3..]);
    }
    if let Some((said, _)) = after.rsplit_once(" (org.apache.zookeeper.") {
        return Some((stamp, said.trim_start_matches([']', ' ']).split_once(' ')?.1.trim_ascii()));
    }
    let level = after.split_once(" - ").filter(|(head, _)| head.is_empty() || head.starts_with(" [myid:"))?.1;
    let (thread, message) = level.split_once("] -")?;
    thread.contains('@').then_some((stamp, message.trim_ascii()))
}

/// Returns the Java exception that starts on this line, after any collector prefix.
pub(super) fn exception(line: &str) -> Option<&str> {
    let mut starts = line.match_indices("java").map(|(start, _)| &line[start..]);
    starts.find(|rest| rest.split(':').next().is_some_and(|name| name.ends_with("Exception") && !name.contains(' ')))
}

/// Sets a failure event's reason from the exception on the following line.
pub(super) fn explain(event: &mut Event, exception: &str) {
    event.failure = Failure::of(exception);
    event.refused = exception.contains("refused");
    event.text = format!("{} {exception}", event.text).into();
    if exception.contains("changes proposed in reconfig") {
        event.what = What::Sign(Sign::Reconfigured);
    }
}

/// Takes the writer from the name of the thread, or from the field `myid`.
pub(super) fn writer<'a>(record: &Record<'a>) -> Member<'a> {
    let ids = [value(record.text, "[myid="), value(prefix(record), "[myid:")];
    member(ids.into_iter().find(|id| !id.is_empty()).unwrap_or_default())
}

/// Parses an id, `name/IP:PORT` or `HOST:2888:3888:participant`. The election port is mapped to the quorum port.
fn member(text: &str) -> Member<'_> {
    let text = text.trim_ascii();
    if text.parse::<u32>().is_ok() {
        return Member { id: format!("server.{text}").into(), ..Member::default() };
    }
    let (name, rest) = text.split_once('/').unwrap_or(("", text));
    let host =
        rest.split_once(":2888").or(rest.split_once(":3888")).map(|(ip, _)| if name.is_empty() { ip } else { name });
    let address = host.map(|host| format!("{host}:2888")).filter(|address| is_listener(address));
    Member { address: address.map_or(Cow::Borrowed(""), Cow::Owned), ..Member::default() }
}

/// The letters and digits that follow `key`.
fn value<'a>(text: &'a str, key: &str) -> &'a str {
    let rest = text.split_once(key).map_or("", |(_, rest)| rest);
    rest.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default()
}

fn hex(text: &str, key: &str) -> Option<u64> {
    u64::from_str_radix(value(text, key).strip_prefix("0x")?, 16).ok()
}

/// Extracts epochs and votes. `memory.note` holds the id of the voting server and the id that it votes for.
fn amend<'a>(memory: &mut Memory, record: &Record<'a>, said: &mut Said<'a>) {
    let (message, event, (voter, choice)) = (record.message, &mut said.event, &mut memory.note);
    let is_voter = said.me.id.is_empty() || said.me.id == *voter;
    match event.what {
        What::Won => event.term = hex(message, "zxid: ").map(|zxid| zxid >> 32),
        What::Sign(Sign::Term) => event.term = hex(message, "zxid ").map(|zxid| zxid >> 32),
        What::Sign(Sign::Stalled) => event.took = event.index.take().map_or(0, |ms| i64::from(ms as u32) * MS),
        What::Candidate => (*voter, *choice) = (said.me.id.to_string(), String::new()),
        What::Sign(Sign::Connected) if is_voter && choice != voter => said.leader.id = std::mem::take(choice).into(),
        What::Names if !said.leader.id.is_empty() => {
            (*voter, *choice) = (said.me.id.to_string(), said.leader.id.to_string())
        }
        What::Names => {
            let (from, vote) = (member(value(message, "n.sid:")).id, member(value(message, "n.leader:")).id);
            match (value(message, "my state:"), value(message, "n.state:")) {
                ("LEADING", "LOOKING") if from != said.me.id => event.what = What::Sign(Sign::HearsElection),
                ("LOOKING", "LEADING") if is_voter => *choice = vote.into_owned(),
                ("LOOKING", "LOOKING") if is_voter && from == *voter => {
                    // A server first votes for itself, with the epoch that it last followed.
                    if choice.is_empty() && vote == from {
                        (event.what, event.term) = (What::Sign(Sign::Term), hex(message, "n.peerEpoch:"));
                    }
                    *choice = vote.into_owned();
                }
                _ => {}
            }
        }
        _ => {}
    }
}

/// Assigns a leader and an epoch to each follower event.
fn complete(events: &mut [Event], own: &[usize], added: &mut Vec<Event>) {
    let (mut connected, mut following, mut lost) = (None, None::<usize>, None::<usize>);
    let (mut has_role, mut reconfigured) = (false, false);
    for &n in own {
        match events[n].what {
            What::Sign(Sign::Failed) if events[n].peer.is_some() => events[n].what = What::Unreachable,
            What::Sign(Sign::HearsElection | Sign::Failed) if !has_role => {
                added.push(implied(What::Sign(Sign::Leading), &events[n]));
                has_role = true;
            }
            What::Started | What::Won => (connected, following, lost, reconfigured) = (None, None, None, false),
            What::Sign(Sign::Connected) => (connected, following, lost) = (events[n].leader, None, None),
            What::Sign(Sign::InStep) if connected.is_some() => {
                (events[n].what, events[n].leader) = (What::Follower, connected.take());
                following = Some(n);
            }
            What::LostLeader => {
                events[n].leader = following.and_then(|m| events[m].leader);
                events[n].was = following.and_then(|m| events[m].term);
                (connected, lost) = (None, Some(n));
            }
            What::Sign(Sign::Disconnected) => {
                if let Some(m) = lost {
                    events[m].leader = events[m].leader.or(events[n].leader);
                }
            }
            What::Sign(Sign::Term) => {
                let term = events[n].term;
                if let Some(m) = following.filter(|&m| events[m].term.is_none() && term.is_some()) {
                    (events[m].what, events[m].term) = (What::Follows, term);
                    added.push(implied(What::Follower, &events[m]));
                }
                if let Some(m) = lost.take() {
                    events[m].was = term;
                }
                events[n].what = What::Names;
            }
            What::Sign(Sign::Reconfigured) => reconfigured = true,
            // The same message is logged after a reconfiguration, when no quorum was lost.
            What::SteppedDown if reconfigured => events[n].what = What::Follower,
            _ => {}
        }
        has_role |= events[n].what.sets_role();
    }
}

fn reconfigured<'a>(end: &End<'_, 'a>) -> Option<Finding<'a>> {
    let line = end.shortly_before(What::Sign(Sign::Reconfigured), HANDOVER + SECOND, |_| true)?;
    let story = format!("A reconfiguration at {} removed {} or changed its address.", of_day(line.at), end.name);
    Some(finding(Cause::ConfigurationChange, true, story, [Some(line)]))
}

fn advice(cause: Cause, name: &str) -> Option<String> {
    Some(match cause {
        Cause::ProcessEnded => format!(
            "On the host of {name}, look for a shutdown or deployment, an out-of-memory kill (journalctl -k), or \
             an OutOfMemoryError on standard output."
        ),
        Cause::Paused | Cause::Unknown => format!(
            "Check the GC log of {name}, and CPU throttling and swapping on its host. Followers wait for \
             syncLimit × tickTime."
        ),
        Cause::NetworkCut | Cause::OneWayCut => format!(
            "Test both server ports (2888 and 3888 by default) from and to {name}, and check the firewall rules."
        ),
        Cause::ConfigurationChange => {
            "Find the client that sent reconfig. The config command shows the result.".to_owned()
        }
        _ => return None,
    })
}
