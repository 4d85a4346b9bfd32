//! Tests that tallies and the table of a new view agree with the nodes' state and with the messages that have arrived.

use std::collections::{BTreeMap, BTreeSet};

use quorumscope_core::crypto::Hash256;
use quorumscope_core::event::Event;
use quorumscope_core::membership::Membership;
use quorumscope_core::protocols::paxos;
use quorumscope_core::protocols::pbft::{Message, ReplicaStatus};
use quorumscope_core::record::{AnyHard, AnyMessage, Body, Detail, Endpoint, Names, Record, Role};
use quorumscope_core::rules::Rule;
use quorumscope_core::types::{LogIndex, NodeId, Sequence, Term};
use quorumscope_lab::protocols::ProtocolName;
use quorumscope_lab::scenario::Scenario;
use quorumscope_lab::state::{Content, NodeView};

use super::board_tests::run_and_inspect;
use super::{
    NewViewTable, Report, Seat, SeatRow, Standing, Tally, Topic, VotePhase, new_view_table, request_label, tally,
};
use crate::View;
use crate::event_text::{Description, describe};
use crate::lecture_tests::{AuditedRun, Coverage, words};
use crate::protocols::pbft::batches;
use crate::snapshots::short_hash;
use crate::timeline::MarkKind;

/// Identifies a PBFT vote by its receiver, its sender, whether it is a commit, its view and its sequence number.
type VoteKey = (NodeId, NodeId, bool, Term, Sequence);

/// Follows a run, and checks a node's tally whenever its status changes.
struct Audit<'a> {
    run: &'a AuditedRun,
    view: View,
    delivered_votes: BTreeMap<VoteKey, Vec<Hash256>>,
    /// The ballot and the instance of each Accepted that has arrived, after its receiver and its sender.
    delivered_accepts: BTreeSet<(NodeId, NodeId, paxos::Ballot, LogIndex)>,
    /// The acceptors with which each Paxos leader has announced that an instance is chosen.
    choices: BTreeMap<(NodeId, LogIndex), Vec<NodeId>>,
    /// The nodes that have announced the installation of a fetched state.
    installers: BTreeSet<NodeId>,
    /// The labels of the requests that the clients have sent.
    requests: BTreeSet<String>,
    /// Includes the labels of the rows that have been checked.
    coverage: Coverage,
}

/// Checks each tally and each table of a new view that `run` shows.
pub(crate) fn check_tallies(run: &AuditedRun) -> Coverage {
    let mut audit = Audit {
        run,
        view: View::default(),
        delivered_votes: BTreeMap::new(),
        delivered_accepts: BTreeSet::new(),
        choices: BTreeMap::new(),
        installers: BTreeSet::new(),
        requests: BTreeSet::new(),
        coverage: Coverage::new(),
    };
    for record in &run.records {
        audit.note_delivery(record);
        audit.view.fold(record);
        match (&record.body, record.node) {
            (Body::RequestSent { operation, .. }, _) => _ = audit.requests.insert(request_label(operation)),
            (Body::Event(Event::Paxos(paxos::Event::Chosen(_, instance, acceptors))), Some(id)) => {
                audit.choices.insert((id, *instance), acceptors.clone());
            }
            (Body::Event(event), Some(id)) if is_installation(event) => {
                audit.installers.insert(id);
            }
            (Body::Status(_), Some(id)) => audit.check_node(id),
            _ => {}
        }
    }
    audit.coverage
}

