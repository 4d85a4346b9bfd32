//! The presenter's interface to a host: commands, and the overview shown on the projector.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::{NodeId, WallTime};
use serde::{Deserialize, Serialize};

use super::pbft::Operator;
use super::{ClientKeys, Host, NodeInfo, PbftOverview};
use crate::frame::FRAGMENT_BYTES;
use crate::message::{Bulletin, Message, Slide};
use crate::pace::Pace;
use crate::policy::{Mode, max_voting_tabs};
use crate::trust::{Address, Invitation};

/// The maximum number of predictions per question.
const MAX_PREDICTIONS: usize = 4_096;

/// The maximum number of choices per question.
const MAX_CHOICES: usize = 16;

/// The maximum number of former tabs to remember.
const MAX_FORMER: usize = 1_024;

/// A command from the presenter.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PresenterCommand {
    /// Promote this tab. In a full class it replaces the longest-unresponsive voter, or else the first one.
    Seat(NodeId),
    /// Demote this tab. In a class the next learner replaces it.
    Unseat(NodeId),
    /// Remove this tab.
    Remove(NodeId),
    /// Start the class with the tabs that have joined, even if they are fewer than the seats.
    Start,
    /// Replace the invitation.
    Invite,
    /// Show this slide to the class. `None` hides the current slide.
    Show(Option<Slide>),
    /// Set the speed of a class.
    Pace(Pace),
    /// Partition the room into two sides. The caller implements this command, as well as `Heal` and `NewRound`.
    Cut,
    /// Heal the partition.
    Heal,
    /// Start a new cluster.
    NewRound,
}

/// The state of a room.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Overview {
    /// The number of voter seats in classroom mode, and `None` otherwise.
    pub seats: Option<usize>,
    /// Whether a native node still leads the class.
    pub is_founding: bool,
    /// The number of voters in the leader's configuration. A tab that has left counts until it is replaced.
    pub voters: usize,
    /// The maximum number of tabs.
    pub places: usize,
    /// The tabs, by id.
    pub tabs: Vec<TabOverview>,
    /// The leader, if there is a responsive one.
    pub leader: Option<NodeId>,
    /// Whether a simulated partition is active.
    pub is_cut: bool,
    /// The speed at which the tabs run.
    pub pace: Pace,
    /// Whether the relay has admitted the host.
    pub has_relay: bool,
    /// The invitation's remaining validity in minutes, rounded up.
    pub minutes_left: u64,
    /// The slide currently shown to the class.
    pub slide: Option<Slide>,
    /// The number of predictions for each of the slide's choices.
    pub tally: Vec<usize>,
    /// Set in a PBFT room.
    pub pbft: Option<PbftOverview>,
}

/// One tab of an [`Overview`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TabOverview {
    /// The tab's node ID.
    pub node: NodeId,
    /// The tab's display name, or empty if it has none.
    pub name: String,
    /// `voter`, `learner`, `client` (under PBFT), or `joining` if the tab is not yet in the leader's configuration.
    pub part: &'static str,
    /// Whether the tab is responsive.
    pub is_awake: bool,
    /// Whether a promotion or demotion of the tab is pending.
    pub is_changing: bool,
}

/// The reason a tab is no longer in the room.
pub(super) enum DepartureReason {
    Removed,
    OfLastRound,
}

pub(super) struct PresenterState {
    pub(super) secret: [u8; 16],
    pub(super) expires: WallTime,
    pub(super) starts_early: bool,
    pub(super) former: VecDeque<(NodeId, DepartureReason)>,
    pub(super) pace: Pace,
    bulletin: Bulletin,
    signed: Option<Bytes>,
    predictions: BTreeMap<u64, u8>,
}

impl PresenterState {
    fn remember(&mut self, tab: NodeId, why: DepartureReason) {
        self.former.truncate(MAX_FORMER - 1);
        self.former.push_front((tab, why));
    }

    pub(super) fn new(secret: [u8; 16], expires: WallTime) -> Self {
        let (former, predictions, bulletin) = (VecDeque::new(), BTreeMap::new(), Bulletin { number: 0, slide: None });
        Self { secret, expires, starts_early: false, former, pace: Pace::Full, bulletin, signed: None, predictions }
    }
}

