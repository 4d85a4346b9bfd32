//! Tests of `quorumscope figure`.

use std::fs;
use std::path::Path;

use super::{expect_error, lossy_text, quorumscope, shipped_scenario, test_dir};

fn render_figure(arguments: &str) -> String {
    let output = quorumscope(&["figure"].into_iter().chain(arguments.split(' ')).collect::<Vec<_>>());
    assert!(output.status.success() && output.stderr.is_empty(), "{}", lossy_text(&output.stderr));
    lossy_text(&output.stdout)
}

#[test]
fn figure_renders_frame_diagram_and_animation() {
    assert!(render_figure("--list").lines().any(|line| line.starts_with("leader-crash ")));
    assert!(!render_figure("leader-crash --at 619ms").contains(">crashed<"));
    assert!(render_figure("leader-crash --at 620ms").contains(">crashed<"));
    assert!(render_figure("leader-crash --logs --width 340").contains("viewBox=\"0 0 340 490\""));
    assert!(render_figure("leader-crash --from 600ms --until 700ms").contains("<animateTransform"));
    let diagram = render_figure("leader-crash --from 600ms --until 700ms --lanes --theme light");
    assert!(diagram.contains(">640 ms<"));
    assert!(["<animate", ">follower<", "<style"].iter().all(|part| !diagram.contains(part)));
}

#[test]
fn paper_figure_has_its_own_moment_and_panels() {
    assert_eq!(render_figure("raft-figure-7"), render_figure("raft-figure-7 --at 100ms --panels cluster,logs"));
    assert_ne!(render_figure("raft-figure-7"), render_figure("raft-figure-7 --panels cluster"));
}

#[test]
fn figure_from_file_matches_built_in_scenario() {
    let out = test_dir("figure").join("f.svg").display().to_string();
    assert!(quorumscope(&["figure", &shipped_scenario("snapshot.toml"), "--at", "2s", "--out", &out]).status.success());
    assert_eq!(fs::read_to_string(out).expect("the file was written"), render_figure("snapshot --at 2s"));
}

#[test]
fn figure_rejects_invalid_input() {
    let file = test_dir("bad-figure").join("bad.toml").display().to_string();
    fs::write(&file, "nodes = 3\nsede = 2\n").expect("the file is writable");
    for (arguments, part) in [
        (&[file.as_str()][..], "bad.toml:2: "),
        (&["missing.toml"], "no such file"),
        (&["split-brian"], "\"split-brain\""),
        (&["split-brain", "--at", "2"], "such as 150ms"),
        (&["split-brain", "--at", "900s"], "ends at 600s"),
        (&["split-brain", "--from", "2s", "--until", "1s"], "later than the start"),
        (&["split-brain", "--panels", "lane"], "lanes"),
        (&["split-brain", "--out", "f.png"], ".svg"),
    ] {
        let line = expect_error(&[&["figure"], arguments].concat());
        assert!(line.contains(part), "{line}");
    }
}

#[test]
fn documented_figures_are_up_to_date() {
    let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs");
    let read_doc = |name: &str| fs::read_to_string(docs.join(name)).expect(name);
    let page = read_doc("how-to/figures.md");
    let mut compared_figures = 0;
    for command in page.lines().filter_map(|line| line.strip_prefix("npx quorumscope figure ")) {
        let (arguments, file) = command.split_once(" --out ").expect("the command names a file");
        let svg = render_figure(arguments);
        if page.contains(&format!("](../images/{file})")) {
            let saved = read_doc(&format!("images/{file}"));
            assert!(svg == saved, "{file} is stale; run in docs/images/: quorumscope figure {command}");
            compared_figures += 1;
        }
    }
    assert_eq!(compared_figures, 4);
}
