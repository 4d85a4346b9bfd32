//! Tests of `quorumscope embed`. `wasm/package/element/test/posters.test.mjs` opens its output in a browser.

use std::fs;
use std::path::{Path, PathBuf};

use super::{expect_error, lossy_text, quorumscope, test_dir};

const SCENARIO: &str = "nodes = 3\nuntil = '400ms'\n";

/// Creates `site` with these files, and beside it a built page with empty files.
fn site_with(name: &str, files: &[(&str, &str)]) -> PathBuf {
    let dir = test_dir(name);
    let app_files = "frame.html\nlaboratory/witness/rule.toml";
    let assets = ["js", "figure.js", "wasm", "standalone.js", "app/frame.html", "app/laboratory/witness/rule.toml"];
    let assets = assets.map(|suffix| (format!("web/quorum-scope.{suffix}"), ""));
    let pages = files.iter().map(|(name, text)| (format!("site/{name}"), *text));
    for (name, text) in pages.chain(assets).chain([("web/quorum-scope.app/files.txt".into(), app_files)]) {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    dir.join("site")
}

/// Runs the command, and returns its exit code and its report.
fn embed(site: &Path) -> (i32, serde_json::Value) {
    let web_dir = site.with_file_name("web");
    let output = quorumscope(&["embed", site.to_str().unwrap(), "--web-dir", web_dir.to_str().unwrap(), "--json"]);
    let report = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{}", lossy_text(&output.stderr)));
    (output.status.code().unwrap(), report)
}

fn read(site: &Path, name: &str) -> String {
    fs::read_to_string(site.join(name)).unwrap()
}

fn block(text: &str) -> String {
    format!("<div class=\"highlight\"><pre><code>#: quorum-scope {text}</code></pre></div>")
}

#[test]
fn figures_need_four_files_and_a_second_run_changes_nothing() {
    let page =
        format!("<html><head></head><body><P a=b>{}<quorum-scope src=../a.toml></quorum-scope>", block("end=1s"));
    let site = site_with("embed-files", &[("guide/a.html", &page), ("a.toml", SCENARIO), ("plain.html", "<p>")]);
    let (code, report) = embed(&site);
    assert_eq!((code, report["files"].as_array().unwrap().len()), (0, 4), "{report}");
    assert_eq!(read(&site, "plain.html"), "<p>");

    let prepared = read(&site, "guide/a.html");
    assert_eq!(prepared.matches("class=\"qs-poster").count(), 2);
    assert!(
        prepared.contains("src=\"../quorum-scope.js\" data-quorum-scope></script></head><body><P a=b><quorum-scope ")
    );
    assert!(prepared.contains(&format!("</quorum-scope>{}", block("end=1s"))));
    embed(&site);
    assert_eq!(read(&site, "guide/a.html"), prepared);
}

#[test]
fn only_the_debugger_needs_witnesses() {
    for (options, file_count) in [("lesson=why-agree/2", 5), ("challenge=two-leaders", 5), ("debugger", 6)] {
        let site = site_with("embed-app", &[("index.html", &block(options))]);
        let (code, report) = embed(&site);
        assert_eq!((code, report["files"].as_array().unwrap().len()), (0, file_count), "{report}");
        assert!(read(&site, "index.html").contains("data-node=\"n1\""), "{options}");
    }
}

/// Generators publish `outage.md` as `outage/index.html`, or repeat it in `print.html`.
#[test]
fn relative_url_follows_a_moved_page() {
    let page = block("src=run.toml");
    let site =
        site_with("embed-moved", &[("a/outage/index.html", &page), ("print.html", &page), ("a/run.toml", SCENARIO)]);
    assert_eq!(embed(&site).0, 0);
    assert!(read(&site, "a/outage/index.html").contains("src=\"../../a/run.toml\""));
    assert!(read(&site, "print.html").contains("src=\"a/run.toml\""));
}

#[test]
fn other_content_is_kept_and_stays_visible() {
    let blocks = "<pre>#: quorum-scope end=1s</pre><pre>#: quorum-scope end=2s</pre>";
    let start =
        "<svg><title/></svg><div data-quorum-scope><span class=qs-poster>Mine</span></div><div class=highlight>";
    let site = site_with("embed-content", &[("index.html", &format!("{start}{blocks}</div>"))]);
    assert_eq!(embed(&site).0, 0);
    let page = read(&site, "index.html");
    assert!(page.contains(&format!("{start}<quorum-scope ")), "{page}");
    assert_eq!(page.matches("</quorum-scope><pre>").count(), 2);
}

#[test]
fn own_script_tag_gets_its_files() {
    let page = format!("<script src=../js/quorum-scope.js></script>{}", block("end=1s"));
    let site = site_with("embed-own-script", &[("a/index.html", &page)]);
    assert_eq!(embed(&site).0, 0);
    assert!(site.join("js/quorum-scope.wasm").exists() && !site.join("quorum-scope.js").exists());
}

#[test]
fn page_that_would_break_is_reported() {
    for (page, message) in [
        ("<quorum-scope end=1s /><p>After", "end it with"),
        ("<quorum-scope pause-after=x></quorum-scope>", "pause-after"),
        ("<base href=/other/><quorum-scope end=1s></quorum-scope>", "<base>"),
    ] {
        let (code, report) = embed(&site_with("embed-page", &[("index.html", page)]));
        assert!(code == 1 && report["problems"].to_string().contains(message), "{report}");
    }
}

#[test]
fn hydrating_page_keeps_its_body() {
    let body = format!("</head><body>{}</body>", block("scenario=split-brain"));
    let site = site_with("embed-hydrating", &[("index.html", &format!("<html data-has-hydrated=false><head>{body}"))]);
    assert_eq!(embed(&site).0, 0);
    assert!(read(&site, "index.html").ends_with(&format!("</template>{body}")));
}

#[test]
fn names_and_text_inject_no_markup() {
    let scenario = "name = '<u>\"'\nnodes = 3\nuntil = '400ms'\nnode.n1.name = '</text><u>'\nzones = { '<u>' = ['n1'] }\n\
        #: 1ms <u> [<u>](https://example.org/) `<u>`\n#: switch <u>: [<u>] | \"\nseed = 1 #: 1 | 2\n#: outcome leader values";
    let site = site_with("embed-markup", &[("index.html", &block("src=a.toml")), ("a.toml", scenario)]);
    let (code, report) = embed(&site);
    assert_eq!(code, 0, "{report}");
    let page = read(&site, "index.html");
    assert!(page.contains("qs-poster") && page.contains("&lt;u&gt;") && !page.contains("<u>"), "{page}");
}

#[test]
fn each_mistake_is_reported_with_its_page() {
    let expectation = "\n#: switch Nodes: [3] | 2\nnodes = 3 #: 3 | 2\nuntil = '1s'\n\
        step = [{ at = '1ms', crash = 'n1' }]\nexpect = [{ by = '1s', leaders = 1 }]";
    for (options, message) in [
        ("senario=split-brain", "did you mean \"scenario\""),
        ("scenario=split-bran", "split-brain"),
        ("scenario=why-agree", "lesson=\"why-agree\""),
        ("src=missing.toml", "no file missing.toml"),
        ("src=../../outside.toml", "no file"),
        ("src=twice.toml", "different names"),
        ("lesson=why-agree nodes=3", "nodes does not apply to a lesson"),
        ("scenario=split-brain\n#: outcome leader", "only captions"),
        ("speed=0", "speed must be"),
        ("\nnodez = 3", "line 2"),
        ("\nuntil = '1s'\n#: 2s Too late.", "after the end"),
        ("\nuntil = '1s'\n#: 1s [A link](ftp://example.org)", "not allowed"),
        ("\nuntil = '1s'\n#: 1s [A link](https://example.org/&quot;&gt;)", "not allowed"),
        ("\nuntil = '1s'\nstep = [{ at = '1ms', crash = 'leader' }]", "skipped"),
        (expectation, "Nodes = 2: the expectation"),
    ] {
        let page = block("end=1s") + &block(options);
        let site = site_with("embed-mistake", &[("index.html", &page), ("a/twice.toml", ""), ("b/twice.toml", "")]);
        let (code, report) = embed(&site);
        let problems = report["problems"].as_array().unwrap();
        let problem = problems[0].as_str().unwrap();
        assert!(code == 1 && problems.len() == 1 && problem.contains("index.html, figure 2"), "{report}");
        assert!(problem.contains(message), "{problem}");
        assert!(read(&site, "index.html") == page && !site.join("quorum-scope.js").exists(), "{options}");
    }
}

#[test]
fn unconfirmed_expectation_is_not_a_success() {
    for (options, rest, expected_code, message) in [
        ("nodes=5", "expect = [{ by = '400ms', leaders = 1 }]", 0, ""),
        ("nodes=5", "expect = [{ by = '400ms', leaders = 2 }]", 4, "protocol, nodes or seed"),
        ("", "expect = [{ at = '400ms', linearizable = true }]", 4, "was not checked"),
        ("", "step = [{ at = '1ms', expect = { leaders = 2 } }]", 1, "fails"),
    ] {
        let page = block(&format!("{options}\n{SCENARIO}{rest}"));
        let (code, report) = embed(&site_with("embed-undecided", &[("index.html", &page)]));
        assert!(code == expected_code && report.to_string().contains(message), "{rest}: {report}");
    }
}

#[test]
fn failed_write_keeps_the_page() {
    let page = format!("{}<p>{}</p>", block("scenario=split-brain"), "Some text. ".repeat(10_000));
    let site = site_with("embed-full-disk", &[("index.html", &page)]);
    // A limit on the size of files stands in for a full disk. Only the page exceeds it.
    let mut command = std::process::Command::new("sh");
    command.args(["-c", "ulimit -f 64; trap '' XFSZ; exec \"$0\" embed site --web-dir web"]);
    let output = command.arg(quorumscope_harness::command::binary()).current_dir(site.join("..")).output().unwrap();
    assert!(output.status.code() == Some(3) && lossy_text(&output.stderr).contains("index.html"), "{output:?}");
    assert!(read(&site, "index.html") == page);
    assert!(fs::read_dir(&site).unwrap().all(|entry| entry.unwrap().path().extension().unwrap() != "part"));
}

#[test]
fn link_out_of_the_site_is_not_followed() {
    let site = site_with("embed-link", &[("index.html", &block("end=1s")), ("../other.css", "other")]);
    std::os::unix::fs::symlink("../other.css", site.join("quorum-scope.css")).unwrap();
    assert_eq!((embed(&site).0, &*read(&site, "../other.css")), (0, "other"));
}

#[test]
fn directory_without_pages_is_rejected() {
    let site = site_with("embed-sources", &[("index.md", "")]);
    assert!(expect_error(&["embed", site.to_str().unwrap()]).contains("no HTML pages"));
}