impl Audit<'_> {
    fn note_delivery(&mut self, record: &Record) {
        let Body::Delivered { message } = record.body else { return };
        let Some(key) = self.view.resolve_copy(message, record.at) else { return };
        let message = &self.view.messages[&key];
        let (Endpoint::Node(from), Endpoint::Node(to)) = (message.from, message.to) else { return };
        let content = match &message.content {
            Content::Peer(AnyMessage::Paxos(paxos::Message {
                ballot, body: paxos::Body::Accepted(instance), ..
            })) => {
                self.delivered_accepts.insert((to, from, *ballot, *instance));
                return;
            }
            Content::Peer(AnyMessage::Pbft(Message::Later { message, .. })) => &**message,
            Content::Peer(AnyMessage::Pbft(message)) => message,
            _ => return,
        };
        let (is_commit, target) = match content {
            Message::Prepare(vote) => (false, vote.subject),
            Message::Commit(vote) => (true, vote.subject),
            _ => return,
        };
        self.delivered_votes.entry((to, from, is_commit, target.view, target.sequence)).or_default().push(target.hash);
    }

    fn check_node(&mut self, id: NodeId) {
        let view = &self.view;
        let node = &view.nodes[&id];
        let case = format!("{}, {id} at {} µs", view.name, view.at.0);
        if let Some(table) = new_view_table(view, id) {
            check_table(&table, node, &case);
            self.coverage.insert("table".into());
        }
        let Some(tally) = tally(view, id, None, self.run.is_weakened()) else {
            let is_counting = !node.is_byzantine && node.epoch() == view.epoch;
            assert!(!is_counting || node.status.role != Role::Candidate, "{case}: a candidate has no tally");
            return;
        };
        let case = format!("{case}: {tally:?}");
        assert!(!node.is_byzantine && !tally.subject.is_empty(), "{case}");

        self.check_subject(&tally, node, &case);
        self.check_numbers(&tally, node, &case);
        match node.status.detail.as_deref() {
            _ if tally.standing == Standing::Reached("same hash") => {
                self.check_fetched_state(id, &tally, &case);
                self.coverage.insert("fetched state".into());
            }
            Some(Detail::Paxos(_)) if node.status.role == Role::Leader => self.check_accepts(id, &tally, &case),
            None | Some(Detail::Paxos(_)) => check_candidate(&tally, node, &case),
            Some(Detail::Pbft(replica)) => self.check_replica(id, &tally, replica, &case),
            Some(Detail::HotStuff(replica)) if tally.standing == Standing::Reached("QC") => {
                assert_eq!(tally.term.within_instance(), replica.high.view, "{case}");
            }
            Some(Detail::HotStuff(_)) => check_candidate(&tally, node, &case),
            Some(Detail::Hybrid(replica)) => {
                if let (Topic::Batch(sequence), Some(rounds)) = (tally.topic, &replica.rounds) {
                    let link = rounds.links.iter().find(|link| link.sequence == sequence).expect(&case);
                    assert_eq!(counted(&tally.rows[0]), link.acknowledged, "{case}");
                    assert_eq!(counted(&tally.rows[1]), link.named, "{case}");
                    assert_eq!(tally.standing == Standing::Reached("committed"), link.committed, "{case}");
                }
            }
        }
        for row in tally.rows {
            if row.seats.iter().any(|(_, seat)| *seat == Seat::OtherVote) {
                self.coverage.insert("other vote".into());
            }
            self.coverage.insert(row.label);
        }
        if view.epoch > 0 {
            self.coverage.insert("tally: later epoch".into());
        }
        if self.run.is_weakened() {
            self.coverage.insert("tally: weakened".into());
        }
    }

    /// Compares the subject with the node's term and with the clients' requests.
    fn check_subject(&self, tally: &Tally, node: &NodeView, case: &str) {
        let subject = words(&tally.subject);
        for request in tally.subject.split(' ').filter(|word| word.contains('=')) {
            let is_sent = match request.strip_suffix('…') {
                Some(start) => self.requests.iter().any(|sent| sent.starts_with(start)),
                None => self.requests.contains(request),
            };
            assert!(is_sent, "{case}");
        }
        if tally.topic == Topic::Leader {
            let term = node.status.term.within_instance().0 + u64::from(node.status.role == Role::PreCandidate);
            assert_eq!(subject[1], term.to_string(), "{case}");
        }
    }

    /// Compares the seats with the node's voters, and the standing with the seats.
    fn check_numbers(&self, tally: &Tally, node: &NodeView, case: &str) {
        let voter_sets = self.run.voter_sets(node);
        assert!(tally.rows.len() >= voter_sets.len(), "{case}: the voters are {voter_sets:?}");
        for (row, voters) in tally.rows.iter().zip(voter_sets.iter().cycle()) {
            assert!(row.seats.iter().map(|(voter, _)| voter).eq(voters), "{case}: the voters are {voter_sets:?}");
            let needed = if row.label == "alarms" { self.run.max_faulty(voters) + 1 } else { self.run.quorum(voters) };
            assert_eq!(row.needed as usize, needed, "{case}");
        }

        // Each half of a joint configuration must have a quorum.
        let deciding_rows = &tally.rows[..voter_sets.len()];
        let short_row = deciding_rows.iter().find(|row| counted(row).len() < row.needed as usize);
        match tally.standing {
            Standing::Short { has, needs, .. } => {
                assert_eq!(
                    Some((has as usize, needs)),
                    short_row.map(|row| (counted(row).len(), row.needed)),
                    "{case}"
                );
            }
            Standing::Reached(_) if deciding_rows.len() > 1 => assert_eq!(short_row, None, "{case}"),
            Standing::Reached(_) | Standing::Conflict => {
                // A peer's commit certificate reaches the hard state only when its batch is executed.
                let lacks_certificate =
                    matches!(tally.topic, Topic::Batch(sequence) if tally.subject == sequence.to_string());
                assert!(lacks_certificate || tally.rows.iter().any(SeatRow::has_quorum), "{case}");
            }
            Standing::Waiting(_) => {}
        }
    }

    /// Compares the tally of a Paxos leader with the responses that have arrived, and with its events.
    fn check_accepts(&self, id: NodeId, tally: &Tally, case: &str) {
        let node = &self.view.nodes[&id];
        let Some(AnyHard::Paxos(hard)) = &node.hard else { panic!("{case}") };
        let Topic::Batch(Sequence(number)) = tally.topic else { panic!("{case}") };
        let instance = LogIndex(number);
        let is_chosen = tally.standing == Standing::Reached("chosen");
        assert_eq!(instance, if is_chosen { node.status.commit } else { node.status.commit.next() }, "{case}");
        let row = &tally.rows[0];
        if is_chosen {
            let mut acceptors = self.choices.get(&(id, instance)).expect(case).clone();
            acceptors.retain(|acceptor| row.seats.iter().any(|(voter, _)| voter == acceptor));
            assert_eq!(counted(row), acceptors, "{case}");
            return;
        }

        // Without these rules, a leader counts votes of other ballots, or forgets votes.
        let rules = [Rule::PaxosCountOneBallot, Rule::PaxosOneValueABallot];
        if rules.iter().any(|rule| self.run.scenario.rules_off.contains(rule)) {
            return check_candidate(tally, node, case);
        }
        for (voter, seat) in row.seats.iter().filter(|(voter, _)| *voter != id) {
            let has_responded = self.delivered_accepts.contains(&(id, *voter, hard.promised, instance));
            assert_eq!(seat.counts(), has_responded, "{case}: the seat of {voter}");
        }
    }

    /// Checks that the node has installed a fetched state, and that both hashes are that of its snapshot.
    fn check_fetched_state(&self, id: NodeId, tally: &Tally, case: &str) {
        assert!(self.installers.contains(&id), "{case}");
        let hash = short_hash(self.view.nodes[&id].snapshot.as_ref().expect(case).digest);
        assert!(tally.subject.contains(&hash) && tally.rows[0].label.contains(&hash), "{case}");
    }

    fn check_replica(&self, id: NodeId, tally: &Tally, replica: &ReplicaStatus, case: &str) {
        let sequence = match tally.topic {
            Topic::Batch(sequence) if tally.rows.len() == 2 => sequence,
            Topic::Checkpoint => {
                assert_eq!(tally.subject, format!("checkpoint {}", replica.checkpoint.0), "{case}");
                assert_eq!(counted(&tally.rows[0]), replica.checkpoint_signers, "{case}");
                assert_eq!(
                    matches!(tally.standing, Standing::Reached("stable" | "signed")),
                    replica.checkpoint == replica.stable,
                    "{case}"
                );
                return;
            }
            Topic::Leader if !replica.view_changes.is_empty() => {
                assert_eq!(counted(&tally.rows[0]), replica.view_changes, "{case}");
                return;
            }
            Topic::Batch(_) | Topic::Leader | Topic::Block | Topic::ModeSwitch => return,
        };

        let slot = replica.slots.iter().find(|slot| slot.sequence == sequence).expect(case);
        assert_eq!(counted(&tally.rows[0]), slot.prepares, "{case}");
        assert_eq!(counted(&tally.rows[1]), slot.commits, "{case}");
        assert_eq!(tally.standing == Standing::Reached("prepared"), slot.prepared && !slot.committed, "{case}");
        assert_eq!(tally.standing == Standing::Reached("committed"), slot.committed, "{case}");

        let counts_any_digest = self.run.scenario.rules_off.contains(&Rule::PbftVotesMatchDigest);
        let counts = |digest: &Hash256| counts_any_digest || slot.hash.is_none_or(|own| own == *digest);
        for row in &tally.rows {
            let is_commit = row.phase == Some(VotePhase::Commit);
            for (voter, seat) in &row.seats {
                let key = (id, *voter, is_commit, replica.view, sequence);
                let digests = self.delivered_votes.get(&key).cloned().unwrap_or_default();
                let is_true = match seat {
                    Seat::Vote => *voter == id || digests.iter().any(counts),
                    Seat::OtherVote => digests.iter().any(|digest| Some(*digest) != slot.hash),
                    Seat::Proposal => Some(*voter) == replica.primary && !is_commit,
                    Seat::Empty => true,
                    Seat::InFlight | Seat::Rejection => false,
                };
                assert!(is_true, "{case}: the seat of {voter}");
            }
        }
    }
}

