//! The analysis of logs without a known consensus message: their system, their warnings, and the errors they state.

use std::collections::BTreeMap;

use super::{NO_TIME, quotable_message};
use crate::logs::build::{Quotes, lane_id};
use crate::logs::cluster::{Cluster, Member, UNNAMED_WRITER, can_name_member};
use crate::logs::gather::{Collector, MAX_MEMBERS};
use crate::logs::retime::MICROS_PER_LINE;
use crate::logs::{FORMATS, impairments, writers};
use crate::{Analysis, Lane, Level, Mark, MarkKind, Timestamp};

/// The entry in [`Analysis::formats`] for such logs.
pub(crate) const FORMAT_NAME: &str = "warnings and errors only";

/// The maximum number of marks, which are the latest bursts.
const MAX_MARKS: usize = 1000;

/// Names of systems, whether each is supported, and parts of their lines. A system precedes those that it mentions.
const SYSTEMS: &[(&str, bool, &[&str])] = &[
    ("Kafka", false, &["org.apache.kafka.", "(kafka.", "[RaftManager ", "[KafkaServer "]),
    ("Redpanda", false, &["redpanda/", "{kafka/"]),
    ("Redpanda or ScyllaDB", false, &["[shard "]),
    ("TiKV", false, &["[region_id=", "raftstore", "[raft.rs:"]),
    ("CockroachDB", false, &["kv/kvserver"]),
    ("ClickHouse", false, &["RaftInstance:", "DB::Exception", "KeeperDispatcher", "clickhouse-keeper["]),
    ("Elasticsearch or OpenSearch", false, &["[o.e.", "[o.o.", "org.elasticsearch."]),
    ("Apache Ratis", false, &["org.apache.ratis."]),
    ("SOFAJRaft", false, &["sofa.jraft."]),
    ("YugabyteDB or Kudu", false, &["raft_consensus.cc"]),
    (
        "etcd",
        true,
        &[
            "etcdserver/",
            "etcdmain",
            "etcdserver: ",
            " etcdhttp:",
            "coreos/etcd",
            "rafthttp",
            "local-member-id",
            " etcd[",
            "go.etcd.io",
        ],
    ),
    ("Nomad", true, &[" nomad:", " nomad.", "nomad-server"]),
    ("Vault", true, &["storage.raft", " core: ", "==> Vault ", "ha.raft", "core.cluster"]),
    ("Consul", true, &["agent.server", " consul:", " consul["]),
    ("a server with hashicorp/raft", true, &["hashicorp/raft", "] raft: "]),
    ("ZooKeeper", true, &["QuorumPeer", "[myid:", "zookeeper.server"]),
    ("NATS", true, &["JetStream", "] RAFT [", "$JS.", "nats-server"]),
    ("MongoDB", true, &["{\"t\":{\"$date\"", " REPL ", " [rsBackgroundSync] "]),
    ("RabbitMQ", true, &["rabbit@", "rabbit_", "rabbitmq"]),
    ("ovsdb-server", true, &["|raft|", "ovsdb"]),
    ("Ceph", true, &["log_channel(", "ceph-mon", ").paxos", " (mon."]),
    ("k3s or RKE2", true, &["k3s", "rke2"]),
    ("dqlite", false, &["dqlite"]),
    ("Patroni", false, &["patroni"]),
];

/// A system that a line seems to come from. The least value is the most specific guess.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::logs) struct SystemGuess {
    /// An index into [`SYSTEMS`].
    system: usize,
}

impl SystemGuess {
    pub fn from_line(line: &str) -> Option<Self> {
        let system = SYSTEMS.iter().position(|(_, _, markers)| markers.iter().any(|marker| line.contains(marker)))?;
        Some(Self { system })
    }

    /// Returns the system's name, unless it is supported.
    pub fn unsupported_name(self) -> Option<&'static str> {
        let (name, is_supported, _) = SYSTEMS[self.system];
        if is_supported { None } else { Some(name) }
    }
}

