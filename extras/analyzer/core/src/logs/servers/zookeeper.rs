//! Log patterns for ZooKeeper 3.8. The epoch, which is the upper half of a zxid, serves as the term.
//!
//! The line prefix is configurable, and the reason for a failure is on the next line, which has no timestamp. A
//! follower names its leader in its votes, but the epoch only appears in later zxids.

use std::borrow::Cow;

use super::leader_change::LeaderChange;
use super::rules::{self, MAX_TRANSFER_TIME};
use super::{Note, ParserState, Server, ServerEvent, implied_event, is_listen_address, line_prefix};
use crate::Cause;
use crate::logs::cause::Finding;
use crate::logs::event::{Event, EventKind, Failure};
use crate::logs::incident::MAX_SCANNED_EVENTS;
use crate::logs::record::{Layout, Record};
use crate::logs::stamp::{MS, SECOND, Stamp};
use crate::logs::table::{LogFormat, MatchedLine, Member, PatternRow};
use crate::time::format_time_of_day;

pub(in crate::logs) const FORMAT: LogFormat = LogFormat {
    name: "ZooKeeper log",
    layouts: &[Layout::Log4j],
    patterns: PATTERNS,
    parse_member,
    no_votes_note: "Votes are not shown, because a ZooKeeper server changes its vote until all agree.",
    disk_metric: "the \"fsync-ing the write ahead log\" warnings",
    server: Some(&Server {
        extract_details,
        infer_missing_fields,
        rules: &[
            diagnose_reconfiguration,
            rules::diagnose_process_exit,
            rules::diagnose_restart,
            rules::diagnose_stall,
            rules::diagnose_quorum_loss,
            rules::diagnose_partition,
            rules::diagnose_one_way_partition,
            rules::diagnose_pause,
        ],
        // Both sides wait for syncLimit ticks, and the leader checks its quorum once per tick of 2 s.
        notices_within_us: 2500 * MS,
        elects_within_us: 0,
        named_by_files: true,
        has_groups: false,
        ambiguous_causes: "The cause may be a stall of syncLimit ticks or packet loss.",
        advice_for_cause,
    }),
    ..super::DEFAULT_FORMAT
};

#[rustfmt::skip]
const PATTERNS: &[PatternRow] = &[
    (EventKind::Started, "Starting quorum peer, myid=<me>", &[]),
    (EventKind::Started, "Starting quorum peer", &[]),
    (EventKind::Identity, "<me> is accepting connections now, my election bind port: <me>", &[]),
    (EventKind::Identity, "Follower sid: <peer> : info : <peer>", &[]),
    (EventKind::Candidate, "New election. My id = <me>, <_>", &[]),
    (EventKind::NoLeader, "Notification time out: <_>", &[]),
    (EventKind::Identity, "Notification: my state:<_>", &[]),
    (EventKind::Identity, "Suggested leader: <leader>", &[]),
    (EventKind::WonElection, "Have quorum of supporters<_>", &[]),
    (EventKind::Specific(ServerEvent::Elected), "LEADING<_>", &[]),
    (EventKind::Specific(ServerEvent::Following), "FOLLOWING<_>", &[]),
    (EventKind::Specific(ServerEvent::Following), "OBSERVING", &[]),
    (EventKind::Specific(ServerEvent::NotLeader), "LOOKING", &[]),
    (EventKind::Specific(ServerEvent::ChannelBroken), "Connection broken for id <peer>, my id = <me>, <_>", &[]),
    (EventKind::Specific(ServerEvent::ChannelBroken), "Connection broken for id <peer>, my id = <me>", &[]),
    (EventKind::Specific(ServerEvent::Connected), "Successfully connected to leader, using address: <leader>", &[]),
    (EventKind::Specific(ServerEvent::InSync), "Learner received UPTODATE message", &[]),
    (EventKind::Specific(ServerEvent::InSync), "Peer state changed: following - broadcast", &[]),
    (EventKind::Specific(ServerEvent::TermKnown), "Got zxid <_>", &[]),
    (EventKind::LostLeader, "Exception when following the leader", &[]),
    (EventKind::Specific(ServerEvent::Disconnected), "Disconnected from leader (with address: <leader>). <_>Sync state: true", &[]),
    (EventKind::SteppedDown, "Shutdown called. For the reason Not sufficient followers<_>", &[]),
    (EventKind::Specific(ServerEvent::Reconfigured), "Committing a reconfiguration <_>not the designated leader<_>", &[]),
    (EventKind::Specific(ServerEvent::ConnectionFailed), "Unexpected exception in LearnerHandler<_>", &[]),
    (EventKind::Specific(ServerEvent::ConnectionFailed),
        "Unexpected exception causing shutdown while sock still open", &[]),
    (EventKind::Specific(ServerEvent::ConnectionFailed),
        "Cannot open <_>channel to <peer> at election address <peer>", &[]),
    (EventKind::SlowSync, "fsync-ing the write ahead log in <_> took <took> which<_>", &[]),
    (EventKind::Specific(ServerEvent::Stalled), "Detected pause in JVM <_>approximately <index> ms<_>", &[]),
];

