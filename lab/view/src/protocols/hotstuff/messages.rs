//! Display data for HotStuff's messages. Fields have the papers' names.

use quorumscope_core::protocols::hotstuff::Message;
use quorumscope_core::record::Names;
use quorumscope_lab::text::format_nodes;

use crate::protocols::replica::messages as shared;
use crate::text::{Count, PlainValue as _, values};
use crate::view_model::{MessageDisplay, MessageKind, VoteTag};

pub(crate) fn display(message: &Message, names: &Names) -> MessageDisplay {
    match message {
        Message::Proposal(proposal) => {
            let view = proposal.block.view();
            let block = proposal.block.hash();
            let justify = proposal.block.justify();
            let requests = Count::Requests(proposal.block.batch().len() as u64);
            MessageKind::Proposal
                .display(
                    "Proposal {view}",
                    values![view, block, parent = justify.block, justify = justify.view, cmd = requests],
                )
                .with_term(view)
                .with_vote_tag(VoteTag { prefix: "", number: view.0, hash: block })
                .with_summary("{from} sends {to} its proposal for view {view}, with {cmd}")
        }
        Message::Vote(vote) => MessageKind::Vote
            .display("Vote {view}", values![view = vote.view, block = vote.block])
            .with_term(vote.view)
            .with_vote_tag(VoteTag { prefix: "", number: vote.view.0, hash: vote.block })
            .with_summary("{from} sends {to} its vote for the block of view {view}"),
        Message::Certificate(qc) => MessageKind::Certificate
            .display("QC {view}", values![view = qc.view, block = qc.block])
            .with_short_name("QC")
            .with_fields(values![voters = format_nodes(&Vec::from_iter(qc.certificate.voters()), names)])
            .with_term(qc.view)
            .with_summary("{from} shows {to} that a quorum has voted for the block of view {view}"),
        Message::Timeout(timeout) => MessageKind::ViewChange
            .display("Timeout {view}", values![view = timeout.view, highQC = timeout.high.view])
            .with_fields(&[("last vote", &timeout.vote.map(|vote| vote.view))])
            .with_term(timeout.view)
            .with_summary("{from} tells {to} that it is abandoning view {view}"),
        Message::TimeoutCertificate(tc) => MessageKind::NewView
            .display(
                "TC {view}",
                values![view = tc.view, voters = format_nodes(&Vec::from_iter(tc.certificate.voters()), names)],
            )
            .with_short_name("TC")
            .with_term(tc.view)
            .with_summary("{from} shows {to} that a quorum timed out in view {view}"),
        Message::Fetch(request) => {
            MessageKind::Query.display("Fetch block", values![block = request.block, above = request.above])
        }
        Message::Blocks(blocks) => MessageDisplay {
            term: blocks.first().map(|block| block.view()),
            ..MessageKind::Proof.display(&Count::Blocks(blocks.len() as u64).text(), &[])
        },
        Message::Checkpoint(signed) => MessageKind::Checkpoint.display(
            "Checkpoint {index}",
            values![index = signed.checkpoint.index, state = signed.checkpoint.snapshot],
        ),
        Message::Stable(proof) => MessageKind::Proof
            .display("Checkpoint proof", values![index = proof.checkpoint.index, state = proof.checkpoint.snapshot]),
        Message::FetchChunk(request) => shared::display_chunk_request(request),
        Message::Chunk(chunk) => shared::display_chunk(chunk),
        Message::Probe(probe) => shared::display_probe(probe),
        Message::Evidence(evidence) => shared::display_evidence(evidence, names),
        Message::Epoch(message) => shared::display_epoch_message(message, names),
        Message::Later { epoch, message } => display(message, names).with_fields(values![epoch]),
    }
}
