//! Tests that attacks have their intended effect on the messages, and that the cluster withstands them.

use quorumscope_core::protocols::{hotstuff, pbft};
use quorumscope_core::record::{AnyMessage, Body};
use quorumscope_core::types::{LogIndex, NodeId, TimeDelta};

use super::{Attack, ClientAttack};
use crate::check::linearizable::{self, Verdict};
use crate::scenario::profile::{Profile, SHORTEST_RUN, generate};
use crate::scenario::{ProtocolName, Run, Scenario, is_kind};
use crate::view::Content;

fn protocols() -> impl Iterator<Item = &'static str> {
    ["pbft", "hotstuff", "hybrid"].into_iter().step_by(crate::sweep::stride())
}

/// The latency of all links.
const LATENCY: TimeDelta = TimeDelta::from_millis(5);

/// The number of operations of the honest client.
const OPERATIONS: u64 = 16;

/// A scenario with one honest client, followed by `rest`.
fn text(protocol: &str, rest: &str) -> String {
    format!(
        "protocol = '{protocol}'\nnodes = 4\nsigner = 'cheap'\nuntil = '30s'\nnetwork.latency = '5ms'\n\
         [[client]]\noperations = {OPERATIONS}\nthink = '20ms'\n{rest}\n"
    )
}

fn attack_step(node: &str, attack: &str) -> String {
    format!("[[step]]\nat = '0s'\nbyzantine = {{ node = {node}, as = ['{attack}'] }}\n")
}

/// Runs the scenario, and asserts that it is safe and that the honest client completes its operations.
fn run_safely(protocol: &str, rest: &str) -> Run {
    let scenario = Scenario::from_toml(&text(protocol, rest)).expect("a scenario");
    assert_eq!(Scenario::from_toml(&scenario.to_toml()).as_ref(), Ok(&scenario));
    let mut run = Run::new(&scenario).expect("valid scenario");
    run.run_to_end();
    let history = run.simulation().history();
    assert_eq!((run.error(), run.simulation().violations()), (None, &[][..]), "{protocol} {rest}");
    assert_eq!(linearizable::check(history, 100_000), Verdict::Linearizable, "{protocol} {rest}");
    let completed = history.completed_since(Default::default()).filter(|(_, at)| at.is_some());
    assert_eq!(completed.count() as u64, OPERATIONS, "{protocol} {rest}");
    run
}

/// Each message between nodes, with its sender and its time in flight.
fn messages(run: &mut Run) -> Vec<(NodeId, AnyMessage, TimeDelta)> {
    let mut sent = std::collections::BTreeMap::new();
    let mut departed = Vec::new();
    for record in run.take_records() {
        match record.body {
            Body::Sent { message, .. } => drop(sent.insert(record.id, (record.node.expect("a sender"), message))),
            Body::Departed { message, arrives: Some(arrives), .. } => {
                if let Some((from, message)) = sent.remove(&message) {
                    departed.push((from, message, arrives - record.at));
                }
            }
            _ => {}
        }
    }
    departed
}

fn uses(run: &Run, attack: Attack) -> u64 {
    run.simulation().coverage().lies[attack as usize]
}

#[test]
fn mutated_messages_pass_signature_verification() {
    for protocol in protocols() {
        for node in ["'n1'", "'n3'"] {
            let run = run_safely(protocol, &attack_step(node, "mutate"));
            assert!(uses(&run, Attack::Mutate) > 0, "{protocol} {node}");
            assert_eq!(run.simulation().coverage().forged, 0, "{protocol} {node}");
        }
    }
}

#[test]
fn mutate_reaches_each_field_of_a_vote() {
    let mut run =
        run_safely("pbft", &format!("[protocol-config]\nevidence = false\n{}", attack_step("'n3'", "mutate")));
    let mut honest = Vec::new();
    let mut lies = Vec::new();
    for (from, message, _) in messages(&mut run) {
        if let AnyMessage::Pbft(pbft::Message::Prepare(vote) | pbft::Message::Commit(vote)) = message {
            if from == NodeId(3) {
                lies.push(vote.subject);
            } else {
                honest.push(vote.subject);
            }
        }
    }
    lies.retain(|lie| !honest.contains(lie));
    let differences = |lie: &pbft::VoteTarget| {
        let all =
            honest.iter().map(|vote| [vote.view != lie.view, vote.sequence != lie.sequence, vote.hash != lie.hash]);
        all.filter(|fields| fields.iter().filter(|differs| **differs).count() == 1).collect::<Vec<_>>()
    };
    assert!(lies.iter().all(|lie| !differences(lie).is_empty()), "only one field changes");
    for field in 0..3 {
        assert!(lies.iter().flat_map(differences).any(|fields| fields[field]), "field {field}");
    }
}

#[test]
fn fixed_delay_holds_every_message_equally() {
    for protocol in protocols() {
        let mut run = run_safely(protocol, &attack_step("'n1'", "fixed-delay 70ms"));
        assert!(uses(&run, Attack::FixedDelay) > 0);
        for (from, message, flight) in messages(&mut run) {
            let added = if from == NodeId(1) { 70_000 } else { 0 };
            assert_eq!(flight.0, LATENCY.0 + added, "{protocol}: {message:?}");
        }
    }
}