/// The message of `,131 [myid:] - INFO  [THREAD@1549] - message`, or of Kafka's `,131] INFO message (LOGGER)`.
pub(super) fn parse_message(mut stamp: Stamp, mut after_stamp: &str) -> Option<(Stamp, &str)> {
    if let Some(rest) = after_stamp.strip_prefix(',') {
        let millis = rest.get(..3)?.parse::<u16>().ok()?;
        stamp = Stamp { at: stamp.at + i64::from(millis) * MS, is_coarse: false, ..stamp };
        after_stamp = &rest[3..];
    }
    if let Some((level_and_message, _)) = after_stamp.rsplit_once(" (org.apache.zookeeper.") {
        let (_level, message) = level_and_message.trim_start_matches([']', ' ']).split_once(' ')?;
        return Some((stamp, message.trim_ascii()));
    }

    let (head, after_id) = after_stamp.split_once(" - ")?;
    if !head.is_empty() && !head.starts_with(" [myid:") {
        return None;
    }
    let (thread, message) = after_id.split_once("] -")?;
    thread.contains('@').then_some((stamp, message.trim_ascii()))
}

/// Returns the Java exception that starts on this line, after any collector prefix.
pub(super) fn find_exception(line: &str) -> Option<&str> {
    let mut starts = line.match_indices("java").map(|(start, _)| &line[start..]);
    starts.find(|rest| rest.split(':').next().is_some_and(|name| name.ends_with("Exception") && !name.contains(' ')))
}

/// Sets a failure event's reason from the exception on the following line.
pub(super) fn attach_exception(event: &mut Event, exception: &str) {
    event.failure = Failure::classify(exception);
    event.is_refused = exception.contains("refused");
    event.text = format!("{} {exception}", event.text).into();
    if exception.contains("changes proposed in reconfig") {
        event.kind = EventKind::Specific(ServerEvent::Reconfigured);
    }
}

/// Takes the writer from the name of the thread, or from the field `myid`.
pub(super) fn parse_writer<'a>(record: &Record<'a>) -> Member<'a> {
    let ids = [word_after(record.text, "[myid="), word_after(line_prefix(record), "[myid:")];
    parse_member(ids.into_iter().find(|id| !id.is_empty()).unwrap_or_default())
}

/// Parses an id, `name/IP:PORT` or `HOST:2888:3888:participant`. The election port is mapped to the quorum port.
fn parse_member(text: &str) -> Member<'_> {
    let text = text.trim_ascii();
    if text.parse::<u32>().is_ok() {
        return Member { id: format!("server.{text}").into(), ..Member::default() };
    }
    let (name, rest) = text.split_once('/').unwrap_or(("", text));
    let Some((ip, _)) = rest.split_once(":2888").or(rest.split_once(":3888")) else { return Member::default() };
    let host = if name.is_empty() { ip } else { name };
    let address = format!("{host}:2888");
    if !is_listen_address(&address) {
        return Member::default();
    }
    Member { address: Cow::Owned(address), ..Member::default() }
}

/// The letters and digits that follow `key`.
fn word_after<'a>(text: &'a str, key: &str) -> &'a str {
    let rest = text.split_once(key).map_or("", |(_, rest)| rest);
    rest.split(|c: char| !c.is_ascii_alphanumeric()).next().unwrap_or_default()
}

fn hex_after(text: &str, key: &str) -> Option<u64> {
    u64::from_str_radix(word_after(text, key).strip_prefix("0x")?, 16).ok()
}

fn epoch_of(zxid: u64) -> u64 {
    zxid >> 32
}

