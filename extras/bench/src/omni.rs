//! The crate `omnipaxos` 0.2 in the peer loop, with its own `MemoryStorage`.

use std::sync::Arc;

use omnipaxos::messages::Message;
use omnipaxos::storage::{Entry, NoSnapshot};
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;

use crate::{Cluster, Commands, Setup, Tally};

/// The crate clones an entry for each follower and each read, so the bytes are shared.
#[derive(Clone, Debug)]
struct Command(Arc<[u8]>);

impl Entry for Command {
    type Snapshot = NoSnapshot;
}

struct Peers {
    nodes: Vec<OmniPaxos<Command, MemoryStorage<Command>>>,
    tallies: Vec<Tally>,
    messages: Vec<Message<Command>>,
}

pub(crate) fn elected(setup: &Setup) -> Box<dyn Cluster> {
    let ids = 1..=u64::from(setup.nodes);
    let config = ClusterConfig { configuration_id: 1, nodes: ids.clone().collect(), flexible_quorum: None };
    let start = |pid| {
        let server = ServerConfig { pid, batch_size: setup.batch, ..ServerConfig::default() };
        config.clone().build_for_server(server, MemoryStorage::default()).expect("the settings are valid")
    };
    let tallies = vec![Tally::default(); config.nodes.len()];
    let mut cluster = Peers { nodes: ids.map(start).collect(), tallies, messages: Vec::new() };
    cluster.nodes[0].try_become_leader();
    cluster.deliver_until_quiet();
    Box::new(cluster)
}

impl Peers {
    fn deliver_until_quiet(&mut self) {
        loop {
            self.nodes.iter_mut().for_each(|node| node.take_outgoing_messages(&mut self.messages));
            if self.messages.is_empty() {
                return;
            }
            for message in self.messages.drain(..) {
                self.nodes[message.get_receiver() as usize - 1].handle_incoming(message);
            }
        }
    }
}

impl Cluster for Peers {
    fn round(&mut self, batch: usize, commands: &mut Commands) {
        for _ in 0..batch {
            self.nodes[0].append(Command(commands.take().into())).expect("no reconfiguration is pending");
        }
        self.deliver_until_quiet();
        for (node, tally) in self.nodes.iter().zip(&mut self.tallies) {
            for entry in node.read_decided_suffix(tally.count() as usize).unwrap_or_default() {
                if let LogEntry::Decided(command) = entry {
                    tally.apply(&command.0);
                }
            }
        }
    }

    fn compact(&mut self) {
        self.nodes[0].trim(None).expect("all nodes have decided the log");
        self.deliver_until_quiet();
    }

    fn finish(&mut self) -> Vec<Tally> {
        self.tallies.clone()
    }
}
