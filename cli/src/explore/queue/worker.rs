//! The worker side of a distributed sweep. A worker runs one job at a time on all its threads.

use std::ops::Range;
use std::time::{Duration, Instant};

use async_nats::RequestErrorKind;
use async_nats::jetstream::consumer::{PullConsumer, pull};
use async_nats::jetstream::{AckKind, Message};
use futures_util::StreamExt as _;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

use super::{COORDINATOR_SUBJECT_PREFIX, CoordinatorResponse, JOB_SUBJECT_PREFIX, Job, Request, Server, encode};
use crate::explore::search::{ENGINE, SearchOptions, validate};
use crate::explore::sweep::sweep;
use crate::explore::tally::Tally;
use crate::failure::Failure;
use crate::report;
use crate::runtime::block_on;

/// All workers share this consumer.
const CONSUMER: &str = "workers";

/// The server redelivers a job after this long without a progress acknowledgement.
const ACK_WAIT: Duration = Duration::from_secs(10);

/// The interval between progress acknowledgements. Several fit into [`ACK_WAIT`], so losing one is harmless.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// The timeout of one fetch, and the delay after a failed one.
const FETCH_TIMEOUT: Duration = Duration::from_secs(1);

/// Runs jobs until a signal terminates the process, or until no job has arrived for `idle_timeout`.
pub(in crate::explore) fn run_worker(url: &str, threads: usize, idle_timeout: Option<Duration>) -> Result<(), Failure> {
    block_on(async {
        let server = Server::connect(url).await?;
        let mut cached_consumer = Some(get_or_create_consumer(&server).await?);
        report::print(&format!("waiting for jobs from {}, with engine {ENGINE}\n", server.name))?;
        let mut last_job_at = Instant::now();
        while idle_timeout.is_none_or(|idle_timeout| last_job_at.elapsed() < idle_timeout) {
            if !server.is_connected() {
                sleep(FETCH_TIMEOUT).await;
                continue;
            }
            // Recreate the consumer after an empty fetch, because the server may have lost it.
            let consumer = match cached_consumer.take() {
                Some(consumer) => Some(consumer),
                None => get_or_create_consumer(&server).await.ok(),
            };
            let retry_delay = sleep(FETCH_TIMEOUT);
            let Some(message) = fetch_job(consumer.as_ref()).await else {
                retry_delay.await;
                continue;
            };
            run_job(&server, &message, threads).await?;
            cached_consumer = consumer;
            last_job_at = Instant::now();
        }
        // The last acknowledgement may still be in the client's buffer.
        let _ = timeout(FETCH_TIMEOUT, server.client.flush()).await;
        Ok(())
    })
}

async fn get_or_create_consumer(server: &Server) -> Result<PullConsumer, Failure> {
    let config = pull::Config {
        durable_name: Some(CONSUMER.into()),
        ack_wait: ACK_WAIT,
        max_ack_pending: -1,
        ..Default::default()
    };
    let queue = server.get_or_create_queue().await?;
    server.with_retries(async || queue.get_or_create_consumer(CONSUMER, config.clone()).await).await
}

/// Fetches a single job. A message stream would prefetch jobs, which would then time out in the local buffer.
async fn fetch_job(consumer: Option<&PullConsumer>) -> Option<Message> {
    let mut batch = consumer?.batch().max_messages(1).expires(FETCH_TIMEOUT).messages().await.ok()?;
    batch.next().await?.ok()
}

/// Runs one job. An unacknowledged job is redelivered after [`ACK_WAIT`], so lost messages need no extra handling.
async fn run_job(server: &Server, message: &Message, threads: usize) -> Result<(), Failure> {
    let Ok(Job { engine, seeds }) = serde_json::from_slice(&message.payload) else {
        eprintln!("quorumscope: dropped a message on {} that is not a job", message.subject.escape_debug());
        let _ = message.ack().await;
        return Ok(());
    };
    let coordinator = message.subject.replacen(JOB_SUBJECT_PREFIX, COORDINATOR_SUBJECT_PREFIX, 1);
    let send_request = async |request| match server.client.request(coordinator.clone(), encode(&request).into()).await {
        Ok(response) => serde_json::from_slice(&response.payload).ok(),
        // No responders means that the coordinator has exited. If it was only disconnected, it republishes the job.
        Err(error) if error.kind() == RequestErrorKind::NoResponders => Some(CoordinatorResponse::Done),
        Err(_) => None,
    };

    let mut response = send_request(Request::Claim(Job { engine: ENGINE.into(), seeds: seeds.clone() })).await;
    if let Some(CoordinatorResponse::Run(search)) = response {
        report::print(&format!("running seeds {seeds:?}\n"))?;
        let started = Instant::now();
        let range = seeds.clone();
        let mut task = spawn_blocking(move || run_seeds(&search, range, threads));
        let tally = loop {
            match timeout(PROGRESS_INTERVAL, &mut task).await {
                Ok(result) => {
                    break result.map_err(|error| Failure::environment(format!("seeds {seeds:?}: {error}")))?;
                }
                Err(_) => drop(message.ack_with(AckKind::Progress).await),
            }
        };
        response = send_request(Request::Result { seeds, tally, took: started.elapsed() }).await;
    }

    match response {
        Some(CoordinatorResponse::Done) => drop(message.ack().await),
        Some(CoordinatorResponse::OtherEngine) => {
            let _ = message.ack_with(AckKind::Nak(None)).await;
            let _ = timeout(FETCH_TIMEOUT, server.client.flush()).await;
            return Err(Failure::input(format!(
                "the sweep needs engine {}, but this worker has {ENGINE}; \
                 build the worker from the coordinator's commit",
                engine.escape_debug()
            )));
        }
        Some(CoordinatorResponse::Run(_)) | None => {}
    }
    Ok(())
}

fn run_seeds(search: &SearchOptions, seeds: Range<u64>, threads: usize) -> Result<Tally, String> {
    let search_plan = validate(search)?;
    if seeds.is_empty() || seeds.start < search_plan.seeds.start || seeds.end > search_plan.seeds.end {
        return Err(format!("seeds {seeds:?} are not part of the sweep"));
    }
    sweep(&search_plan, seeds, threads).map(|sweep_result| sweep_result.tally).map_err(|error| error.to_string())
}