fn is_installation(event: &Event) -> bool {
    let mut description = Description::with_text(NodeId(1), Names::NONE);
    describe(event, &mut description);
    description.mark == Some(MarkKind::SnapshotInstalled)
}

fn counted(row: &SeatRow) -> Vec<NodeId> {
    row.seats.iter().filter(|(_, seat)| seat.counts()).map(|(voter, _)| *voter).collect()
}

fn check_candidate(tally: &Tally, node: &NodeView, case: &str) {
    for (voter, seat) in tally.rows.iter().flat_map(|row| &row.seats) {
        assert_eq!(*seat == Seat::Vote, node.status.votes.contains(&(*voter, true)), "{case}");
        assert_eq!(*seat == Seat::Rejection, node.status.votes.contains(&(*voter, false)), "{case}");
    }
}

fn check_table(table: &NewViewTable, primary: &NodeView, case: &str) {
    let new_view = batches::hard_state(primary).and_then(|hard| hard.new_view.as_ref()).expect(case);
    let shown_count: u64 = table.columns.iter().map(|column| column.last.0 - column.first.0 + 1).sum();
    assert_eq!(shown_count as usize, new_view.pre_prepares.len().max(1), "{case}");

    for column in &table.columns {
        for (change, report) in new_view.view_changes.iter().zip(&column.reports) {
            let mut sequences = change.prepared.iter().map(|prepared| prepared.subject.sequence);
            let has_certificate = sequences.any(|sequence| column.first <= sequence && sequence <= column.last);
            assert_eq!(*report != Report::Nothing, has_certificate, "{case}: {table:?}");
        }
        let batches = column.reports.iter().filter_map(|report| match report {
            Report::Batch { label, term, .. } => Some((term, label)),
            Report::Nothing | Report::Matching { .. } => None,
        });
        if let Some((_, latest)) = batches.max() {
            assert!(matches!(&column.proposal, Report::Batch { label, .. } if label == latest), "{case}: {table:?}");
        }
    }
}

