//! Product-specific terms and commands for troubleshooting advice.
//!
//! Consul, Nomad and Vault share one reader and are distinguished by the module names in their lines.

use super::cluster::Cluster;
use super::event::Failure;
use super::incident::MAX_READ;

/// The parts of advice that depend on the product.
pub(super) struct System {
    /// The command that shows the members and their leader.
    status: Option<&'static str>,
    /// Whether a running member listens to its peers only once it is unsealed, as in Vault.
    is_sealable: bool,
    /// The metrics and tools that show disk latency.
    pub disk: String,
    /// Typical initiators of a leadership transfer.
    pub transfers: &'static str,
    /// Typical initiators of a member's removal.
    pub removes: &'static str,
}

/// Per product: the reader's format, substrings unique to its lines, its status command, and its metric prefix.
const PRODUCTS: [(&str, &[&str], &str, &str); 12] = [
    ("etcd log", &["module=raft", "dockerd", "INFO[0"], "docker node ls", ""),
    ("etcd log", &[""], "etcdctl endpoint status --cluster -w table", ""),
    ("hashicorp/raft log", &["storage.raft", " core: "], "vault operator raft list-peers", "vault."),
    ("hashicorp/raft log", &["nomad", ":4647"], "nomad operator raft list-peers -stale", "nomad."),
    ("hashicorp/raft log", &["agent.server", "consul", ":8300"], "consul operator raft list-peers -stale", "consul."),
    ("Quorumscope node log", &[""], "quorumscope watch", ""),
    ("MongoDB log", &[""], "mongosh --eval 'rs.status()'", ""),
    ("ovsdb-server log", &[""], "ovs-appctl -t SOCKET cluster/status DATABASE", ""),
    ("ZooKeeper log", &[""], "zkServer.sh status", ""),
    ("Ceph monitor log", &[""], "ceph daemon mon.NAME mon_status", ""),
    ("NATS log", &[""], "quorumscope watch nats", ""),
    ("RabbitMQ log", &[""], "rabbitmq-queues quorum_status QUEUE", ""),
];

impl System {
    pub fn of(cluster: &Cluster) -> Self {
        let lines = || cluster.events.iter().take(MAX_READ).map(|event| &*event.text);
        let has = |word: &&str| lines().chain(cluster.tags.iter().map(String::as_str)).any(|text| text.contains(word));
        let product =
            PRODUCTS.iter().find(|(format, words, ..)| *format == cluster.reader.format && words.iter().any(has));
        let product = product.filter(|_| !cluster.embeds_etcd_raft());
        let (status, prefix) = (product.map(|product| product.2), product.map_or("", |product| product.3));
        let (is_etcd, is_swarm) = (status == Some(PRODUCTS[1].2), status == Some(PRODUCTS[0].2));
        let metric = cluster.reader.disk_metric;
        Self {
            status,
            is_sealable: prefix == "vault.",
            disk: if is_swarm || cluster.embeds_etcd_raft() || metric.is_empty() {
                "iostat".to_owned()
            } else {
                format!("{prefix}{metric} and iostat")
            },
            transfers: if is_etcd { "an upgrade or defragmentation tool" } else { "an upgrade tool" },
            removes: if prefix.is_empty() {
                "an operator or an autoscaler"
            } else {
                "an operator, an autoscaler or autopilot"
            },
        }
    }

    /// Returns advice on how to query the running cluster for its leader.
    pub fn query_advice(&self) -> String {
        match self.status {
            Some(command) => format!("Run `{command}` to see whether there is a leader now."),
            None => "Query each member's status to find the current leader.".to_owned(),
        }
    }

    /// Returns advice for a member that has no leader and does not log why.
    pub fn quorum_advice(&self) -> String {
        let check = "If this lasts, check that a majority of the voters is running and connected on the peer port.";
        format!("{check} {}", self.query_advice())
    }

    /// Returns advice on how to repair the connections from `name` to `peers`.
    pub fn remedy(&self, failure: Failure, refused: bool, name: &str, peers: &str) -> String {
        match failure {
            Failure::Closed if refused && peers.contains("127.0.0.1") && !name.contains("127.0.0.1") => {
                format!("Nothing was listening at {peers}. Unless all members share one host, that address is wrong.")
            }
            Failure::Closed if refused => format!(
                "If the refusals continue, check that a server is running{} where {name} dials {peers}, and read its \
                 log.",
                if self.is_sealable { " and unsealed" } else { "" }
            ),
            Failure::Other => format!(
                "No rule explains this error, and its cause may be on either end. Compare the logs of {name} and \
                 {peers}."
            ),
            Failure::Closed => {
                format!("Check the logs of {peers} at that time, for example for a restart or a rejected connection.")
            }
            Failure::TimedOut => format!(
                "Check {peers} for an outage, overload or a changed address, and check the routes and firewall rules \
                 from {name} to the peer port."
            ),
            Failure::Name => format!("Check DNS and the resolver of {name}, and {peers} for an outage or a restart."),
            Failure::Certificate => {
                format!("Check the validity dates, host names and CA of the certificates of {name} and {peers}.")
            }
            Failure::ClusterId => format!(
                "{name} belongs to a different cluster than {peers}. Find the side that was bootstrapped separately \
                 or has an old data directory, and back up its data before adding it again."
            ),
        }
    }
}
