//! Guesses the type of an unsupported file and suggests what to do with it.
//!
//! The guess is shown only if the file contains no recognized log line, so a wrong guess never suppresses an analysis.

use super::slices::Notation::{Edn, Json};

/// A description of the file type, and the action to suggest for it.
type Guess = (&'static str, &'static str);

const UNPACK: &str = "unpack it, and open the files inside";
const COPY_AS_TEXT: &str = "copy the log as text, and open that";
const OPEN_MEMBER_LOGS: &str = "open the log of each member";

/// File signatures: offset, magic bytes, file type and suggested action.
const SIGNATURES: &[(usize, &[u8], &str, &str)] = &[
    (0, b"PK\x03\x04", "a zip archive", UNPACK),
    (257, b"ustar", "a tar archive", UNPACK),
    (0, b"7z\xbc\xaf", "a 7z archive", UNPACK),
    (0, b"\x1f\x8b", "gzip-compressed twice", "decompress it with `gunzip`"),
    (0, b"\x28\xb5\x2f\xfd", "zstd-compressed", "decompress it with `zstd -d`"),
    (0, b"\xfd7zXZ", "xz-compressed", "decompress it with `xz -d`"),
    (4, b"1AY&SY", "bzip2-compressed", "decompress it with `bzip2 -d`"),
    (0, b"\x04\x22\x4d\x18", "lz4-compressed", "decompress it with `lz4 -d`"),
    (0, b"LPKSHHRH", "a binary systemd journal", "open the output of `journalctl -o short-iso-precise --file FILE`"),
    (0, b"JEPSEN", "Jepsen's binary store", "open history.edn in the same directory"),
    (16, b"\xed\xda\x0c\xed", "a member's database (bbolt)", OPEN_MEMBER_LOGS),
    (0, b"\x89PNG", "an image", COPY_AS_TEXT),
    (0, b"\xff\xd8\xff", "an image", COPY_AS_TEXT),
    (0, b"%PDF", "a PDF document", COPY_AS_TEXT),
    (0, b"\xff\xfe", "UTF-16 text", "convert it with `iconv -f UTF-16 -t UTF-8`"),
    (0, b"\xfe\xff", "UTF-16 text", "convert it with `iconv -f UTF-16 -t UTF-8`"),
];

const TLC: Guess = ("TLC's text output", "run TLC with `-dumpTrace json trace.json`, and open that file");
const APALACHE: Guess = ("Apalache's output", "open the .itf.json file in its output directory");
const QUINT: Guess = ("Quint's text output", "run Quint with `--out-itf trace.itf.json`, and open that file");
const ETCD_STATUS: Guess = (
    "etcdctl output, which has no history",
    "record the cluster with `quorumscope watch etcd`, or open the log of each member",
);
const STATUS: Guess = ("a cluster status, which has no history", OPEN_MEMBER_LOGS);
const FEDERATION: Guess = ("a federation or sharding scenario", "use `quorumscope federation run`");

/// Substrings that must all occur in a file, with the file type and suggested action. The first matching row wins.
const MARKERS: &[(&[&str], Guess)] = &[
    (&["Created by Apalache"], APALACHE),
    (&["APALACHE version"], APALACHE),
    (&["\"ApalacheIR\""], APALACHE),
    (&["MODULE", "State0 =="], APALACHE),
    (&["[State 0]"], QUINT),
    (&["An example execution"], QUINT),
    (&["TLC2 Version"], TLC),
    (&["@!@!@STARTMSG"], TLC),
    (&["<Initial predicate>"], TLC),
    (&["behavior up to this point"], TLC),
    (&["Error: ", " violated"], TLC),
    (&["State ", ": <", " of module "], TLC),
    (&["- MODULE "], ("a TLA+ module", "check it with TLC and `-dumpTrace json trace.json`, and open that file")),
    (&["State ", "\n/\\ "], TLC),
    (&[":valid?"], ("the result of a Jepsen test", "open history.edn in the same directory")),
    (&["IS LEADER"], ETCD_STATUS),
    (&["\"raftTerm\""], ETCD_STATUS),
    (&["PEER ADDRS"], ETCD_STATUS),
    (&["\"meta_cluster\""], ("the status of a NATS server", "record the cluster with `quorumscope watch nats`")),
    (&["Address", "State", "Voter", "follower"], STATUS),
    (&["stateStr"], STATUS),
    (&["\"quorum_names\""], STATUS),
    (&["# TYPE "], ("Prometheus metrics, which have no history", OPEN_MEMBER_LOGS)),
    (&["\"traceID\"", "\"spans\""], ("a Jaeger export", "export the spans as OTLP/JSON")),
    (&["\"traceId\"", "\"localEndpoint\""], ("a Zipkin export", "export the spans as OTLP/JSON")),
    (&["\"runs_asked\""], ("a report of `quorumscope explore`", "print it with `quorumscope explore --merge`")),
    (&["[[page]]"], ("a lesson", "use `quorumscope lesson`")),
    (&["[[agent]]"], FEDERATION),
    (&["[shards]"], FEDERATION),
    (&["[[step]]"], FEDERATION),
    (&["goroutine ", " [running]:"], ("a Go stack dump", "open the log lines before it")),
    (&["apiVersion:", "kind:"], ("a Kubernetes manifest", "open the output of `kubectl logs` for each member")),
    (&["<html"], ("a web page", "download the raw log, or copy it as text")),
];

/// Returns the guess as a message to be prefixed with the file name.
pub(crate) fn guess_file_type(head: &[u8]) -> Option<String> {
    let text = String::from_utf8_lossy(head);
    let (kind, advice) =
        guess_by_signature(head).or_else(|| guess_by_markers(&text)).or_else(|| guess_by_structure(&text))?;
    Some(format!("seems to be {kind}; {advice}."))
}

fn guess_by_signature(head: &[u8]) -> Option<Guess> {
    let has_magic = |offset: usize, magic: &[u8]| head.get(offset..).is_some_and(|rest| rest.starts_with(magic));
    let &(_, _, kind, advice) = SIGNATURES.iter().find(|&&(offset, magic, ..)| has_magic(offset, magic))?;
    Some((kind, advice))
}

fn guess_by_markers(text: &str) -> Option<Guess> {
    let &(_, kind_and_advice) =
        MARKERS.iter().find(|(markers, _)| markers.iter().all(|marker| text.contains(marker)))?;
    Some(kind_and_advice)
}

/// Recognizes data that cannot be a log: EDN, or a single JSON value that spans all lines.
fn guess_by_structure(text: &str) -> Option<Guess> {
    let text = text.trim();
    if text.trim_start_matches(['[', '(']).starts_with("{:") && Edn.split_first_value(text).is_some() {
        return Some(("EDN, but not a Jepsen history", "give each operation a :process, a :type and an :f"));
    }
    let is_json = text.trim_start_matches(['[', '{', ' ', '\n', '\r', '\t']).starts_with('"');
    let is_single_value =
        Json.split_first_value(text).is_some_and(|(value, rest)| rest.is_empty() && value.contains('\n'));
    (is_json && is_single_value).then_some((
        "a JSON document in an unknown format",
        "if it contains log records, write one per line, for example with `jq -c '.[]'`",
    ))
}
