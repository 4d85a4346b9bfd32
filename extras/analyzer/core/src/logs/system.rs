//! Product-specific terms and commands for troubleshooting advice.
//!
//! Consul, Nomad and Vault share one reader and are distinguished by the module names in their lines.

use super::cluster::Cluster;
use super::event::Failure;
use super::incident::MAX_SCANNED_EVENTS;

/// The parts of advice that depend on the product.
pub(super) struct System {
    /// The command that shows the members and their leader.
    status_command: Option<&'static str>,
    /// Whether a running member listens to its peers only once it is unsealed, as in Vault.
    is_sealable: bool,
    /// The metrics and tools that show disk latency.
    pub disk_tools: String,
    /// Typical initiators of a leadership transfer.
    pub transfer_initiators: &'static str,
    /// Typical initiators of a member's removal.
    pub removal_initiators: &'static str,
}

/// A product, and how to recognize its logs.
struct Product {
    format_name: &'static str,
    /// Substrings that are unique to its lines. The empty string matches any log of the format.
    markers: &'static [&'static str],
    status_command: &'static str,
    metric_prefix: &'static str,
}

impl Product {
    /// Returns a product that is the default for its format.
    const fn new(format_name: &'static str, status_command: &'static str) -> Self {
        Self { format_name, markers: &[""], status_command, metric_prefix: "" }
    }
}

const SWARM_STATUS: &str = "docker node ls";
const ETCD_STATUS: &str = "etcdctl endpoint status --cluster -w table";

/// The first matching product wins.
const PRODUCTS: &[Product] = &[
    Product { markers: &["module=raft", "dockerd", "INFO[0"], ..Product::new("etcd log", SWARM_STATUS) },
    Product::new("etcd log", ETCD_STATUS),
    Product {
        format_name: "hashicorp/raft log",
        markers: &["storage.raft", " core: "],
        status_command: "vault operator raft list-peers",
        metric_prefix: "vault.",
    },
    Product {
        format_name: "hashicorp/raft log",
        markers: &["nomad", ":4647"],
        status_command: "nomad operator raft list-peers -stale",
        metric_prefix: "nomad.",
    },
    Product {
        format_name: "hashicorp/raft log",
        markers: &["agent.server", "consul", ":8300"],
        status_command: "consul operator raft list-peers -stale",
        metric_prefix: "consul.",
    },
    Product::new("Quorumscope node log", "quorumscope watch"),
    Product::new("MongoDB log", "mongosh --eval 'rs.status()'"),
    Product::new("ovsdb-server log", "ovs-appctl -t SOCKET cluster/status DATABASE"),
    Product::new("ZooKeeper log", "zkServer.sh status"),
    Product::new("Ceph monitor log", "ceph daemon mon.NAME mon_status"),
    Product::new("NATS log", "quorumscope watch nats"),
    Product::new("RabbitMQ log", "rabbitmq-queues quorum_status QUEUE"),
];

fn detect_product(cluster: &Cluster) -> Option<&'static Product> {
    if cluster.embeds_etcd_raft() {
        return None;
    }
    let is_in_logs = |marker: &&str| {
        let mut first_events = cluster.events.iter().take(MAX_SCANNED_EVENTS);
        first_events.any(|event| event.text.contains(marker)) || cluster.tags.iter().any(|tag| tag.contains(marker))
    };
    PRODUCTS.iter().find(|product| product.format_name == cluster.format.name && product.markers.iter().any(is_in_logs))
}

impl System {
    pub fn detect(cluster: &Cluster) -> Self {
        let product = detect_product(cluster);
        let status_command = product.map(|product| product.status_command);
        let metric_prefix = product.map_or("", |product| product.metric_prefix);

        let metric = cluster.format.disk_metric;
        let has_disk_metric = !metric.is_empty() && status_command != Some(SWARM_STATUS) && !cluster.embeds_etcd_raft();
        let disk_tools =
            if has_disk_metric { format!("{metric_prefix}{metric} and iostat") } else { "iostat".to_owned() };

        let is_etcd = status_command == Some(ETCD_STATUS);
        let has_autopilot = !metric_prefix.is_empty();
        Self {
            status_command,
            is_sealable: metric_prefix == "vault.",
            disk_tools,
            transfer_initiators: if is_etcd { "an upgrade or defragmentation tool" } else { "an upgrade tool" },
            removal_initiators: if has_autopilot {
                "an operator, an autoscaler or autopilot"
            } else {
                "an operator or an autoscaler"
            },
        }
    }

    /// Returns advice on how to query the running cluster for its leader.
    pub fn status_query_advice(&self) -> String {
        match self.status_command {
            Some(command) => format!("Run `{command}` to see whether there is a leader now."),
            None => "Query each member's status to find the current leader.".to_owned(),
        }
    }

    /// Returns advice for a member that has no leader and does not log why.
    pub fn quorum_advice(&self) -> String {
        let check = "If this lasts, check that a majority of the voters is running and connected on the peer port.";
        format!("{check} {}", self.status_query_advice())
    }

    /// Returns advice on how to repair the connections from `name` to `peers`.
    pub fn connection_advice(&self, failure: Failure, is_refused: bool, name: &str, peers: &str) -> String {
        match failure {
            Failure::Closed if is_refused && peers.contains("127.0.0.1") && !name.contains("127.0.0.1") => {
                format!("Nothing was listening at {peers}. Unless all members share one host, that address is wrong.")
            }
            Failure::Closed if is_refused => format!(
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
            Failure::NameResolution => {
                format!("Check DNS and the resolver of {name}, and {peers} for an outage or a restart.")
            }
            Failure::Certificate => {
                format!("Check the validity dates, host names and CA of the certificates of {name} and {peers}.")
            }
            Failure::ClusterIdMismatch => format!(
                "{name} belongs to a different cluster than {peers}. Find the side that was bootstrapped separately \
                 or has an old data directory, and back up its data before adding it again."
            ),
        }
    }
}
