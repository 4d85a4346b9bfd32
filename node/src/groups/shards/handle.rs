//! Routes each request to the group that serves it.
//!
//! The handle retries a request that was rejected because the group had no leader or the range was moving. After an
//! unknown outcome, it retries only requests that are safe to repeat.

use std::sync::Arc;
use std::time::Duration;

use quorumscope_core::protocol::Outcome;
use quorumscope_core::types::LogIndex;
use quorumscope_federation::shard::{Answer, Command, GroupId, Map, Move, Mover, Query, Question, Rules, Usage};
use quorumscope_federation::types::{decode, encode};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};

use super::event_loop::{Control, Kind, Told};
use super::keys::Shared;
use crate::node::observed::Reading;
use crate::os::clock::Clock;

/// Delay before retrying a rejected request.
const PAUSE: Duration = Duration::from_millis(10);

/// Timeout for each of a mover's requests.
const ATTEMPT: Duration = Duration::from_secs(2);

/// A handle for sending requests to the event loop. Clones refer to the same loop.
#[derive(Clone, Debug)]
pub(crate) struct Handle {
    pub(super) control: mpsc::Sender<Control>,
    /// The global group's applied index on this node, and the shard map at that index.
    pub(crate) map: watch::Receiver<(LogIndex, Map)>,
    pub(super) shared: Arc<Shared>,
}

/// The status of a group's local replica.
#[derive(Debug)]
pub(crate) struct Status {
    pub id: GroupId,
    pub usage: Usage,
    pub reading: Reading,
}

/// The reason that a request failed. The request had no effect, unless the reason is `Unknown`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failed {
    NoLeader,
    Moving,
    Overloaded,
    DiskFull,
    Stopped,
    Unknown,
}

impl Handle {
    /// Sends a request to the group that `route` selects from the shard map, retrying until it responds or `deadline`.
    pub(crate) async fn ask(
        &self,
        route: impl Fn(&Map) -> GroupId,
        question: Question,
        deadline: Instant,
    ) -> Result<(GroupId, Answer), Failed> {
        let (kind, bytes, repeats) = match question {
            Question::Query(query) => (Kind::Read, encode(&query), true),
            Question::Command(command) => {
                // A move temporarily stores its range twice, so it counts as adding data.
                let moves = matches!(command, Command::Move(..) | Command::Expect(..) | Command::Install(..));
                let (is_set, repeats) = (command.adds_data() || moves, command.may_repeat());
                (if is_set { Kind::Set } else { Kind::Command }, encode(&command), repeats)
            }
        };
        let mut in_doubt = false;
        loop {
            let (group, (caller, answer)) = (route(&self.map.borrow().1), oneshot::channel());
            let attempt = async {
                self.control
                    .send(Control::Ask(group, kind, bytes.clone(), caller))
                    .await
                    .map_err(|_| Failed::Stopped)?;
                read(answer.await.map_err(|_| Failed::Unknown)?)
            };
            let failed = match timeout_at(deadline, attempt).await.unwrap_or(Err(Failed::Unknown)) {
                // An earlier attempt may have been applied before the session or its result was discarded.
                Ok(Answer::NoSession | Answer::Outdated) if in_doubt => return Err(Failed::Unknown),
                Ok(answer) => return Ok((group, answer)),
                Err(Failed::Unknown) if kind == Kind::Read => Failed::NoLeader,
                Err(failed) => failed,
            };
            in_doubt |= failed == Failed::Unknown;
            let may_pass = matches!(failed, Failed::NoLeader | Failed::Moving) || failed == Failed::Unknown && repeats;
            // Leave time for the last attempt's response, or a definite rejection would become an unknown outcome.
            if !may_pass || Instant::now() + 10 * PAUSE >= deadline {
                return Err(if in_doubt { Failed::Unknown } else { failed });
            }
            sleep(PAUSE).await;
        }
    }

    /// Waits until [`Self::map`] reflects everything that the global group committed before the call.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), Failed> {
        self.ask(|_| GroupId::Global, Question::Query(Query::Map), deadline).await.map(drop)
    }

    /// Returns the status of each group on this node.
    pub(crate) async fn status(&self) -> Result<Vec<Status>, Failed> {
        let (caller, answer) = oneshot::channel();
        self.control.send(Control::Status(caller)).await.map_err(|_| Failed::Stopped)?;
        answer.await.map_err(|_| Failed::Stopped)
    }

    pub(super) async fn drive(self, order: Move) {
        tracing::info!(id = order.id.0, range = %order.range, from = order.from, to = order.to, "drives a move");
        let clock = Clock::since_epoch(0);
        let mut mover = Mover::new(order, Rules::default(), clock.now().mono);
        while let Some((_, group, question)) = mover.question(clock.now().mono) {
            match self.ask(|_| group, question, Instant::now() + ATTEMPT).await {
                Ok((_, answer)) => mover.on_answer(clock.now().mono, answer),
                Err(Failed::Stopped) => return,
                Err(_) => sleep(PAUSE).await,
            }
        }
    }
}

fn read(told: Told) -> Result<Answer, Failed> {
    let Told::Outcome(outcome) = told else { return Err(Failed::DiskFull) };
    match outcome {
        Outcome::Applied { result, .. } | Outcome::Read { result, .. } => match decode(&result) {
            Some(Answer::NotHere) => Err(Failed::Moving),
            answer => answer.ok_or(Failed::Unknown),
        },
        Outcome::NotLeader { .. } => Err(Failed::NoLeader),
        // The API's size limits keep every entry below Raft's limit.
        Outcome::Overloaded | Outcome::TooLarge { .. } => Err(Failed::Overloaded),
        Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) => Err(Failed::Unknown),
    }
}