/// All sources are slow, so the test does not depend on the one that n4 chooses.
#[test]
fn slow_state_delays_only_state_transfer() {
    for protocol in protocols() {
        let rest = format!(
            "[[client]]\noperations = 40\nthink = '200ms'\n[protocol-config]\ncheckpoint_interval = 4\n\
             [[step]]\nat = '0s'\ncrash = 'n4'\n[[step]]\nat = '7s'\nrestart = 'n4'\n{}",
            attack_step("['n1', 'n2', 'n3']", "slow-state 30ms")
        );
        let scenario = Scenario::from_toml(&text(protocol, &rest)).expect("a scenario");
        let mut run = Run::new(&scenario).expect("valid scenario");
        run.run_to_end();
        let (slow, prompt): (Vec<_>, Vec<_>) =
            messages(&mut run).into_iter().partition(|(_, _, flight)| *flight > LATENCY);
        assert!(!slow.is_empty() && slow.len() < prompt.len(), "{protocol}");
        for (_, message, flight) in slow {
            assert_eq!(flight.0, LATENCY.0 + 30_000, "{protocol}");
            assert!(is_kind("catch-up", &Content::Peer(message)), "{protocol}");
        }
        assert!(run.simulation().coverage().snapshots_installed > 0, "{protocol}");
    }
}

/// An honest leader extends the attacker's block, although that block skips a certified one.
#[test]
fn omit_block_orphans_a_certified_block() {
    let mut run = run_safely("hotstuff", &attack_step("'n3'", "omit-block"));
    let mut certified = Vec::new();
    let mut forks = Vec::new();
    let mut extended = Vec::new();
    for (from, message, _) in messages(&mut run) {
        match message {
            AnyMessage::HotStuff(hotstuff::Message::Certificate(certificate)) => certified.push(certificate.view),
            AnyMessage::HotStuff(hotstuff::Message::Proposal(proposal)) if from == NodeId(3) => {
                let block = &proposal.block;
                if certified.iter().any(|view| block.justify().view < *view && *view < block.view()) {
                    forks.push(block.hash());
                }
            }
            AnyMessage::HotStuff(hotstuff::Message::Proposal(proposal)) => extended.push(proposal.block.parent()),
            _ => {}
        }
    }
    assert!(forks.iter().any(|fork| extended.contains(fork)), "{} forks", forks.len());
}

#[test]
fn honest_client_is_served_beside_byzantine_client() {
    for protocol in protocols() {
        for attack in ClientAttack::ALL {
            let name = attack.name();
            let run =
                run_safely(protocol, &format!("[[client]]\noperations = 6\nthink = '20ms'\nbyzantine = '{name}'"));
            let coverage = run.simulation().coverage();
            assert!(coverage.client_lies >= 6, "{protocol} {name}");
            assert_eq!(coverage.forged > 0, attack == ClientAttack::BadSignature, "{protocol} {name}");
            if attack == ClientAttack::Equivocate {
                let entries: Vec<_> =
                    (1..).map_while(|index| run.simulation().decided_entry(LogIndex(index))).collect();
                let conflicts = entries.iter().any(|a| {
                    entries.iter().any(|b| (a.client, a.number) == (b.client, b.number) && a.payload != b.payload)
                });
                assert!(conflicts, "{protocol} orders both versions of a request");
            }
        }
    }
}

#[test]
fn invalid_attack_arguments_give_helpful_errors() {
    let client = |attacks: &str| format!("[[client]]\noperations = 1\nbyzantine = {attacks}");
    for (protocol, rest, expected) in [
        ("pbft", attack_step("'n1'", "delay 2s"), "\"delay\" takes no delay; only \"fixed-delay\" and"),
        ("pbft", attack_step("'n1'", "slow-state soon"), "such as \"slow-state 200ms\""),
        ("pbft", attack_step("'n1'", "fixed-delay 2h"), "needs a delay of at most 1h"),
        ("pbft", attack_step("'n1'", "omit-block"), "pbft has no attack \"omit-block\""),
        ("pbft", client("['equivocat']"), "did you mean \"equivocate\"?"),
        ("pbft", client("[]"), "needs at least one attack"),
        ("pbft", "[[client]]\nbyzantine = 'malformed'".into(), "requires \"operations\""),
        ("raft", client("'malformed'"), "raft has no Byzantine clients"),
    ] {
        let text = text(protocol, &rest).replace("signer = 'cheap'\n", "");
        let error = Scenario::from_toml(&text).expect_err("the input is invalid").to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn byzantine_profile_generates_every_attack() {
    for protocol in ProtocolName::ALL.into_iter().filter(|protocol| protocol.is_bft()) {
        let plan = Profile::Byzantine.plan();
        let mut written = String::new();
        for seed in 0..100 {
            written += &generate(protocol, 4, seed, &plan, SHORTEST_RUN, &[]).to_toml();
        }
        let of_nodes = Attack::of(protocol).map(|attack| (attack.name(), if attack.takes_delay() { ' ' } else { '"' }));
        for (name, end) in of_nodes.chain(ClientAttack::ALL.map(|attack| (attack.name(), '"'))) {
            assert!(written.contains(&format!("\"{name}{end}")), "{} {name}", protocol.name());
        }
    }
}
