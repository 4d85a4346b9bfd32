//! Descriptions of HotStuff's events.

use quorumscope_core::protocols::hotstuff::{Event, IgnoreReason, ViewReason, VoteRejection};
use quorumscope_core::rules::Rule;

use super::presentation::PRESENTATION;
use crate::event_text::{CommitProof, Description, Rationale, RoleCause, Succession, bind};
use crate::lanes::Track;
use crate::protocols::replica::event_text::{CHECKPOINT, describe_forged_message, describe_invalid_state};
use crate::text::Count::{Blocks, Bytes, Requests};
use crate::timeline::MarkKind;

pub(super) const LEADER_ROTATION: Rationale =
    Rationale("Each [[view]] has a different leader, so a faulty leader is replaced after one view.", "HotStuff §4.4");
const CHAIN: Rationale = Rationale(
    "Each [[block]] carries the [[certificate|quorum certificate]] of its parent: one vote serves three phases of three blocks.",
    "HotStuff §5",
);
const VOTE: Rationale = Rationale(
    "A replica votes once per [[view]], and only as its [[lock|locked]] allows, so at most one block per view is \
     certified.",
    "HotStuff §4.1, §4.4",
);
const LOCK: Rationale = Rationale(
    "A replica [[locks|locked]] on a certified [[block]] with a certified child. Only a later certificate lets it leave that branch.",
    "HotStuff §4.1, §5",
);
const ONE_VOTE: Rationale =
    Rationale("Two votes in one view could certify two [[blocks|block]].", "HotStuff §4.4, Lemma 1");
const LOG_TIME: Rationale = Rationale("A leader that lies about the time could expire sessions and values early.", "");
const BOUNDED_MEMORY: Rationale =
    Rationale("Uncommitted blocks stay in memory, so empty blocks must commit them first.", "");
const CERTIFICATE_SECTION: &str = "HotStuff §4.2";
const CERTIFICATE: Rationale = Rationale(
    "With at most f faulty replicas, two [[quorums|quorum]] share an honest replica, which votes once per view.",
    CERTIFICATE_SECTION,
);
pub(crate) const COMMIT: Rationale = Rationale(
    "[[Three certified blocks|three-chain]] in consecutive views lock a quorum's honest replicas, so no other \
     branch can be certified.",
    "HotStuff §5, Theorem 5",
);
const CONSECUTIVE_VIEWS: Rationale =
    Rationale("Another branch could have been certified in the view between them.", "HotStuff §5, Appendix B.1");
const TIMEOUT: Rationale = Rationale(
    "A [[quorum]] abandons a [[view]] that makes no progress. The timeout doubles, up to a limit.",
    "DiemBFT v4, “Pacemaker”",
);
const LAST_VOTE: Rationale = Rationale(
    "A timeout carries its sender's last vote and [[highest certificate]], so a silent leader loses no votes.",
    "",
);
const FETCH: Rationale =
    Rationale("A certificate proves that honest replicas have the block, so others can fetch it.", "");

const COMMITTED_BY_CHAIN: &str = "Entry {entry} is committed at {node} by a three-chain: three certified blocks in \
    consecutive views, starting at view {view}, commit the first block and its ancestors.";

const BLOCK_TRACK: Track = Track::new("view {number}", &["propose", "vote"]);

// The indexes of the phases of `BLOCK_TRACK`. The last one completes the block.
const PROPOSE_PHASE: usize = 0;
const VOTE_PHASE: usize = 1;
const BLOCK_CERTIFIED: usize = 2;