impl Host {
    /// The current invitation.
    #[must_use]
    pub fn invitation(&self) -> Invitation {
        Invitation { room: self.room(), secret: self.presenter.secret }
    }

    /// The current invitation as a link to the relay at this base URL.
    #[must_use]
    pub fn link(&self, relay: &str) -> String {
        self.invitation().link(relay, self.settings.terms.protocol)
    }

    /// Accepts a presenter command. Membership changes are deferred until the policy considers them safe.
    ///
    /// # Errors
    /// Returns a one-sentence explanation for the presenter if the command cannot be executed.
    pub fn on_command(&mut self, command: PresenterCommand) -> Result<(), String> {
        match command {
            PresenterCommand::Seat(tab) => return self.seat(tab),
            PresenterCommand::Unseat(tab) => return self.unseat(tab),
            PresenterCommand::Remove(tab) => {
                self.tab(tab)?;
                if self.votes(tab) {
                    return Err(format!("{tab} is a voter. Demote it first."));
                }
                self.remove_tab(tab);
                self.presenter.remember(tab, DepartureReason::Removed);
                self.send(tab, &Message::Rejected(crate::message::Rejection::Removed));
            }
            PresenterCommand::Start if self.learners().next().is_none() => {
                return Err("No tab has joined yet. Wait for one to join.".into());
            }
            PresenterCommand::Start => self.presenter.starts_early = true,
            PresenterCommand::Invite => {
                self.presenter.secret = self.endpoint.entropy.bytes();
                self.presenter.expires = self.now.wall + self.settings.invitation_ttl;
            }
            PresenterCommand::Show(slide) => return self.show(slide),
            PresenterCommand::Pace(pace) => return self.set_pace(pace),
            PresenterCommand::Cut | PresenterCommand::Heal | PresenterCommand::NewRound => {
                return Err("This requires classroom mode. Start with --class.".into());
            }
        }
        Ok(())
    }

    /// Returns the two sides of a partition. The first has the leader and a minority of the voters. Learners alternate.
    /// Under PBFT the minority has f voters, so that the other side keeps a quorum.
    #[must_use]
    pub fn sides(&self) -> [Vec<NodeId>; 2] {
        let leader = self.leader().map(|(leader, _)| leader);
        let (mut voters, learners): (Vec<NodeId>, Vec<NodeId>) = self.nodes.keys().partition(|node| self.votes(**node));
        voters.sort_by_key(|voter| Some(*voter) != leader);
        let tolerated = self.pbft_overview().map_or(usize::MAX, |pbft| pbft.tolerated.max(1) as usize);
        let majority = voters.split_off(tolerated.min(voters.len() / 2));
        let half = |first| learners.iter().copied().skip(first).step_by(2);
        [voters.into_iter().chain(half(0)).collect(), majority.into_iter().chain(half(1)).collect()]
    }

    /// Starts a new cluster with a new native node. All tabs lose their IDs and reapply, so the invitation is extended.
    pub fn begin_round(&mut self, cluster: u64, natives: Vec<(NodeId, PublicKey)>, client_keys: Option<ClientKeys>) {
        let tabs = self.nodes.keys().filter(|node| **node >= self.settings.terms.first_tab);
        tabs.for_each(|tab| self.presenter.remember(*tab, DepartureReason::OfLastRound));
        self.nodes = natives.iter().map(|(node, key)| (*node, NodeInfo::new(*key, self.now))).collect();
        (self.settings.terms.cluster, self.settings.natives) = (cluster, natives);
        self.settings.client_keys = client_keys;
        self.operator = Operator::new(&self.settings, &[]);
        (self.members, self.step, self.presenter.starts_early, self.has_changed) = (None, None, false, true);
        self.presenter.expires = self.now.wall + self.settings.invitation_ttl;
        self.presenter.pace = Pace::Full;
        self.cut.clear();
        self.shown.clear();
    }

