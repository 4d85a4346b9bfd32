//! Tests of `open`, `watch` and `trace convert`.

use std::fs::{self, File};
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Command, Stdio};

use serde_json::Value;

use super::{folder, quorumscope, refused, shipped, text};

fn sample(name: &str) -> String {
    format!("{}/../tests/samples/{name}", env!("CARGO_MANIFEST_DIR"))
}

fn open() -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_quorumscope"));
    command.arg("open");
    command
}

fn story(command: &mut Command) -> Value {
    let output = command.arg("--json").output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn open_reads_a_folder_as_it_reads_the_files_in_it() {
    let (root, logs) = (folder("open-folder"), ["e1", "e2", "e3"].map(|name| format!("etcd-server-{name}.log")));
    for (log, below) in logs.iter().zip(["a", "b/c", "d"]) {
        fs::create_dir_all(root.join(below)).unwrap();
        fs::copy(sample(log), root.join(below).join(log)).unwrap();
    }
    let (named, found) = (story(open().args(logs.map(|log| sample(&log)))), story(open().arg(&root)));
    assert!(named["leaders"].as_array().unwrap().len() > 1);
    assert_eq!(found["leaders"], named["leaders"]);
}

#[test]
fn open_reads_standard_input_and_its_own_json() {
    let piped = story(open().stdin(File::open(sample("etcd-server-e1.log")).unwrap()));
    assert_eq!(piped["files"][0], "standard input");
    let saved = folder("open-saved").join("story.json");
    fs::write(&saved, piped.to_string()).unwrap();
    assert_eq!(story(open().arg(saved))["leaders"], piped["leaders"]);
}

#[test]
fn open_exits_with_1_when_a_check_fails() {
    assert_eq!(quorumscope(&["open", &sample("tlc-two-leaders.json")]).status.code(), Some(1));
}

#[test]
fn open_refuses_what_it_cannot_read_in_one_line() {
    assert!(refused(&["open", "nowhere.log"]).contains("no such file"));
    assert!(refused(&["open", &folder("open-empty").display().to_string()]).contains("contains no files"));
    assert!(refused(&["open", &shipped("first-election.toml")]).contains("quorumscope run"));
    assert!(refused(&["open", &sample("etcd-server-e1.log"), "--what-if", "soon"]).contains("is not a time"));
    assert!(refused(&["open", "-", "--page", "--page-dir", "nowhere"]).contains("cargo xtask page"));
}

#[test]
fn what_if_prints_a_scenario_that_runs() {
    let scenario = folder("what-if").join("scenario.toml");
    fs::write(&scenario, quorumscope(&["open", &sample("etcd-server-e1.log"), "--what-if", "end"]).stdout).unwrap();
    let output = quorumscope(&["run", &scenario.display().to_string()]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
}

#[test]
fn convert_writes_a_file_that_opens() {
    let out = folder("convert").join("story.json").display().to_string();
    let log = sample("etcd-server-e1.log");
    assert_eq!(quorumscope(&["trace", "convert", &log, "--to", "story", "--out", &out]).status.code(), Some(0));
    assert_eq!(story(open().arg(out))["leaders"], story(open().arg(&log))["leaders"]);
    assert!(refused(&["trace", "convert", &log, "--to", "itf"]).contains("cannot represent"));
}

#[test]
fn the_page_gets_the_story_and_a_foreign_host_does_not() {
    let page = folder("open-page");
    fs::write(page.join("story.html"), "").unwrap();
    let mut server = open();
    server.args([&sample("etcd-server-e1.log"), "--page", "--page-dir"]).arg(page);
    let mut server = server.stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(server.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let address = line.trim_start_matches("page  http://").trim_end_matches("/story.html#story.json");
    let ask = |host: &str| -> std::io::Result<String> {
        let (mut stream, mut answer) = (TcpStream::connect(address)?, String::new());
        write!(stream, "GET /story.json HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n")?;
        stream.read_to_string(&mut answer).map(|_| answer)
    };
    let (own, foreign) = (ask(address), ask("rebound.example"));
    server.kill().and_then(|()| server.wait()).unwrap();
    assert!(own.unwrap().contains("\"leaders\""));
    assert!(foreign.unwrap().starts_with("HTTP/1.1 403"));
}

#[test]
fn watch_ends_when_no_member_answers_and_shows_no_password() {
    let output = quorumscope(&["watch", "etcd", "http://root:secret@127.0.0.1:1", "http://127.0.0.1:2"]);
    let line = text(&output.stderr);
    assert_eq!(output.status.code(), Some(3), "{line}");
    assert!(line.contains("http://127.0.0.1:1 never returned a status") && !line.contains("secret"), "{line}");
    assert_eq!(line.matches("never returned a status").count(), 1, "{line}");
    assert!(refused(&["watch", "etcd", "https://127.0.0.1:1"]).contains("--cacert"));
}
