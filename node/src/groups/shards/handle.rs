//! How does a request reach the group that serves it?
//!
//! The handle repeats a request that was refused: a group had no leader, or its range was moving. After an unknown
//! outcome it repeats only a request that is safe to repeat.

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

/// The pause before a refused request goes again.
const PAUSE: Duration = Duration::from_millis(10);

/// How long a mover waits for one answer before it asks again.
const ATTEMPT: Duration = Duration::from_secs(2);

/// Sends requests to the event loop. Clones share it.
#[derive(Clone, Debug)]
pub(crate) struct Handle {
    pub(super) control: mpsc::Sender<Control>,
    /// The last entry of the global group that this node has applied, and the map after it.
    pub(crate) map: watch::Receiver<(LogIndex, Map)>,
    pub(super) shared: Arc<Shared>,
}

/// A group as this node sees it.
#[derive(Debug)]
pub(crate) struct Status {
    pub id: GroupId,
    pub usage: Usage,
    pub reading: Reading,
}

/// Why a request has no answer. It has not happened, unless its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Failed {
    NoLeader,
    Moving,
    Overloaded,
    DiskFull,
    Stopped,
    Unknown,
    OldFormat,
}

impl Handle {
    /// Asks the group that `route` finds in the map, until it answers or the deadline comes.
    pub(crate) async fn ask(
        &self,
        route: impl Fn(&Map) -> GroupId,
        question: Question,
        deadline: Instant,
    ) -> Result<(GroupId, Answer), Failed> {
        let (kind, bytes, repeats) = match question {
            Question::Query(query) => (Kind::Read, encode(&query), true),
            Question::Command(command) => {
                // A move holds its range twice for a while.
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
                // The forgotten session may have run the earlier attempt.
                Ok(Answer::NoSession | Answer::Outdated) if in_doubt => return Err(Failed::Unknown),
                Ok(answer) => return Ok((group, answer)),
                Err(Failed::Unknown) if kind == Kind::Read => Failed::NoLeader,
                Err(failed) => failed,
            };
            in_doubt |= failed == Failed::Unknown;
            let may_pass = matches!(failed, Failed::NoLeader | Failed::Moving) || failed == Failed::Unknown && repeats;
            // The last attempt needs time for its answer, or a refusal would become an unknown outcome.
            if !may_pass || Instant::now() + 10 * PAUSE >= deadline {
                return Err(if in_doubt { Failed::Unknown } else { failed });
            }
            sleep(PAUSE).await;
        }
    }

    /// Afterwards [`Self::map`] has all that the global group had decided before.
    pub(crate) async fn catch_up(&self, deadline: Instant) -> Result<(), Failed> {
        self.ask(|_| GroupId::Global, Question::Query(Query::Map), deadline).await.map(drop)
    }

    /// Each group of this node.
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
        // The API's limits keep each entry below Raft's.
        Outcome::Overloaded | Outcome::TooLarge { .. } => Err(Failed::Overloaded),
        Outcome::Unknown | Outcome::Accepted { .. } | Outcome::Replied(_) => Err(Failed::Unknown),
    }
}