    /// The room's state.
    #[must_use]
    pub fn overview(&self) -> Overview {
        let tab_overview = |(node, known): (&NodeId, &NodeInfo)| TabOverview {
            node: *node,
            name: known.name.clone(),
            part: match &self.members {
                Some(members) if members.is_voter(*node) => "voter",
                Some(members) if members.contains(*node) && self.operator.is_some() => "client",
                Some(members) if members.contains(*node) => "learner",
                Some(_) | None => "joining",
            },
            is_awake: known.is_responsive(self.now.mono),
            is_changing: if self.votes(*node) { known.is_dismissed } else { known.is_wanted },
        };
        let slide = self.presenter.bulletin.slide.as_ref().map(|(_, slide)| slide.clone());
        let count =
            |choice| self.presenter.predictions.values().filter(|chosen| usize::from(**chosen) == choice).count();
        let seats = if let Mode::Class { seats } = self.settings.mode { Some(seats) } else { None };
        Overview {
            seats,
            is_founding: seats.is_some() && (self.members.is_none() || self.native_voters() > 0),
            voters: self.members.as_ref().map_or(0, |it| it.members().filter(|node| it.is_voter(*node)).count()),
            places: self.settings.max_tabs,
            tabs: self.nodes.iter().filter(|(node, _)| self.is_tab(**node)).map(tab_overview).collect(),
            leader: self.leader().map(|(leader, _)| leader),
            is_cut: !self.cut.is_empty(),
            pace: self.presenter.pace,
            has_relay: self.endpoint.is_registered(),
            minutes_left: (self.presenter.expires - self.now.wall).0.div_ceil(60_000_000),
            tally: (0..slide.as_ref().map_or(0, |slide| slide.choices.len())).map(count).collect(),
            slide,
            pbft: self.pbft_overview(),
        }
    }

    /// Records a prediction. Each phone has one, which it can change while the question is open.
    pub(super) fn on_prediction(&mut self, from: Address, ballot: u64, question: u64, choice: u8) {
        let is_open = |(asked, slide): &(u64, Slide)| {
            *asked == question && slide.asks && usize::from(choice) < slide.choices.len()
        };
        let predictions = &mut self.presenter.predictions;
        if self.presenter.bulletin.slide.as_ref().is_some_and(is_open)
            && (predictions.len() < MAX_PREDICTIONS || predictions.contains_key(&ballot))
        {
            predictions.insert(ballot, choice);
            self.endpoint.send(self.now.mono, from, &Message::Counted { question, choice });
        }
    }

    /// Broadcasts the bulletin. It is repeated because the relay stores nothing for participants that join late.
    pub(super) fn broadcast(&mut self) {
        self.presenter.signed.clone().into_iter().for_each(|signed| self.endpoint.broadcast(signed));
    }

    /// Native nodes keep real time, so they would depose a slowed leader.
    fn set_pace(&mut self, pace: Pace) -> Result<(), String> {
        if self.members.is_none() || self.native_voters() > 0 {
            return Err("Only phones can slow down. Wait until they hold all seats of a class.".into());
        }
        self.presenter.pace = pace;
        self.next_notices = self.now.mono;
        // The state of a tab includes the rate of its clock.
        self.resync();
        Ok(())
    }

    fn show(&mut self, slide: Option<Slide>) -> Result<(), String> {
        let number = self.now.wall.0.max(self.presenter.bulletin.number + 1);
        let last = self.presenter.bulletin.slide.as_ref();
        // Returning to a question reopens it as a new question.
        let goes_on =
            last.zip(slide.as_ref()).filter(|((_, last), next)| last.link == next.link && (last.asks || !next.asks));
        let question = goes_on.map_or(number, |((question, _), _)| *question);
        let is_sound =
            slide.as_ref().is_none_or(|it| it.link.starts_with("#learn=") && it.choices.len() <= MAX_CHOICES);
        let bulletin = Bulletin { number, slide: slide.map(|slide| (question, slide)) };
        let signed = bulletin.sign(&self.endpoint.key);
        if !is_sound || signed.len() > FRAGMENT_BYTES {
            return Err("This lesson is too large to send to the phones. Split it into two files.".into());
        }
        if question == number {
            self.presenter.predictions.clear();
        }
        (self.presenter.bulletin, self.presenter.signed) = (bulletin, Some(signed));
        self.broadcast();
        Ok(())
    }

