//! Tests the extraction on a small handler, and checks the anchors of the repository.

use super::*;

const PAPER: &str = r#"
[[handler]]
name = "vote"
rule = [
    { name = "vote.term", kind = "check", title = "Term?", operands = ["term", "currentTerm"] },
    { name = "vote.count", kind = "condition", title = "Majority?", nodes = "voters" },
]
"#;

const SOURCE: &str = r#"impl Raft {
    /// Handles a vote (§5.2).
    fn on_vote(&mut self) {
        // A brace } and explain!(out, "in.comment", true, []) are only text.
        explain!(out, "vote.term", is_current, [max(a, b), current]);
        if !is_current {
            return;
        }

        base::explain!(
            out, "vote.count", has_majority, [], voters,
        );
    }

    fn without_anchor() {}
}
"#;

fn read_sample(source: &str) -> Result<ProtocolCode> {
    let root = tempfile::tempdir()?;
    for (file, text) in [("lab/view/src/protocols/raft/paper.toml", PAPER), ("core/raft/src/vote.rs", source)] {
        let path = root.path().join(file);
        fs::create_dir_all(path.parent().unwrap())?;
        fs::write(path, text)?;
    }
    read_handlers(root.path(), "raft")
}

#[test]
fn repository_anchors_match_rules() -> Result<()> {
    extract(tempfile::tempdir()?.path())
}

#[test]
fn function_has_doc_comment_and_paragraphs() {
    let code = read_sample(SOURCE).unwrap();
    let [function] = &code.functions[..] else { panic!("{code:?}") };
    assert_eq!(function.lines, 2..=13);
    assert!(function.source.starts_with("/// Handles a vote (§5.2).\nfn on_vote(&mut self) {\n    // A brace"));
    assert!(function.source.ends_with("    );\n}"));
    let lines: Vec<_> = function.anchors.iter().map(|anchor| (anchor.call.clone(), anchor.paragraph.clone())).collect();
    assert_eq!(lines, [(5..=5, 4..=8), (10..=12, 10..=12)]);
}

#[test]
fn mismatch_names_rule_and_line() {
    for (from, to, expected) in [
        ("base::explain!", "other!", "no `explain!` reports `vote.count`"),
        ("vote.term", "vote.tern", "core/raft/src/vote.rs:5: unknown rule `vote.tern`"),
        ("vote.count", "vote.term", "vote.rs:10: a second `explain!` reports `vote.term`"),
        (", current]", "]", "vote.rs:5: `vote.term` has the operands [term, currentTerm], but `explain!` passes 1"),
        (" voters,", "", "vote.rs:10: `vote.count` has the node list `voters`"),
        ("current]", "current], voters", "vote.rs:5: `explain!` passes a node list"),
        ("\"vote.term\"", "NAME", "vote.rs:5: expected `explain!(out"),
    ] {
        let error = read_sample(&SOURCE.replace(from, to)).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
