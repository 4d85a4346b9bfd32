//! Descriptions of HotStuff's events.

use quorumscope_core::protocols::hotstuff::{Event, IgnoreReason, ViewReason, VoteRejection};
use quorumscope_core::rules::Rule;

use super::present::PRESENTATION;
use crate::presentation::describe::{CommitProof, Description, Rationale, RoleCause, Succession, with};
use crate::presentation::lanes::Track;
use crate::presentation::timeline::MarkKind;
use crate::protocols::replica::describe::{CHECKPOINT, bad_state, forged};
use crate::text::Count::{Blocks, Bytes, Requests};

const ROTATE: Rationale =
    Rationale("Each [[view]] has a different leader, so a faulty leader costs only one view.", "DiemBFT v4 §3.3");
const CHAIN: Rationale = Rationale(
    "Each [[block]] carries the [[certificate|quorum certificate]] of its parent: one vote serves three phases of three blocks.",
    "HotStuff §5",
);
const VOTE: Rationale = Rationale(
    "A replica votes once per [[view]], and only as its [[lock|locked]] allows, so at most one block per view is \
     certified.",
    "HotStuff §5, Algorithm 1",
);
const LOCK: Rationale = Rationale(
    "A replica [[locks|locked]] on a certified [[block]] with a certified child. Only a later certificate lets it leave that branch.",
    "HotStuff §5, Algorithm 1",
);
const ONE_VOTE: Rationale =
    Rationale("Two votes in one view could certify two [[blocks|block]].", "HotStuff §5, Algorithm 1");
const LOG_TIME: Rationale =
    Rationale("A leader that lies about the time could expire sessions and values early.", "HotStuff §5, Algorithm 1");
const BOUNDED: Rationale =
    Rationale("Uncommitted blocks stay in memory, so empty blocks must commit them first.", "HotStuff §5, Algorithm 1");
const CERTIFICATE_SECTION: &str = "HotStuff §4.2";
const CERTIFICATE: Rationale = Rationale(
    "With at most f faulty replicas, two [[quorums|quorum]] share an honest replica, which votes once per view.",
    CERTIFICATE_SECTION,
);
pub(crate) const COMMIT: Rationale = Rationale(
    "[[Three certified blocks|three-chain]] in consecutive views lock a quorum, so no other branch can be certified.",
    "HotStuff §5, Theorem 2",
);
const CONSECUTIVE: Rationale =
    Rationale("Another branch could have been certified in the view between them.", "HotStuff §5, Theorem 2");
const TIMEOUT: Rationale = Rationale(
    "A [[quorum]] abandons a [[view]] that makes no progress. The timeout doubles, up to a limit.",
    "DiemBFT v4 §3.3",
);
const LAST_VOTE: Rationale = Rationale(
    "A timeout carries its sender's last vote and [[highest certificate]], so a silent leader loses no votes.",
    "DiemBFT v4 §3.3",
);
const FETCH: Rationale =
    Rationale("A certificate proves that honest replicas have the block, so others can fetch it.", "");

const BY_CHAIN: &str = "Entry {entry} is committed at {node} by a three-chain: three certified blocks in consecutive \
    views, starting at view {view}, commit the first block and its ancestors.";

const BLOCK: Track = Track::new("view {number}", &["propose", "vote"]);

