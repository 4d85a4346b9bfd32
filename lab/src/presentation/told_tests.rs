//! Tests that a result is shown as unconfirmed until enough replies match.

use quorumscope_core::record::{Body, Verdict};
use quorumscope_core::types::{ClientId, NodeId};

use super::narrate;
use super::view_model::{self, Glyph};
use crate::scenario::{Run, Scenario};
use crate::view::{OperationView, View};

/// The first leader falsifies about half of its replies to clients.
fn lied_to(protocol: &str, seed: u64) -> Run {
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

fn operations(view: &View) -> &[OperationView] {
    &view.clients[&ClientId(1)].operations
}

/// The number of replicas whose reply matches the newest one, counted from the replies alone.
fn agree(operation: &OperationView) -> usize {
    let newest = operation.replies.last().map(|word| &word.result);
    operation.replies.iter().filter(|word| Some(&word.result) == newest).count()
}

#[test]
fn result_needs_f_plus_one_matching_replies() {
    for protocol in ["pbft", "hotstuff", "hybrid"] {
        let mut not_proven = 0;
        let mut contradicted = 0;
        let mut lines = 0;
        for seed in crate::sweep::seeds(1..6) {
            let mut run = lied_to(protocol, seed);
            let mut view = View::default();
            while run.step() {
                for record in run.take_records() {
                    view.fold(&record);
                    match &record.body {
                        Body::ReplyReceived { needed, .. } => {
                            assert_eq!(*needed, 2, "of four replicas one may lie");
                            let line = narrate::line(&record, run.scenario().protocol, |_| None);
                            lines += u32::from(line.is_some_and(|line| line.text.contains("unconfirmed")));
                        }
                        Body::RequestCompleted { verdict: Verdict::Ok, number, .. } => {
                            let operation = operations(&view).iter().find(|known| known.number == *number);
                            assert!(operation.is_some_and(|known| agree(known) >= 2), "{protocol}, seed {seed}");
                        }
                        _ => {}
                    }
                    for operation in operations(&view).iter().filter(|known| known.completion.is_none()) {
                        let (sign, words) = view_model::operation(operation);
                        assert_ne!(sign, Some(Glyph::Plus));
                        assert_eq!(words == "unconfirmed", !operation.replies.is_empty());
                        not_proven += u32::from(sign == Some(Glyph::Question));
                    }
                }
            }
            let lie = |known: &&OperationView| {
                let said = known.replies.iter().find(|word| word.by == NodeId(1));
                said.is_some_and(|word| word.equal < 2) && known.completion.is_some()
            };
            contradicted += operations(&view).iter().filter(lie).count();
            assert!(operations(&view).iter().filter(|known| known.completion.is_some()).count() >= 20);
        }
        assert!(not_proven > 0 && lines > 0, "{protocol}: single replies were seen");
        assert!(contradicted > 0, "{protocol}: what n1 alone has told was not believed");
    }
}
