//! Compares the npm package's command with the executable: exit codes, output and written files.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use quorumscope_harness::command::binary;
use quorumscope_lab::scenario::{lecture_run, varied_lecture_run};

use super::{lossy_text, sweep, test_dir};

/// Everything that a command leaves behind.
#[derive(Debug, PartialEq)]
struct Outcome {
    code: Option<i32>,
    stdout: String,
    stderr: String,
    files: BTreeMap<PathBuf, Vec<u8>>,
}

fn package_dir() -> PathBuf {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../target/package");
    assert!(dir.join("cli.js").is_file(), "build the package first: cargo xtask package");
    dir
}

fn npm_command() -> Command {
    let mut command = Command::new("node");
    command.arg(package_dir().join("cli.js"));
    command
}

/// Runs `command` in a new directory that has `files`.
fn outcome(mut command: Command, dir_name: &str, files: &[(&str, &str)]) -> Outcome {
    let dir = test_dir(dir_name);
    for (name, text) in files {
        let path = dir.join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    let output = command.current_dir(&dir).output().expect("the command starts");
    let mut files = BTreeMap::new();
    for entry in walkdir::WalkDir::new(&dir) {
        let path = entry.unwrap().into_path();
        if path.is_file() {
            files.insert(path.strip_prefix(&dir).unwrap().to_owned(), fs::read(&path).unwrap());
        }
    }
    Outcome {
        code: output.status.code(),
        stdout: lossy_text(&output.stdout),
        stderr: lossy_text(&output.stderr),
        files,
    }
}

/// Runs the command `line` with both programs, and returns their common outcome.
#[track_caller]
fn compare(dir_name: &str, line: &str, files: &[(&str, &str)]) -> Outcome {
    let mut native = Command::new(binary());
    let mut wasm = npm_command();
    native.args(line.split(' '));
    wasm.args(line.split(' '));
    // The executable under test has no page inside.
    if line.starts_with("embed") {
        native.arg("--web-dir").arg(package_dir());
    }
    let native = outcome(native, &format!("{dir_name}-native"), files);
    let wasm = outcome(wasm, &format!("{dir_name}-wasm"), files);
    assert_eq!((wasm.code, &wasm.stdout, &wasm.stderr), (native.code, &native.stdout, &native.stderr), "{line}");
    assert_eq!(Vec::from_iter(wasm.files.keys()), Vec::from_iter(native.files.keys()), "{line}");
    for (name, contents) in &native.files {
        assert!(wasm.files[name] == *contents, "{line}: {} differs in {dir_name}", name.display());
    }
    native
}

#[test]
#[ignore = "needs Node and the npm package"]
fn generated_scenarios_get_the_same_posters_and_verdicts() {
    for seed in sweep::long::seeds(0..100) {
        let scenario = if seed % 2 == 0 { lecture_run(seed) } else { varied_lecture_run(seed) };
        let autoplay = if seed % 3 == 0 { "autoplay" } else { "" };
        let page = format!("<quorum-scope src=a.toml {autoplay}></quorum-scope>");
        let files = [("site/a.toml", &*scenario.to_toml()), ("site/index.html", &page)];
        let dir_name = format!("npm-seed-{seed}");
        let embedded = compare(&dir_name, "embed site --json", &files);
        let has_poster = lossy_text(&embedded.files[Path::new("site/index.html")]).contains("qs-poster");
        // A generated step may be impossible, which `embed` reports and `figure` skips.
        assert!(has_poster || embedded.stdout.contains("skipped"), "{seed}: {}", embedded.stdout);
        assert!(compare(&dir_name, "figure site/a.toml", &files).stdout.contains("<svg"), "{seed}");
        assert!(compare(&dir_name, "run site/a.toml --json", &files).stdout.contains("\"digest\""), "{seed}");
    }
}

#[test]
#[ignore = "needs Node and the npm package"]
fn commands_have_the_same_output() {
    let exercises = "<pre>#: quorum-scope lesson=why-agree</pre><pre>#: quorum-scope challenge=two-leaders</pre>";
    let failing = "protocol = 'raft'\nnodes = 3\nuntil = '1s'\n[[expect]]\nat = '1s'\nleaders = 2";
    let files = [("site/a/b.html", exercises), ("failing.toml", failing)];
    for (line, code) in [
        ("embed site", 0),
        ("embed assets --scripts-only --standalone", 0),
        ("figure --list", 0),
        ("figure split-brain --logs --out a.svg", 0),
        ("figure leader-crash --from 600ms --until 700ms", 0),
        ("run leader-crash --protocol pbft --nodes 7 --verbose", 0),
        ("run first-election --trace a.qs-trace", 0),
        ("run failing.toml", 1),
        ("run --help", 0),
        ("lesson why-agree --events", 0),
        ("challenge check two-leaders", 0),
        ("challenge verify #challenge=two-leaders/partition.n1", 1),
        ("--version", 0),
    ] {
        assert_eq!(compare("npm-commands", line, &files).code, Some(code), "{line}");
    }
}

#[test]
#[ignore = "needs Node and the npm package"]
fn bad_input_gets_the_same_error_and_writes_nothing() {
    let files = [("broken.toml", "nodes = 3\nnodez = 4"), ("dir.toml/file", "")];
    for line in [
        "run broken.toml --trace a.qs-trace",
        "figure broken.toml --out a.svg",
        "lesson broken.toml",
        "challenge check broken.toml",
        "run missing.toml",
        "run dir.toml",
        "run broken.toml/below.toml",
        "run split-bran",
        "run first-election --seed -1",
        "run first-election --trace missing/a.qs-trace",
        "figure split-brain --out missing/a.svg",
        "embed dir.toml",
        "embed missing",
    ] {
        let Outcome { code, stderr, files: after, .. } = compare("npm-errors", line, &files);
        assert!(matches!(code, Some(2 | 3)) && stderr.lines().count() == 1, "{line}: {stderr}");
        assert_eq!(after.len(), files.len(), "{line}");
    }

    let page = "<pre>#: quorum-scope scenario=split-brain</pre><pre>#: quorum-scope src=broken.toml</pre>";
    let Outcome { code, files: after, .. } = compare("npm-errors", "embed .", &[files[0], ("index.html", page)]);
    assert_eq!((code, after.len(), &*after[Path::new("index.html")]), (Some(1), 2, page.as_bytes()));
}

#[test]
#[ignore = "needs Node and the npm package"]
fn replaced_files_keep_their_permissions() {
    const OLD_CONTENTS: &str = "<quorum-scope scenario=first-election></quorum-scope>";
    let programs: [fn() -> Command; 2] = [|| Command::new(binary()), npm_command];
    for (index, program) in programs.into_iter().enumerate() {
        let dir = test_dir(&format!("npm-permissions-{index}"));
        let files = [(dir.join("index.html"), 0o664), (dir.join("a.qs-trace"), 0o600)];
        for (path, mode) in &files {
            fs::write(path, OLD_CONTENTS).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(*mode)).unwrap();
        }

        program().args(["embed", ".", "--web-dir"]).arg(package_dir()).current_dir(&dir).output().unwrap();
        program().args(["run", "first-election", "--trace", "a.qs-trace"]).current_dir(&dir).output().unwrap();
        for (path, mode) in &files {
            assert!(fs::read(path).unwrap() != OLD_CONTENTS.as_bytes(), "{path:?} was not replaced");
            assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, *mode, "{path:?}");
        }
    }
}

#[test]
#[ignore = "needs Node and the npm package"]
fn other_commands_name_the_executable() {
    let output = npm_command().arg("serve").output().unwrap();
    assert_eq!(output.status.code(), Some(2));
    assert!(lossy_text(&output.stderr).contains("install the executable"));
}
