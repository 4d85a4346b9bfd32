//! Exports the runtime's metrics through an application's registry.
//!
//! A registry is encoded synchronously and cannot wait for the event loop, so a task keeps a recent sample.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
use prometheus_client::registry::Registry;
use quorumscope_core::machine::StateMachine;
use tokio::sync::watch;

use super::error::Rejection;
use super::handle::{Connection, Handle};
use crate::os::lock;
use crate::runtime::handle as replica;
use crate::runtime::metrics::{Meter, Metric, Row, Scrape, counter, gauge};
use crate::runtime::observed::Observation;

const SAMPLE_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
struct NodeCollector {
    replica: replica::Handle,
    latest_sample: watch::Receiver<Arc<Scrape>>,
}

impl<S: StateMachine> Handle<S> {
    /// Adds the node's `consensus_*` metrics to `registry`. They are sampled every 250 ms, and disappear when the node
    /// stops. Give each node in one process its own registry or prefix.
    ///
    /// # Errors
    /// [`Rejection::Stopped`] if the node has stopped.
    ///
    /// # Examples
    /// ```
    /// # use quorumscope_node::*;
    /// # async fn example<S: StateMachine>(node: Node<S>) -> Result<(), Box<dyn std::error::Error>> {
    /// use quorumscope_node::prometheus_client::{encoding::text, registry::Registry};
    ///
    /// let mut registry = Registry::default();
    /// node.register_metrics(&mut registry).await?;
    ///
    /// let mut page = String::new();
    /// text::encode(&mut page, &registry)?;
    /// assert!(page.contains("consensus_commit_index"));
    /// # Ok(())
    /// # }
    /// ```
    pub async fn register_metrics(&self, registry: &mut Registry) -> Result<(), Rejection> {
        let meter = Meter::default();
        let (sample_sender, latest_sample) = watch::channel(self.connection.sample(&meter).await?);
        registry
            .register_collector(Box::new(NodeCollector { replica: self.connection.replica.clone(), latest_sample }));
        tokio::spawn(Arc::clone(&self.connection).keep_sampling(meter, sample_sender));
        Ok(())
    }
}

impl Connection {
    async fn sample(&self, meter: &Meter) -> Result<Arc<Scrape>, Rejection> {
        let (peers, reading) = self.health_inputs().await?;
        let mut metrics = Metric::from_rows(None, self.application_rows(&reading.observation));
        metrics.extend(meter.single_group_metrics(&peers, reading));
        Ok(Arc::new(Scrape::new(metrics)))
    }

    /// The failures of an application's code that do not stop its node.
    #[rustfmt::skip]
    fn application_rows(&self, observation: &Observation) -> Vec<Row> {
        let is_snapshot_failing = observation.snapshot_error().is_some();
        let backup_failures = lock(&self.backup_failures).count;
        let is_upgrade_failing = self.verification.borrow().upgrade_error().is_some();
        vec![
            ("consensus.snapshot.failing", "", "1 if the latest attempt to save or export the state has failed.", gauge(is_snapshot_failing.into())),
            ("consensus.snapshot.failures", "", "Failed attempts to save or export the state.", counter(observation.counters.snapshot_failures)),
            ("consensus.backup.failures", "", "Failed backups.", counter(backup_failures)),
            ("consensus.upgrade.failing", "", "1 if the migration to this binary's version has failed in a rehearsal.", gauge(is_upgrade_failing.into())),
        ]
    }

    /// Ends when the node stops or the registry is dropped.
    async fn keep_sampling(self: Arc<Self>, meter: Meter, sample_sender: watch::Sender<Arc<Scrape>>) {
        while !sample_sender.is_closed() {
            tokio::time::sleep(SAMPLE_INTERVAL).await;
            let Ok(sample) = self.sample(&meter).await else { return };
            sample_sender.send_replace(sample);
        }
    }
}

impl Collector for NodeCollector {
    fn encode(&self, encoder: DescriptorEncoder) -> fmt::Result {
        if self.replica.stop_reason().is_some() {
            return Ok(());
        }
        let sample = Arc::clone(&self.latest_sample.borrow());
        sample.encode(encoder)
    }
}
