//! The coordinator's I/O: publishes jobs and responds to workers.

use std::ops::Range;
use std::time::{Duration, Instant};

use async_nats::jetstream::stream::LastRawMessageErrorKind;
use futures_util::StreamExt as _;
use indicatif::ProgressBar;
use tokio::time::{MissedTickBehavior, interval, timeout};

use super::ledger::{ClaimOutcome, Ledger, MAX_CLAIMS};
use super::{COORDINATOR_SUBJECT_PREFIX, CoordinatorResponse, JOB_SUBJECT_PREFIX, Job, Request, Server, encode};
use crate::explore::search::{ENGINE, SearchPlan};
use crate::explore::sweep::SweepResult;
use crate::failure::Failure;
use crate::parallel::progress_bar;
use crate::runtime::block_on;

/// How often the coordinator checks whether the queue has lost its jobs.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);

struct Coordinator<'a> {
    server: Server,
    search_plan: &'a SearchPlan,
    ledger: Ledger,
    /// The NATS subject for this sweep's jobs.
    subject: String,
    progress_bar: ProgressBar,
}

/// Distributes all seeds to workers and waits for the results.
pub(in crate::explore) fn coordinate(url: &str, search_plan: &SearchPlan) -> Result<SweepResult, Failure> {
    block_on(async {
        let started = Instant::now();
        let server = Server::connect(url).await?;
        let queue = server.get_or_create_queue().await?;
        let sweep_id: String = server.client.new_inbox().chars().filter(char::is_ascii_alphanumeric).collect();
        let mut coordinator = Coordinator {
            ledger: Ledger::new(search_plan.seeds.clone(), search_plan.search.keep_going),
            subject: format!("{JOB_SUBJECT_PREFIX}{sweep_id}"),
            progress_bar: progress_bar(search_plan.seeds.end - search_plan.seeds.start),
            server,
            search_plan,
        };

        let outcome = coordinator.serve(format!("{COORDINATOR_SUBJECT_PREFIX}{sweep_id}")).await;
        coordinator.progress_bar.finish_and_clear();
        // Best-effort cleanup: workers also drop the jobs of a coordinator that has exited.
        let _ = timeout(CHECK_INTERVAL, queue.purge().filter(&coordinator.subject)).await;
        outcome.map(|()| SweepResult {
            tally: coordinator.ledger.tally().clone(),
            failure: None,
            elapsed: started.elapsed(),
        })
    })
}

impl Coordinator<'_> {
    async fn serve(&mut self, address: String) -> Result<(), Failure> {
        let mut requests =
            self.server.client.subscribe(address).await.map_err(|error| self.server.queue_error(&error))?;
        // Fail early: a server that rejects the first job will reject the others too.
        if let Some(seeds) = self.ledger.next_job() {
            self.publish(seeds).await?;
        }
        let server_name = &self.server.name;
        self.print_note(&format!(
            "waiting for workers; start `quorumscope explore --worker --nats {server_name}` on each machine"
        ));

        let mut checks = interval(CHECK_INTERVAL);
        checks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while !self.ledger.is_finished() {
            while let Some(seeds) = self.ledger.next_job() {
                // If publishing fails, `republish_lost_jobs` retries later.
                let _ = self.publish(seeds).await;
            }
            tokio::select! {
                Some(message) = requests.next() => {
                    let (Ok(request), Some(reply)) = (serde_json::from_slice(&message.payload), message.reply) else {
                        self.print_note("cannot parse a worker's request; build all workers from this commit");
                        continue;
                    };
                    let response = self.on_request(request)?;
                    // If the response is lost, the worker leaves the job in the queue.
                    let _ = self.server.client.publish(reply, encode(&response).into()).await;
                }
                _ = checks.tick() => self.republish_lost_jobs().await,
            }
        }
        Ok(())
    }

    fn on_request(&mut self, request: Request) -> Result<CoordinatorResponse, Failure> {
        match request {
            Request::Claim(Job { engine, .. }) if engine != ENGINE => {
                self.print_note(&format!("rejected a worker with engine {}; expected {ENGINE}", engine.escape_debug()));
                Ok(CoordinatorResponse::OtherEngine)
            }
            Request::Claim(Job { seeds, .. }) => match self.ledger.claim(&seeds) {
                ClaimOutcome::Granted => Ok(CoordinatorResponse::Run(Box::new(self.search_plan.search.clone()))),
                ClaimOutcome::NotNeeded => Ok(CoordinatorResponse::Done),
                ClaimOutcome::TooManyClaims => Err(Failure::environment(format!(
                    "workers claimed seeds {seeds:?} {MAX_CLAIMS} times without returning a result; \
                     run --seeds {seeds:?} without --nats to see why"
                ))),
            },
            Request::Result { seeds, tally, took } => {
                self.ledger.record_result(&seeds, tally.map_err(Failure::input)?, took);
                self.progress_bar.set_position(self.ledger.tally().runs);
                Ok(CoordinatorResponse::Done)
            }
        }
    }

    /// Republishes all open jobs if the queue is empty. A job stays queued until its result is counted, so an empty
    /// queue means that they were lost.
    async fn republish_lost_jobs(&self) {
        if !self.server.is_connected() {
            return;
        }
        let Ok(queue) = self.server.get_or_create_queue().await else { return };
        let last_job = queue.get_last_raw_message_by_subject(&self.subject).await;
        if last_job.is_err_and(|error| error.kind() == LastRawMessageErrorKind::NoMessageFound) {
            for seeds in self.ledger.open_jobs() {
                if self.publish(seeds).await.is_err() {
                    return;
                }
            }
        }
    }

    async fn publish(&self, seeds: Range<u64>) -> Result<(), Failure> {
        let job = encode(&Job { engine: ENGINE.into(), seeds });
        let store_job = async { self.server.jetstream.publish(self.subject.clone(), job.into()).await?.await };
        store_job.await.map(drop).map_err(|error| self.server.queue_error(&error))
    }

    fn print_note(&self, text: &str) {
        self.progress_bar.suspend(|| eprintln!("quorumscope: {text}"));
    }
}