pub(crate) fn describe(event: &Event, out: &mut Description) {
    match event {
        Event::ViewEntered { view, leader, reason } => {
            with!(out, view, leader)
                .set_sentence("{node} entered view {view}, led by {leader}: {reason}.")
                .because(ROTATE);
            match reason {
                ViewReason::Started => {
                    out.set_sentence("{node} starts in view {view}, led by {leader}.").recovers(&PRESENTATION)
                }
                ViewReason::Certificate => {
                    out.reason("the previous view has a certificate").cites("HotStuff §4.4; DiemBFT v4 §3.3")
                }
                ViewReason::TimeoutCertificate => out.reason("a quorum timed out in the previous view"),
                ViewReason::Alone => out.reason("its own timer expired"),
            };
            out.role(RoleCause::Change).succession(Succession::TurnOf(*leader))
        }
        Event::Proposed { view, block, justify, requests } => {
            with!(out, view, block, justify, requests = Requests(*requests))
                .set_sentence(
                    "{node}, the leader of view {view}, proposed block {block} with {requests}; its parent is \
                     certified in view {justify}.",
                )
                .detail("{node} proposed block {block} in view {view}")
                .because(CHAIN)
                .step(&BLOCK, *view, view.0, 0)
        }
        Event::Voted { view, block, justify, lock } => with!(out, view, block, justify, lock)
            .set_sentence(
                "{node} voted for block {block} of view {view}: its parent is certified in view {justify}, and the \
                 lock is at view {lock}.",
            )
            .because(VOTE)
            .by(&[Rule::HotStuffVoteOncePerView, Rule::HotStuffSafeNode])
            .step(&BLOCK, *view, view.0, 1),
        Event::VoteRejected { view, block, reason } => {
            with!(out, view, block)
                .set_sentence("{node} did not vote for block {block} of view {view}: {reason}.")
                .headline("{node} did not vote for block {block}");
            match reason {
                VoteRejection::Voted { voted } => with!(out, voted)
                    .reason("it votes only in views after {voted}")
                    .because(ONE_VOTE)
                    .by(&[Rule::HotStuffVoteOncePerView]),
                VoteRejection::Unsafe { justify, lock } => with!(out, justify, lock)
                    .reason(
                        "the block conflicts with its lock (view {lock}) and has no later certificate (view {justify})",
                    )
                    .because(LOCK)
                    .by(&[Rule::HotStuffSafeNode]),
                VoteRejection::LogTime { stamp, clock } => with!(out, stamp, clock)
                    .reason("its log time {stamp} µs is implausible at {clock} µs")
                    .because(LOG_TIME)
                    .by(&[Rule::HotStuffLogTime]),
                VoteRejection::Equivocation => out
                    .reason("the leader has proposed another block in this view")
                    .because(ONE_VOTE)
                    .by(&[Rule::HotStuffVoteOncePerView]),
                VoteRejection::TooLong => out
                    .reason("the block has requests, and too many earlier blocks await a commit or a checkpoint")
                    .because(BOUNDED),
            }
        }
        Event::VoteCounted { view, block, voter, have, needed, in_timeout } => {
            with!(out, view, block, voter, have, needed)
                .clause("source", if *in_timeout { ", from a timeout" } else { "" })
                .set_sentence(
                    "{node} counted {voter}'s vote for block {block} of view {view}{source}: {have} of {needed}.",
                )
                .because(if *in_timeout { LAST_VOTE } else { CERTIFICATE })
                .cites(CERTIFICATE_SECTION)
                .by(if *in_timeout { &[Rule::HotStuffVotesInTimeouts] } else { &[Rule::HotStuffQuorum] })
        }
        Event::CertificateFormed { view, block, voters } => with!(out, view, block, voters)
            .set_sentence("{node} has a quorum certificate for block {block} of view {view}: {voters} voted for it.")
            .detail("{node} certified block {block} of view {view}")
            .because(CERTIFICATE)
            .by(&[Rule::HotStuffQuorum])
            .step(&BLOCK, *view, view.0, 2),
        Event::HighCertificate { view, block } => with!(out, view, block)
            .set_sentence("{node}'s highest certificate is for block {block} of view {view}.")
            .because(CHAIN),
        Event::Locked { view, block } => with!(out, view, block)
            .set_sentence("{node} is locked on block {block} of view {view}: it has a certified child.")
            .detail("{node} is locked on the block of view {view}")
            .because(LOCK)
            .by(&[Rule::HotStuffSafeNode]),
        Event::Committed { view, block, blocks, index } => with!(out, view, block, index, blocks = Blocks(*blocks))
            .set_sentence(
                "{node} committed {blocks}, up to block {block} of view {view}. Its log now ends at index {index}.",
            )
            .detail("{node} committed block {block} of view {view}")
            .because(COMMIT)
            .by(&[Rule::HotStuffConsecutiveViews])
            .proves(CommitProof::EntriesThrough(*index, BY_CHAIN)),
        Event::CommitHeld { views: [first, second, third] } => with!(out, first, second, third)
            .set_sentence(
                "{node} commits nothing: the views {first}, {second} and {third} of its chain are not consecutive.",
            )
            .detail("{node} commits nothing: the three views are not consecutive")
            .because(CONSECUTIVE)
            .by(&[Rule::HotStuffConsecutiveViews]),
        Event::TimedOut { view, waited, others } => with!(out, view, waited, others)
            .set_sentence(match others {
                0 => "{node} abandoned view {view} after waiting {waited}.",
                _ => "{node} abandoned view {view} after {waited}: {others} others had timed out.",
            })
            .headline("{node} abandoned view {view}")
            .because(TIMEOUT)
            .by(&[Rule::HotStuffTimeoutCertificates, Rule::HotStuffTimerIsCapped])
            .succession(Succession::GaveUp),
        Event::LeaderSkipped { view, leader } => with!(out, view, leader)
            .set_sentence("{node} abandoned view {view} without waiting: its leader {leader} is silent or slow.")
            .headline("{node} abandoned view {view}")
            .because(ROTATE)
            .by(&[Rule::HotStuffSkipFaultyLeader])
            .succession(Succession::GaveUp),
        Event::TimeoutCounted { view, voter, have, needed } => with!(out, view, voter, have, needed)
            .set_sentence("{node} counted {voter}'s timeout for view {view}: {have} of {needed}.")
            .because(LAST_VOTE)
            .by(&[Rule::HotStuffVotesInTimeouts]),
        Event::TimeoutCertificateFormed { view, highest } => with!(out, view, highest)
            .set_sentence(
                "{node} has timeouts from a quorum for view {view}; their highest certificate is from view {highest}.",
            )
            .detail("{node}: a quorum timed out in view {view}")
            .because(TIMEOUT)
            .by(&[Rule::HotStuffTimeoutCertificates, Rule::HotStuffTimerIsCapped]),
        Event::FetchBegan { block, view, from } => with!(out, block, view, from)
            .set_sentence("{node} is missing block {block}, certified in view {view}, and requested it from {from}.")
            .detail("{node} requested block {block} from {from}")
            .because(FETCH),
        Event::Fetched { blocks, view } => with!(out, view, blocks = Blocks(*blocks))
            .set_sentence("{node} fetched {blocks}, up to view {view}.")
            .because(FETCH),
        Event::CheckpointStable { index, signers } => with!(out, index, signers)
            .set_sentence("The checkpoint at entry {index} is stable at {node}: {signers} have signed it.")
            .detail("{node}: the checkpoint at entry {index} is stable")
            .because(CHECKPOINT),
        Event::TransferBegan { index, from, bytes } => with!(out, index, from, bytes = Bytes(*bytes))
            .set_sentence(
                "{node} learned of the checkpoint at entry {index} from {from}, and fetches what it lacks of \
                 its {bytes}.",
            )
            .headline("{node} fetches the state after entry {index}")
            .mark(MarkKind::SnapshotSent)
            .because(CHECKPOINT),
        Event::InvalidChunk { by } => bad_state(*by, out).because(CHECKPOINT),
        Event::StateInstalled { index } => with!(out, index)
            .set_sentence("{node} installed the checkpoint at entry {index}.")
            .headline("{node} installed the checkpoint at entry {index}")
            .mark(MarkKind::SnapshotInstalled)
            .because(CHECKPOINT),
        Event::Ignored { from, reason } => {
            with!(out, from).set_sentence("{node} ignored a message from {from}: {reason}.").reason(match reason {
                IgnoreReason::NotAVoter => "the sender is not a voter",
                IgnoreReason::Outdated => "it is for an earlier view",
                IgnoreReason::Malformed => "it is malformed",
                IgnoreReason::NotTheLeader => "the sender does not lead that view",
                IgnoreReason::CertificateOfAnotherView => "its certificate and its block are for different views",
                IgnoreReason::Unsolicited => "it was not requested",
            })
        }
        Event::Forged { from } => forged(*from, out),
    };
}