/// Fills in `analysis`, or adds a problem if there are no warnings either. Returns whether the lines have no times.
pub(in crate::logs) fn summarize_warnings(
    collector: Collector,
    system_guess: Option<SystemGuess>,
    analysis: &mut Analysis,
) -> bool {
    let subject = match system_guess.map(|system_guess| SYSTEMS[system_guess.system]) {
        Some((name, false, _)) => format!("This seems to be a log of {name}, which is unsupported"),
        // The same words occur in the logs of a system's clients.
        Some((name, true, _)) => format!("The lines seem to concern {name}, but no election message was recognized"),
        None => "No election message was recognized; the system or the format may be unsupported".to_owned(),
    };
    let is_unsupported = system_guess.and_then(SystemGuess::unsupported_name).is_some();
    let advice = "Collect the whole logs of all members for the time of the incident, at level INFO.";
    if collector.warnings.groups.is_empty() {
        if is_unsupported && !collector.sources.is_empty() {
            analysis.problems.push(format!("{subject}, and it has no warnings or errors."));
        } else if !collector.sources.is_empty() {
            analysis.problems.push(format!("No Raft events, warnings or errors were recognized. {advice}"));
        }
        return false;
    }

    let cluster = cluster_without_events(collector, analysis);
    let mut quotes = Quotes::new(&cluster);
    analysis.formats.push(FORMAT_NAME.to_owned());
    analysis.coverage = format!("{subject}. Only warnings and failures are summarized.");
    analysis.lanes = cluster.members.iter().map(|member| member.lane.clone()).collect();
    let bursts = cluster.warnings.bursts_between(Timestamp::MIN, Timestamp::MAX);

    for (template, _, line) in bursts.skip(cluster.warnings.bursts.len().saturating_sub(MAX_MARKS)) {
        analysis.marks.push(Mark {
            lane: if line.writer < cluster.members.len() { Some(lane_id(line.writer)) } else { None },
            at: line.at,
            kind: if template.level == Level::Fatal { MarkKind::Process } else { MarkKind::Step },
            text: quotable_message(line),
            count: 1,
            lines: quotes.quote_all([line]),
        });
    }

    let times = || cluster.warnings.groups().flat_map(|(_, group)| [group.first_line.at, group.last_line.at]);
    analysis.begin = times().min().unwrap_or_default();
    analysis.end = times().max().unwrap_or_default();
    impairments::add_impairments(&cluster, &[], &mut quotes, analysis);
    super::add_to_analysis(&cluster, &mut quotes, analysis);
    analysis.lines = quotes.lines;
    if analysis.impairments.is_empty() && cluster.warnings.has_uninterpreted(Level::Error) {
        impairments::UNEXPLAINED_ERROR_ADVICE.clone_into(&mut analysis.confirmation_advice);
    } else if !is_unsupported && analysis.impairments.is_empty() {
        advice.clone_into(&mut analysis.confirmation_advice);
    }
    cluster.is_untimed
}

/// Returns a cluster without events, with one member per file and tag.
fn cluster_without_events(Collector { mut warnings, sources, .. }: Collector, analysis: &Analysis) -> Cluster {
    let times = warnings.groups().flat_map(|(_, group)| [group.first_line.at, group.last_line.at]);
    let begin = times.filter(|&at| at != NO_TIME).min();
    let mut members = Vec::new();
    let mut member_by_origin = BTreeMap::new();
    warnings.update_lines(&mut |line, file, source| {
        let (_, tag, _) =
            source.map(|source| writers::source_family(&sources[source], &analysis.files)).unwrap_or_default();
        line.source = file;
        if line.at == NO_TIME {
            line.at = begin.unwrap_or(line.line_number as i64 * MICROS_PER_LINE);
        }
        line.writer = *member_by_origin.entry((file, tag)).or_insert_with(|| {
            let fallback_name = if analysis.files.len() > 1 { &analysis.files[file] } else { UNNAMED_WRITER };
            let name = if can_name_member(tag) { tag.to_owned() } else { fallback_name.to_owned() };
            members.push(Member { lane: Lane { name, ..Lane::default() }, ..Member::default() });
            members.len() - 1
        });
    });
    members.truncate(MAX_MEMBERS);
    let files = (0..analysis.files.len()).collect();
    Cluster { members, warnings, files, is_untimed: begin.is_none(), ..Cluster::empty(FORMATS[0]) }
}
