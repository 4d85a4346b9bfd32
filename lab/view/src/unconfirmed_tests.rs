//! Tests that a result is shown as unconfirmed until enough replies match.

use quorumscope_core::record::{Body, Names, Verdict};
use quorumscope_core::types::{ClientId, NodeId};
use quorumscope_lab::scenario::{Run, Scenario};
use quorumscope_lab::state::OperationView;

use crate::view_model::{self, Glyph};
use crate::{View, event_list};

/// The first leader falsifies about half of its replies to clients.
fn run_with_false_replies(protocol: &str, seed: u64) -> Run {
    let text = format!(
        r#"
protocol = "{protocol}"
signer = "cheap"
nodes = 4
seed = {seed}
until = "3s"
[[client]]
id = "c1"
operations = 30
think = ["5ms", "40ms"]
[[step]]
at = "1ms"
byzantine = {{ node = "n1", as = ["false-reply"] }}
"#
    );
    Run::new(&Scenario::from_toml(&text).expect("a scenario")).expect("it can run")
}

fn client_operations(view: &View) -> &[std::sync::Arc<OperationView>] {
    &view.clients[&ClientId(1)].operations
}

/// The number of replicas whose reply matches the newest one, counted from the replies alone.
fn matching_reply_count(operation: &OperationView) -> usize {
    let newest = operation.replies.last().map(|reply| &reply.result);
    operation.replies.iter().filter(|reply| Some(&reply.result) == newest).count()
}

#[test]
fn result_needs_f_plus_one_matching_replies() {
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let mut unconfirmed_count = 0;
        let mut outvoted_count = 0;
        let mut unconfirmed_lines = 0;
        for seed in crate::sweep::seeds(1..6) {
            let mut run = run_with_false_replies(protocol, seed);
            let mut view = View::default();
            while run.step() {
                for record in run.take_records() {
                    view.fold(&record);
                    match &record.body {
                        Body::ReplyReceived { needed, .. } => {
                            assert_eq!(*needed, 2, "of four replicas one may lie");
                            let line = event_list::event_line(&record, run.scenario().protocol, |_| None, Names::NONE);
                            if line.is_some_and(|line| line.text.contains("unconfirmed")) {
                                unconfirmed_lines += 1;
                            }
                        }
                        Body::RequestCompleted { verdict: Verdict::Ok, number, .. } => {
                            let operation =
                                client_operations(&view).iter().find(|operation| operation.number == *number);
                            assert!(
                                operation.is_some_and(|operation| matching_reply_count(operation) >= 2),
                                "{protocol}, seed {seed}"
                            );
                        }
                        _ => {}
                    }

                    // A pending operation never shows a success.
                    for operation in client_operations(&view).iter().filter(|operation| operation.completion.is_none())
                    {
                        let (glyph, status) = view_model::operation_status(operation);
                        assert_ne!(glyph, Some(Glyph::Plus));
                        assert_eq!(status == "unconfirmed", !operation.replies.is_empty());
                        if glyph == Some(Glyph::Question) {
                            unconfirmed_count += 1;
                        }
                    }
                }
            }

            let is_outvoted = |operation: &&OperationView| {
                let byzantine_reply = operation.replies.iter().find(|reply| reply.by == NodeId(1));
                byzantine_reply.is_some_and(|reply| reply.equal < 2) && operation.completion.is_some()
            };
            outvoted_count += client_operations(&view).iter().map(AsRef::as_ref).filter(is_outvoted).count();
            assert!(client_operations(&view).iter().filter(|operation| operation.completion.is_some()).count() >= 20);
        }

        assert!(unconfirmed_count > 0 && unconfirmed_lines > 0, "{protocol}: single replies were seen");
        assert!(outvoted_count > 0, "{protocol}: a reply from n1 alone was outvoted");
    }
}