#[test]
fn weakened_tallies_need_one_vote_less() {
    for (protocol, rule) in [(ProtocolName::Raft, Rule::MajorityQuorum), (ProtocolName::Pbft, Rule::PbftQuorum)] {
        let document = format!("protocol = '{}'\nnodes = 5\nuntil = '500ms'\n[[client]]\nid = 'c1'", protocol.name());
        let scenario = Scenario { rules_off: vec![rule], ..Scenario::from_toml(&document).expect("a scenario") };
        assert!(check_tallies(&AuditedRun::new(&scenario)).contains("tally: weakened"));
    }
}

#[test]
fn paxos_leader_counts_accepts_until_value_is_chosen() {
    const WRITE: &str = "protocol = 'paxos'\nnodes = 5\nopen_sessions = true\nuntil = '200ms'\n\
        step = [{ at = '0ms', timeout = 'n1' }]\n[[client]]\nid = 'c1'\noperations = 1\ntakes_turns = true";
    let mut standings = Vec::new();
    run_and_inspect(WRITE, 200, |view| {
        if let Some(tally) = tally(view, NodeId(1), None, false)
            && tally.subject == "x=1"
        {
            standings.push(tally.standing);
        }
    });
    standings.dedup();
    let short = |has| Standing::Short { has, needs: 3, is_lost: false };
    assert_eq!(standings, [short(0), short(1), short(2), Standing::Reached("chosen")]);
}

#[test]
fn paxos_accepts_match_node_state_with_new_members_and_rules_off() {
    for document in [
        include_str!("../../../../scenarios/paxos-members.toml"),
        include_str!("../../../../scenarios/paxos-duelling-proposers.toml"),
        include_str!("../../../../scenarios/witness/paxos-count-one-ballot.toml"),
        include_str!("../../../../scenarios/witness/paxos-execute-in-order.toml"),
        include_str!("../../../../scenarios/witness/paxos-one-value-a-ballot.toml"),
    ] {
        let scenario = Scenario::from_toml(document).expect("a scenario");
        assert!(check_tallies(&AuditedRun::new(&scenario)).contains("accepts"), "{}", scenario.name);
    }
}

/// A Byzantine peer corrupts the state that it sends. The receiver notices that only if it compares the hashes.
#[test]
fn forged_state_is_not_shown_to_match() {
    let witness = include_str!("../../../../scenarios/witness/pbft-snapshot-matches-proof.toml");
    let mut scenario = Scenario::from_toml(witness).expect("a scenario");
    let shows_match = |scenario: &Scenario| check_tallies(&AuditedRun::new(scenario)).contains("fetched state");
    assert!(!shows_match(&scenario));

    // The last step cuts the receiver off from the honest peers.
    scenario.steps.pop();
    scenario.rules_off.clear();
    assert!(shows_match(&scenario));
}