/// Extracts epochs and votes. `state.note` holds the id of the voting server and the id that it votes for.
fn extract_details<'a>(state: &mut ParserState, record: &Record<'a>, matched: &mut MatchedLine<'a>) {
    let message = record.message;
    let event = &mut matched.event;
    let Note { subject: voter, member: choice } = &mut state.note;
    let is_voter = matched.writer.id.is_empty() || matched.writer.id == *voter;
    match event.kind {
        EventKind::WonElection => event.term = hex_after(message, "zxid: ").map(epoch_of),
        EventKind::Specific(ServerEvent::TermKnown) => event.term = hex_after(message, "zxid ").map(epoch_of),
        EventKind::Specific(ServerEvent::Stalled) => {
            event.duration = event.index.take().map_or(0, |ms| i64::from(ms as u32) * MS)
        }
        EventKind::Candidate => {
            *voter = matched.writer.id.to_string();
            *choice = String::new();
        }
        EventKind::Specific(ServerEvent::Connected) if is_voter && choice != voter => {
            matched.leader.id = std::mem::take(choice).into()
        }
        EventKind::Identity if !matched.leader.id.is_empty() => {
            *voter = matched.writer.id.to_string();
            *choice = matched.leader.id.to_string();
        }
        EventKind::Identity => {
            let sender = parse_member(word_after(message, "n.sid:")).id;
            let vote = parse_member(word_after(message, "n.leader:")).id;
            match (word_after(message, "my state:"), word_after(message, "n.state:")) {
                ("LEADING", "LOOKING") if sender != matched.writer.id => {
                    event.kind = EventKind::Specific(ServerEvent::NoticedElection)
                }
                ("LOOKING", "LEADING") if is_voter => *choice = vote.into_owned(),
                ("LOOKING", "LOOKING") if is_voter && sender == *voter => {
                    // A server first votes for itself, with the epoch that it last followed.
                    if choice.is_empty() && vote == sender {
                        event.kind = EventKind::Specific(ServerEvent::TermKnown);
                        event.term = hex_after(message, "n.peerEpoch:");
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
fn infer_missing_fields(events: &mut [Event], member_events: &[usize], implied_events: &mut Vec<Event>) {
    let mut connected_leader = None;
    let mut leader_line: Option<usize> = None;
    let mut last_loss: Option<usize> = None;
    let mut has_role = false;
    let mut is_reconfigured = false;
    let mut pending_win = None;

    for &index in member_events {
        // An elected server that never finds a quorum starts another election.
        if events[index].kind == EventKind::Specific(ServerEvent::Elected) {
            pending_win = pending_win.or(Some(index));
        } else if events[index].kind.sets_role() || events[index].kind == EventKind::Specific(ServerEvent::NotLeader) {
            pending_win = None;
        }

        match events[index].kind {
            EventKind::Specific(ServerEvent::ConnectionFailed) if events[index].peer.is_some() => {
                events[index].kind = EventKind::PeerUnreachable
            }
            EventKind::Specific(ServerEvent::NoticedElection | ServerEvent::ConnectionFailed) if !has_role => {
                implied_events.push(implied_event(EventKind::Specific(ServerEvent::Leading), &events[index]));
                has_role = true;
            }
            EventKind::Started | EventKind::WonElection => {
                connected_leader = None;
                leader_line = None;
                last_loss = None;
                is_reconfigured = false;
            }
            EventKind::Specific(ServerEvent::Connected) => {
                connected_leader = events[index].leader;
                leader_line = None;
                last_loss = None;
            }
            EventKind::Specific(ServerEvent::InSync) if connected_leader.is_some() => {
                events[index].kind = EventKind::Follower;
                events[index].leader = connected_leader.take();
                leader_line = Some(index);
            }
            EventKind::LostLeader => {
                events[index].leader = leader_line.and_then(|line| events[line].leader);
                events[index].old_term = leader_line.and_then(|line| events[line].term);
                connected_leader = None;
                last_loss = Some(index);
            }
            EventKind::Specific(ServerEvent::Disconnected) => {
                if let Some(loss) = last_loss {
                    events[loss].leader = events[loss].leader.or(events[index].leader);
                }
            }
            EventKind::Specific(ServerEvent::TermKnown) => {
                let term = events[index].term;
                if let Some(line) = leader_line
                    && events[line].term.is_none()
                    && term.is_some()
                {
                    events[line].kind = EventKind::FollowsLeader;
                    events[line].term = term;
                    implied_events.push(implied_event(EventKind::Follower, &events[line]));
                }
                if let Some(loss) = last_loss.take() {
                    events[loss].old_term = term;
                }
                events[index].kind = EventKind::DISCARDED;
            }
            EventKind::Specific(ServerEvent::Reconfigured) => is_reconfigured = true,
            // The same message is logged after a reconfiguration, when no quorum was lost.
            EventKind::SteppedDown if is_reconfigured => events[index].kind = EventKind::Follower,
            _ => {}
        }
        has_role |= events[index].kind.sets_role();
    }

    // If two servers consider themselves elected at once, only a later line shows which one has a quorum.
    let has_rival = |index: usize| {
        let mut nearby_events =
            events.iter().skip(index.saturating_sub(MAX_SCANNED_EVENTS)).take(2 * MAX_SCANNED_EVENTS);
        nearby_events.any(|neighbour| {
            neighbour.kind == events[index].kind
                && neighbour.writer != events[index].writer
                && (neighbour.at - events[index].at).abs() < SECOND
        })
    };

    if let Some(index) = pending_win
        && !has_rival(index)
    {
        events[index].kind = EventKind::WonElection;
    }
}

/// Rule: a reconfiguration removed the leader or changed its address.
fn diagnose_reconfiguration<'a>(change: &LeaderChange<'_, 'a>) -> Option<Finding<'a>> {
    let line = change.find_event_before_end(
        EventKind::Specific(ServerEvent::Reconfigured),
        MAX_TRANSFER_TIME + SECOND,
        |_| true,
    )?;
    let explanation = format!(
        "A reconfiguration at {} removed {} or changed its address.",
        format_time_of_day(line.at),
        change.leader_name
    );
    Some(Finding::new(Cause::ConfigurationChange, true, explanation, [Some(line)]))
}

fn advice_for_cause(cause: Cause, name: &str) -> Option<String> {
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
