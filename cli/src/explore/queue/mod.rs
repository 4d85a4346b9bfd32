//! Spreads a sweep over workers that come and go, through a JetStream work queue.
//!
//! The coordinator puts ranges of seeds into the queue. A worker fetches one, claims it from the coordinator, runs it,
//! hands in the result, and only then acknowledges the job. The server gives the job of a silent worker to another one.
//! Claims and results are plain requests, so a worker notices a coordinator that has ended and drops its jobs.
//!
//! Read `ledger` first: it decides. `coordinator` and `worker` do the I/O. A sweep does not outlive its coordinator.

mod coordinator;
mod ledger;
mod worker;

use std::ops::Range;
use std::time::Duration;

use async_nats::jetstream::context::AccountErrorKind;
use async_nats::jetstream::{self, stream};
use async_nats::{Client, Event};
use serde::{Deserialize, Serialize};

use super::search::Search;
use super::tally::Tally;
use crate::failure::Failure;
use crate::nats::Url;
pub(super) use coordinator::coordinate;
pub(super) use worker::work;

/// All sweeps share this stream.
const STREAM: &str = "QUORUMSCOPE_EXPLORE";

/// A sweep's jobs have this subject, followed by the sweep's id.
const JOBS: &str = "quorumscope.explore.jobs.";

/// A sweep's coordinator listens on this subject, followed by the sweep's id.
const COORDINATORS: &str = "quorumscope.explore.coordinators.";

/// The server forgets a job after this time. A coordinator that still needs it offers it again.
const JOB_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// The client's default of a minute would hide a dead server for three minutes.
const PING_EVERY: Duration = Duration::from_secs(5);

/// A message in the queue.
#[derive(Serialize, Deserialize)]
struct Job {
    engine: String,
    seeds: Range<u64>,
}

/// A worker's request to the coordinator.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// The worker has fetched this job. It names its own engine.
    Claim(Job),
    /// The worker has run these seeds, or tells why they cannot run.
    Result { seeds: Range<u64>, tally: Result<Tally, String>, took: Duration },
}

/// The coordinator's answer.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Answer {
    /// The worker is to run the job with these options.
    Run(Box<Search>),
    /// The job needs no more work.
    Done,
    /// The worker has another engine, and must leave the job to others.
    OtherEngine,
}

/// A connection to a server with JetStream.
struct Server {
    /// The address without its credentials.
    name: String,
    client: Client,
    jetstream: jetstream::Context,
}

impl Server {
    /// Fails if the first connection does. Later the client reconnects for as long as it takes.
    async fn connect(url: &str) -> Result<Self, Failure> {
        let url = Url::parse(url)?;
        let (name, options) = (url.name(), url.options());
        let lost = format!("quorumscope: the connection to {name} is lost; the work goes on when it is back");
        let options = options.name("quorumscope explore").ping_interval(PING_EVERY).event_callback(move |event| {
            if event == Event::Disconnected {
                eprintln!("{lost}");
            }
            async {}
        });
        let client = options.connect(url.0.clone()).await.map_err(|error| url.failure(&error))?;
        let jetstream = jetstream::new(client.clone());
        // Other errors of this call come from fields that old servers lack.
        if let Err(error) = jetstream.query_account().await
            && error.kind() != AccountErrorKind::Other
        {
            let advice = "start it with `nats-server -js`, and enable JetStream for the account";
            return Err(Failure::environment(format!("{name} offers no JetStream ({error}); {advice}")));
        }
        Ok(Self { name, client, jetstream })
    }

    /// The work queue. It is created if it is missing, also after the server has lost its store.
    async fn queue(&self) -> Result<stream::Stream, Failure> {
        let config = stream::Config {
            name: STREAM.into(),
            subjects: vec![format!("{JOBS}*")],
            retention: stream::RetentionPolicy::WorkQueue,
            max_age: JOB_LIFETIME,
            ..Default::default()
        };
        self.jetstream.get_or_create_stream(config).await.map_err(|error| self.refused(&error))
    }

    fn refused(&self, error: &dyn std::error::Error) -> Failure {
        let advice = "check the limits and permissions of the account";
        Failure::environment(format!("{} refuses the queue {STREAM} ({error}); {advice}", self.name))
    }

    /// While this is false, the client keeps messages and sends them late.
    fn is_connected(&self) -> bool {
        self.client.connection_state() == async_nats::connection::State::Connected
    }
}

fn encode(message: &impl Serialize) -> Vec<u8> {
    // These types have only strings as keys, so they always have a JSON form.
    serde_json::to_vec(message).unwrap_or_default()
}
