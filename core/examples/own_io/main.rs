//! A bank on three Raft nodes, with its own storage and transport: one file and one UDP socket for each node.
//!
//! Read `node` first, which has the event loop. `storage` and `transport` are the parts that you would replace, and
//! `client` retries a command without applying it twice.
#![allow(
    clippy::disallowed_macros,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the core does no I/O, so its user must"
)]

mod client;
mod node;
mod storage;
#[cfg(test)]
mod tests;
mod transport;

use std::collections::BTreeMap;
use std::net::UdpSocket;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};

use quorumscope_core::machine::{Context, StateMachine};
use quorumscope_core::membership::Membership;
use quorumscope_core::storage::DiskImage;
use quorumscope_core::types::NodeId;

use client::Client;
use node::Node;
use storage::Storage;
use transport::Addresses;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const CLUSTER_ID: u64 = 1;
const VOTERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

#[derive(Default, serde::Serialize, serde::Deserialize)]
struct Bank(BTreeMap<String, u64>);

impl StateMachine for Bank {
    type Command = (String, u64);
    type Output = u64;

    fn apply(&mut self, (account, amount): Self::Command, _: &Context) -> u64 {
        let balance = self.0.entry(account).or_default();
        *balance = balance.saturating_add(amount);
        *balance
    }
}

fn main() -> Result<()> {
    let mut cluster = Cluster::create()?;
    // The second round starts from the files of the first.
    for _ in 0..2 {
        cluster.start(&VOTERS)?;
        let mut client = Client::<Bank>::connect(&cluster.addresses)?;
        println!("Ann has {}", client.propose(&("ann".into(), 5))?);
        cluster.stop()?;
    }
    Ok(())
}

/// Runs each node on a thread. In production, each would be a process on its own machine.
struct Cluster {
    dir: tempfile::TempDir,
    addresses: Addresses,
    sockets: BTreeMap<NodeId, UdpSocket>,
    threads: Vec<JoinHandle<Result<()>>>,
    is_stopping: Arc<AtomicBool>,
}

impl Cluster {
    fn create() -> Result<Self> {
        let mut cluster = Self {
            dir: tempfile::tempdir()?,
            addresses: Addresses::new(),
            sockets: BTreeMap::new(),
            threads: Vec::new(),
            is_stopping: Arc::default(),
        };
        for id in VOTERS {
            let image = DiskImage::formatted(CLUSTER_ID, id, Membership::from_voters(VOTERS.to_vec()));
            Storage::create(&cluster.log_path(id), &image)?;

            let socket = UdpSocket::bind("127.0.0.1:0")?;
            cluster.addresses.insert(id, socket.local_addr()?);
            cluster.sockets.insert(id, socket);
        }
        Ok(cluster)
    }

    fn start(&mut self, ids: &[NodeId]) -> Result<()> {
        for &id in ids {
            let (storage, image) = Storage::open(&self.log_path(id))?;
            image.belongs_to(CLUSTER_ID, id)?;
            let socket = self.sockets[&id].try_clone()?;
            let node = Node::recover(id, Bank::default(), &image, storage, socket, self.addresses.clone())?;
            let is_stopping = Arc::clone(&self.is_stopping);
            self.threads.push(thread::spawn(move || node.run(&is_stopping)));
        }
        Ok(())
    }

    /// Stops all nodes. As in a crash, they save nothing on the way out.
    fn stop(&mut self) -> Result<()> {
        std::mem::take(&mut self.is_stopping).store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            thread.join().map_err(|_| "a node has panicked")??;
        }
        Ok(())
    }

    fn log_path(&self, id: NodeId) -> PathBuf {
        self.dir.path().join(format!("{id}.log"))
    }
}
