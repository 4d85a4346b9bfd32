//! Distributes a sweep over a changing set of workers through a JetStream work queue.
//!
//! The coordinator enqueues seed ranges. A worker fetches one, claims it from the coordinator, runs it, submits the
//! result, and only then acknowledges the job. The server redelivers the job of an unresponsive worker. Claims and
//! results are plain NATS requests, so a worker detects that a coordinator has exited and drops its jobs.
//!
//! Start with `ledger`, which holds the logic. `coordinator` and `worker` do the I/O. A sweep does not outlive its
//! coordinator.

mod coordinator;
mod ledger;
mod worker;

use std::error::Error;
use std::ops::Range;
use std::time::Duration;

use async_nats::jetstream::context::AccountErrorKind;
use async_nats::jetstream::{self, stream};
use async_nats::{Client, Event};
use serde::{Deserialize, Serialize};

use super::search::SearchOptions;
use super::tally::Tally;
use crate::failure::Failure;
use crate::nats::Url;
pub(super) use coordinator::coordinate;
pub(super) use worker::run_worker;

/// All sweeps share this stream.
const STREAM: &str = "QUORUMSCOPE_EXPLORE";

/// The subject prefix for jobs. The sweep's id is appended.
const JOB_SUBJECT_PREFIX: &str = "quorumscope.explore.jobs.";

/// The subject prefix on which coordinators listen. The sweep's id is appended.
const COORDINATOR_SUBJECT_PREFIX: &str = "quorumscope.explore.coordinators.";

/// The server expires a job after this time. A coordinator that still needs the job republishes it.
const JOB_LIFETIME: Duration = Duration::from_secs(24 * 3_600);

/// The ping interval. With the client's default of one minute, detecting a dead server would take three minutes.
const PING_INTERVAL: Duration = Duration::from_secs(5);

/// The delays between attempts to create the stream or its consumer.
const RETRY_DELAYS: [Duration; 3] = [Duration::from_millis(100), Duration::from_secs(1), Duration::from_secs(4)];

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
    /// Claims a fetched job. `engine` is the worker's own engine version.
    Claim(Job),
    /// Reports the result for `seeds`, or the error that prevented running them.
    Result { seeds: Range<u64>, tally: Result<Tally, String>, took: Duration },
}

/// The coordinator's response to a worker.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum CoordinatorResponse {
    /// The worker should run the job with these options.
    Run(Box<SearchOptions>),
    /// The job needs no more work.
    Done,
    /// The worker's engine version differs, so it must leave the job to other workers.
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
    /// Connects to the server. Fails if the first attempt fails; after that, the client reconnects indefinitely.
    async fn connect(url: &str) -> Result<Self, Failure> {
        let url = Url::parse(url)?;
        let name = url.redacted();
        let options = url.connect_options();
        let disconnect_message = format!("quorumscope: lost the connection to {name}; work resumes after reconnecting");
        let options = options.name("quorumscope explore").ping_interval(PING_INTERVAL).event_callback(move |event| {
            if event == Event::Disconnected {
                eprintln!("{disconnect_message}");
            }
            async {}
        });
        let client = options.connect(url.0.clone()).await.map_err(|error| url.connect_failure(&error))?;
        let jetstream = jetstream::new(client.clone());
        // Ignore `Other` errors, which are caused by fields that old servers omit.
        if let Err(error) = jetstream.query_account().await
            && error.kind() != AccountErrorKind::Other
        {
            let advice = "start it with `nats-server -js`, and enable JetStream for the account";
            return Err(Failure::environment(format!("JetStream is unavailable on {name} ({error}); {advice}")));
        }
        Ok(Self { name, client, jetstream })
    }

    /// Returns the work queue, creating it if it is missing (for example after the server has lost its storage).
    async fn get_or_create_queue(&self) -> Result<stream::Stream, Failure> {
        let config = stream::Config {
            name: STREAM.into(),
            subjects: vec![format!("{JOB_SUBJECT_PREFIX}*")],
            retention: stream::RetentionPolicy::WorkQueue,
            max_age: JOB_LIFETIME,
            ..Default::default()
        };
        self.with_retries(async || self.jetstream.get_or_create_stream(config.clone()).await).await
    }

    /// Calls `create` until it succeeds, at most once more than there are [`RETRY_DELAYS`].
    ///
    /// If two processes create the same stream at once, nats-server 2.9.10 can reject one of them with error 10065,
    /// "subjects overlap with an existing stream".
    async fn with_retries<T, E: Error>(&self, create: impl AsyncFn() -> Result<T, E>) -> Result<T, Failure> {
        for delay in RETRY_DELAYS {
            if let Ok(created) = create().await {
                return Ok(created);
            }
            tokio::time::sleep(delay).await;
        }
        create().await.map_err(|error| self.queue_error(&error))
    }

    fn queue_error(&self, error: &dyn Error) -> Failure {
        let advice = "check the limits and permissions of the account";
        Failure::environment(format!("{} rejected the queue {STREAM} ({error}); {advice}", self.name))
    }

    /// Whether the client is connected. While disconnected, it buffers outgoing messages.
    fn is_connected(&self) -> bool {
        self.client.connection_state() == async_nats::connection::State::Connected
    }
}

fn encode(message: &impl Serialize) -> Vec<u8> {
    // Serialization cannot fail, because all map keys in these types are strings.
    serde_json::to_vec(message).unwrap_or_default()
}