    fn seat(&mut self, tab: NodeId) -> Result<(), String> {
        let is_wanted = self.tab(tab)?.is_wanted;
        let voters: Vec<(&NodeId, &NodeInfo)> = self.nodes.iter().filter(|(node, _)| self.votes(**node)).collect();
        let leaving = match self.settings.mode {
            _ if self.votes(tab) => return Err(format!("{tab} is already a voter.")),
            _ if !self.is_responsive(tab) => return Err(format!("{tab} is not responding. Wake it first.")),
            Mode::Natives => {
                let wanted = self.nodes.iter().filter(|(node, known)| known.is_wanted && **node != tab).count();
                if wanted >= max_voting_tabs(self.settings.terms.protocol, self.native_voters()) {
                    let share = if self.operator.is_some() { "over two thirds of the votes" } else { "a majority" };
                    return Err(format!("Native nodes must keep {share}. Demote another tab, or start more nodes."));
                }
                None
            }
            Mode::Class { seats } if self.native_voters() > 0 || voters.len() < seats || is_wanted => None,
            Mode::Class { .. } => {
                let silence = |known: &NodeInfo| {
                    (!known.is_responsive(self.now.mono)).then(|| self.now.mono - known.last_contact)
                };
                voters
                    .iter()
                    .rev()
                    .max_by_key(|(_, known)| (!known.is_dismissed, silence(known)))
                    .map(|(node, _)| **node)
            }
        };
        if let Some(leaving) = leaving {
            self.may_rotate(leaving)?;
            self.tab(leaving)?.is_dismissed = true;
        }
        self.tab(tab)?.is_wanted = true;
        self.has_changed = true;
        Ok(())
    }

    fn unseat(&mut self, tab: NodeId) -> Result<(), String> {
        self.tab(tab)?;
        let votes = self.votes(tab);
        if votes && self.settings.terms.is_class {
            if self.learners().next().is_none() {
                return Err("No other phone is online to replace this voter. Let another phone join.".into());
            }
            self.may_rotate(tab)?;
        }
        let known = self.tab(tab)?;
        (known.is_wanted, known.is_dismissed) = (false, votes);
        self.has_changed = true;
        Ok(())
    }

    fn may_rotate(&self, seat: NodeId) -> Result<(), String> {
        if let Some(obstacle) = self.pbft_obstacle() {
            return Err(obstacle.into());
        }
        let sleeps = self.nodes.keys().find(|node| self.votes(**node) && !self.is_responsive(**node));
        match sleeps {
            _ if !self.cut.is_empty() => Err("Voters cannot be swapped during a partition. Heal it first.".into()),
            _ if self.operator.is_none() && self.leader().is_none() => {
                Err("Swapping voters needs a leader, but none responds. Wake a majority, or start a new round.".into())
            }
            Some(silent) if self.is_responsive(seat) => {
                Err(format!("An online voter can be swapped only while all voters respond. Swap {silent} first."))
            }
            Some(_) | None => Ok(()),
        }
    }

    fn tab(&mut self, tab: NodeId) -> Result<&mut NodeInfo, String> {
        let is_tab = self.is_tab(tab);
        self.nodes.get_mut(&tab).filter(|_| is_tab).ok_or_else(|| format!("{tab} is not a tab in this room."))
    }

    fn votes(&self, node: NodeId) -> bool {
        self.members.as_ref().is_some_and(|members| members.is_voter(node))
    }

    fn learners(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.members.iter().flat_map(|members| members.learners.iter().copied());
        learners.filter(|node| self.is_tab(*node) && self.is_responsive(*node))
    }

    fn native_voters(&self) -> usize {
        self.members.iter().flat_map(|members| &members.voters).filter(|node| !self.is_tab(**node)).count()
    }
}