pub(crate) fn describe(event: &Event, out: &mut Description) {
    let is_manual_timeout = out.is_manual_timeout;
    match event {
        Event::ViewEntered { view, leader, reason } => {
            bind!(out, view, leader)
                .set_sentence("{node} entered view {view}, led by {leader}: {reason}.")
                .set_rationale(LEADER_ROTATION);
            match reason {
                ViewReason::Started => {
                    out.set_sentence("{node} starts in view {view}, led by {leader}.").mark_as_recovery(&PRESENTATION)
                }
                ViewReason::Certificate => out
                    .set_reason("the previous view has a certificate")
                    .set_section("HotStuff §4.4; DiemBFT v4, “Pacemaker”"),
                ViewReason::TimeoutCertificate => out.set_reason("a quorum gave up on the previous view"),
                ViewReason::Alone => out.set_reason("its own timer expired"),
            };
            out.set_role_cause(RoleCause::Change).set_succession(Succession::TurnOf(*leader))
        }
        Event::Proposed { view, block, justify, requests } => {
            bind!(out, view, block, justify, requests = Requests(*requests))
                .set_sentence(
                    "{node}, the leader of view {view}, proposed block {block} with {requests}; its parent is \
                     certified in view {justify}.",
                )
                .set_detail_line("{node} proposed block {block} in view {view}")
                .set_rationale(CHAIN)
                .enter_phase(&BLOCK_TRACK, *view, view.0, PROPOSE_PHASE)
        }
        Event::Voted { view, block, justify, lock } => bind!(out, view, block, justify, lock)
            .set_sentence(
                "{node} voted for block {block} of view {view}: its parent is certified in view {justify}, and the \
                 lock is at view {lock}.",
            )
            .set_rationale(VOTE)
            .add_rules(&[Rule::HotStuffVoteOncePerView, Rule::HotStuffSafeNode])
            .enter_phase(&BLOCK_TRACK, *view, view.0, VOTE_PHASE),
        Event::VoteRejected { view, block, reason } => {
            bind!(out, view, block)
                .set_sentence("{node} did not vote for block {block} of view {view}: {reason}.")
                .set_headline("{node} did not vote for block {block}");
            match reason {
                VoteRejection::Voted { voted } => bind!(out, voted)
                    .set_reason("it votes only in views after {voted}")
                    .set_rationale(ONE_VOTE)
                    .add_rules(&[Rule::HotStuffVoteOncePerView]),
                VoteRejection::Unsafe { justify, lock } => bind!(out, justify, lock)
                    .set_reason(
                        "the block conflicts with its lock (view {lock}) and has no later certificate (view {justify})",
                    )
                    .set_rationale(LOCK)
                    .add_rules(&[Rule::HotStuffSafeNode]),
                VoteRejection::LogTime { stamp, clock } => bind!(out, stamp, clock)
                    .set_reason("its log time {stamp} µs is implausible at {clock} µs")
                    .set_rationale(LOG_TIME)
                    .add_rules(&[Rule::HotStuffLogTime]),
                VoteRejection::Equivocation => out
                    .set_reason("the leader has proposed another block in this view")
                    .set_rationale(ONE_VOTE)
                    .add_rules(&[Rule::HotStuffVoteOncePerView]),
                VoteRejection::TooLong => out
                    .set_reason("the block has requests, and too many earlier blocks await a commit or a checkpoint")
                    .set_rationale(BOUNDED_MEMORY),
            }
        }
        Event::VoteCounted { view, block, voter, have, needed, in_timeout } => {
            bind!(out, view, block, voter, have, needed)
                .bind_clause("source", if *in_timeout { ", from a timeout" } else { "" })
                .set_sentence(
                    "{node} counted {voter}'s vote for block {block} of view {view}{source}: {have} of {needed}.",
                )
                .set_rationale(if *in_timeout { LAST_VOTE } else { CERTIFICATE })
                .set_section(CERTIFICATE_SECTION)
                .add_rules(if *in_timeout { &[Rule::HotStuffVotesInTimeouts] } else { &[Rule::HotStuffQuorum] })
        }
        Event::CertificateFormed { view, block, voters } => bind!(out, view, block, voters)
            .set_sentence("{node} has a quorum certificate for block {block} of view {view}: {voters} voted for it.")
            .set_detail_line("{node} certified block {block} of view {view}")
            .set_rationale(CERTIFICATE)
            .add_rules(&[Rule::HotStuffQuorum])
            .enter_phase(&BLOCK_TRACK, *view, view.0, BLOCK_CERTIFIED),
        Event::HighCertificate { view, block } => bind!(out, view, block)
            .set_sentence("{node}'s highest certificate is for block {block} of view {view}.")
            .set_rationale(CHAIN),
        Event::Locked { view, block } => bind!(out, view, block)
            .set_sentence("{node} is locked on block {block} of view {view}: it has a certified child.")
            .set_detail_line("{node} is locked on the block of view {view}")
            .set_rationale(LOCK)
            .add_rules(&[Rule::HotStuffSafeNode]),
        Event::Committed { view, block, blocks, index } => bind!(out, view, block, index, blocks = Blocks(*blocks))
            .set_sentence(
                "{node} committed {blocks}, up to block {block} of view {view}. Its log now ends at index {index}.",
            )
            .set_detail_line("{node} committed block {block} of view {view}")
            .set_rationale(COMMIT)
            .add_rules(&[Rule::HotStuffConsecutiveViews])
            .set_commit_proof(CommitProof::EntriesThrough(*index, COMMITTED_BY_CHAIN)),
        Event::CommitHeld { views: [first, second, third] } => bind!(out, first, second, third)
            .set_sentence(
                "{node} commits nothing: the views {first}, {second} and {third} of its chain are not consecutive.",
            )
            .set_detail_line("{node} commits nothing: the three views are not consecutive")
            .set_rationale(CONSECUTIVE_VIEWS)
            .add_rules(&[Rule::HotStuffConsecutiveViews]),
        Event::TimedOut { view, waited, others } => bind!(out, view, waited, others)
            .set_sentence(match others {
                _ if is_manual_timeout => "{node} abandoned view {view}: its timer was fired manually.",
                0 => "{node} abandoned view {view} after waiting {waited}.",
                _ => "{node} abandoned view {view} after {waited}: {others} others had timed out.",
            })
            .set_headline("{node} abandoned view {view}")
            .set_rationale(TIMEOUT)
            .add_rules(&[Rule::HotStuffTimeoutCertificates, Rule::HotStuffTimerIsCapped])
            .set_succession(Succession::GaveUp),
        Event::LeaderSkipped { view, leader } => bind!(out, view, leader)
            .set_sentence("{node} abandoned view {view} without waiting: its leader {leader} is silent or slow.")
            .set_headline("{node} abandoned view {view}")
            .set_rationale(LEADER_ROTATION)
            .add_rules(&[Rule::HotStuffSkipFaultyLeader])
            .set_succession(Succession::GaveUp),
        Event::TimeoutCounted { view, voter, have, needed } => bind!(out, view, voter, have, needed)
            .set_sentence("{node} counted {voter}'s timeout for view {view}: {have} of {needed}.")
            .set_rationale(LAST_VOTE)
            .add_rules(&[Rule::HotStuffVotesInTimeouts]),
        Event::TimeoutCertificateFormed { view, highest } => bind!(out, view, highest)
            .set_sentence(
                "{node} has timeouts from a quorum for view {view}; their highest certificate is from view {highest}.",
            )
            .set_detail_line("{node}: a quorum timed out in view {view}")
            .set_rationale(TIMEOUT)
            .add_rules(&[Rule::HotStuffTimeoutCertificates, Rule::HotStuffTimerIsCapped]),
        Event::FetchBegan { block, view, from } => bind!(out, block, view, from)
            .set_sentence("{node} is missing block {block}, certified in view {view}, and requested it from {from}.")
            .set_detail_line("{node} requested block {block} from {from}")
            .set_rationale(FETCH),
        Event::Fetched { blocks, view } => bind!(out, view, blocks = Blocks(*blocks))
            .set_sentence("{node} fetched {blocks}, up to view {view}.")
            .set_rationale(FETCH),
        Event::CheckpointStable { index, signers } => bind!(out, index, signers)
            .set_sentence("The checkpoint at entry {index} is stable at {node}: {signers} have signed it.")
            .set_detail_line("{node}: the checkpoint at entry {index} is stable")
            .set_rationale(CHECKPOINT),
        Event::TransferBegan { index, from, bytes } => bind!(out, index, from, bytes = Bytes(*bytes))
            .set_sentence(
                "{node} learned of the checkpoint at entry {index} from {from}, and fetches what it lacks of \
                 its {bytes}.",
            )
            .set_headline("{node} fetches the state after entry {index}")
            .set_mark(MarkKind::SnapshotSent)
            .set_rationale(CHECKPOINT),
        Event::InvalidChunk { by } => describe_invalid_state(*by, out).set_rationale(CHECKPOINT),
        Event::StateInstalled { index } => bind!(out, index)
            .set_sentence("{node} installed the checkpoint at entry {index}.")
            .set_headline("{node} installed the checkpoint at entry {index}")
            .set_mark(MarkKind::SnapshotInstalled)
            .set_rationale(CHECKPOINT),
        Event::Ignored { from, reason } => {
            bind!(out, from).set_sentence("{node} ignored a message from {from}: {reason}.").set_reason(match reason {
                IgnoreReason::NotAVoter => "the sender is not a voter",
                IgnoreReason::Outdated => "it is for an earlier view",
                IgnoreReason::Malformed => "it is malformed",
                IgnoreReason::NotTheLeader => "the sender does not lead that view",
                IgnoreReason::CertificateOfAnotherView => "its certificate and its block are for different views",
                IgnoreReason::Unsolicited => "it was not requested",
            })
        }
        Event::Forged { from } => describe_forged_message(*from, out),
    };
}