const TWO_FACED_PRIMARY: &str = include_str!("../../../../scenarios/pbft-two-faced-primary.toml");
const SILENT_PRIMARY: &str = include_str!("../../../../scenarios/pbft-silent-primary.toml");

#[test]
fn lie_and_view_change_match_node_state() {
    for (document, label) in
        [(TWO_FACED_PRIMARY, "other vote"), (SILENT_PRIMARY, "asked by"), (SILENT_PRIMARY, "table")]
    {
        let coverage = check_tallies(&AuditedRun::new(&Scenario::from_toml(document).expect("a scenario")));
        assert!(coverage.contains(label), "{label}: {coverage:?}");
    }
}

/// The primary proposes one request to n2 and n3, and another to n4.
#[test]
fn deceived_backup_cannot_reach_quorum() {
    let view = run_and_inspect(TWO_FACED_PRIMARY, 545, |_| {});
    let deceived = tally(&view, NodeId(4), None, false).expect("n4 has a pre-prepare");
    let seats: Vec<Seat> = deceived.rows[0].seats.iter().map(|(_, seat)| *seat).collect();
    assert_eq!(seats, [Seat::Proposal, Seat::OtherVote, Seat::OtherVote, Seat::Vote]);
    assert_eq!(deceived.standing, Standing::Short { has: 2, needs: 3, is_lost: true });

    let other = tally(&view, NodeId(2), None, false).expect("n2 has a pre-prepare");
    assert!(matches!(other.standing, Standing::Reached(_)) && other.subject != deceived.subject, "{other:?}");
    assert_eq!(tally(&view, NodeId(1), None, false), None);
}

#[test]
fn joint_candidate_needs_both_majorities() {
    let nodes = |numbers: [u32; 3]| numbers.map(NodeId).to_vec();
    let members = Membership { outgoing: nodes([1, 2, 3]), voters: nodes([3, 4, 5]), ..Membership::default() };
    let standing = |votes: &[(u32, bool)]| {
        let votes: Vec<(NodeId, bool)> =
            votes.iter().map(|(voter, is_granted)| (NodeId(*voter), *is_granted)).collect();
        Tally::of_candidate(String::new(), "votes", Term(1), &members, &votes, false).standing
    };
    assert_eq!(standing(&[(1, true), (3, true)]), Standing::Short { has: 1, needs: 2, is_lost: false });
    assert_eq!(standing(&[(1, false), (2, false)]), Standing::Short { has: 0, needs: 2, is_lost: true });
    assert_eq!(standing(&[(1, true), (3, true), (4, true)]), Standing::Reached("a majority"));
}

#[test]
fn granted_vote_is_in_flight_before_it_counts() {
    const ELECTION: &str =
        "protocol = 'raft'\nnodes = 5\nprotocol-config.pre_vote = false\nstep = [{ at = '1ms', timeout = 'n1' }]";
    let mut seats = Vec::new();
    run_and_inspect(ELECTION, 100, |view| {
        if let Some(tally) = tally(view, NodeId(1), None, false) {
            seats.extend(tally.rows[0].seats.iter().skip(1).map(|(_, seat)| *seat));
        }
    });
    let first = |wanted: Seat| seats.iter().position(|seat| *seat == wanted).expect("the election has such a seat");
    assert!(first(Seat::Empty) < first(Seat::InFlight) && first(Seat::InFlight) < first(Seat::Vote));
}

#[test]
fn stuck_batch_has_the_tally_although_most_replicas_have_finished_an_older_one() {
    let text = "protocol = 'pbft'\nnodes = 4\nuntil = '1s'\n[[client]]\noperations = 20\nthink = '100ms'\n\
        [[step]]\nat = '250ms'\npartition = [['n1'], ['n2', 'n3', 'n4']]";
    let mut run = quorumscope_lab::scenario::Run::new(&Scenario::from_toml(text).unwrap()).unwrap();
    run.run_to_end();
    let mut view = View::default();
    for record in run.take_records() {
        view.fold(&record);
        let Some(own) = tally(&view, NodeId(1), None, false) else { continue };
        if !view.cut.is_empty() && view.messages.is_empty() && !matches!(own.standing, Standing::Reached(_)) {
            let Some(super::Votes::Tallies(columns)) = super::votes(&view, None, false) else { panic!("no tally") };
            return assert_eq!(columns.topic, own.topic);
        }
    }
    panic!("the primary has no open batch");
}
