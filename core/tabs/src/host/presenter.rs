//! The presenter's interface to a host: commands, and the overview shown on the projector.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use quorumscope_core::crypto::PublicKey;
use quorumscope_core::types::{NodeId, TimeDelta, WallTime};
use serde::{Deserialize, Serialize};

use super::pbft::Operator;
use super::{ClientKeys, Host, NodeInfo, PbftOverview};
use crate::frame::FRAGMENT_BYTES;
use crate::message::{Bulletin, Message, Rejection, Slide};
use crate::pace::Pace;
use crate::policy::{Mode, max_voting_tabs};
use crate::trust::{Address, Invitation};

/// The maximum number of predictions per question.
const MAX_PREDICTIONS: usize = 4_096;

/// The maximum number of choices per question.
const MAX_CHOICES: usize = 16;

/// The maximum number of former tabs to remember.
const MAX_FORMER_TABS: usize = 1_024;

const MINUTE: TimeDelta = TimeDelta::from_secs(60);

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
    /// The presenter removed the tab.
    Removed,
    /// A new round has replaced the tab's cluster.
    RoundEnded,
}

pub(super) struct PresenterState {
    /// The secret of the current invitation.
    pub(super) secret: [u8; 16],
    /// When that invitation expires.
    pub(super) expires: WallTime,
    /// Whether the class may start with fewer tabs than seats.
    pub(super) starts_early: bool,
    pub(super) pace: Pace,
    /// The tabs that are no longer in the room, most recent first.
    former_tabs: VecDeque<(NodeId, DepartureReason)>,
    bulletin: Bulletin,
    /// `bulletin` as it is broadcast. `None` until the presenter has shown or hidden a slide.
    signed_bulletin: Option<Bytes>,
    /// The choice of each ballot for the current question.
    predictions: BTreeMap<u64, u8>,
}

impl PresenterState {
    pub(super) fn new(secret: [u8; 16], expires: WallTime) -> Self {
        Self {
            secret,
            expires,
            starts_early: false,
            pace: Pace::Full,
            former_tabs: VecDeque::new(),
            bulletin: Bulletin { number: 0, slide: None },
            signed_bulletin: None,
            predictions: BTreeMap::new(),
        }
    }

    /// The response to a node that is not in the room.
    pub(super) fn rejection_for(&self, node: NodeId) -> Rejection {
        match self.former_tabs.iter().find(|(tab, _)| *tab == node) {
            Some((_, DepartureReason::Removed)) => Rejection::Removed,
            Some((_, DepartureReason::RoundEnded)) => Rejection::NewRound { secret: self.secret },
            None => Rejection::Unknown,
        }
    }

    fn record_departure(&mut self, tab: NodeId, reason: DepartureReason) {
        self.former_tabs.truncate(MAX_FORMER_TABS - 1);
        self.former_tabs.push_front((tab, reason));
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
        self.invitation().link(relay, self.settings.params.protocol)
    }

    /// Accepts a presenter command. Membership changes are deferred until the policy considers them safe.
    ///
    /// # Errors
    /// Returns a one-sentence explanation for the presenter if the command cannot be executed.
    pub fn on_command(&mut self, command: PresenterCommand) -> Result<(), String> {
        match command {
            PresenterCommand::Seat(tab) => return self.request_promotion(tab),
            PresenterCommand::Unseat(tab) => return self.request_demotion(tab),
            PresenterCommand::Remove(tab) => {
                self.tab_mut(tab)?;
                if self.is_voter(tab) {
                    return Err(format!("{tab} is a voter. Demote it first."));
                }
                self.remove_tab(tab);
                self.presenter.record_departure(tab, DepartureReason::Removed);
                self.send(tab, &Message::Rejected(Rejection::Removed));
            }
            PresenterCommand::Start if self.responsive_learners().next().is_none() => {
                return Err("No tab has joined yet. Wait for one to join.".into());
            }
            PresenterCommand::Start => self.presenter.starts_early = true,
            PresenterCommand::Invite => {
                self.presenter.secret = self.endpoint.entropy.bytes();
                self.presenter.expires = self.now.wall + self.settings.invitation_ttl;
            }
            PresenterCommand::Show(slide) => return self.show_slide(slide),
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
    pub fn partition_sides(&self) -> [Vec<NodeId>; 2] {
        let leader = self.leader().map(|(leader, _)| leader);
        let (mut minority, learners): (Vec<NodeId>, Vec<NodeId>) =
            self.nodes.keys().partition(|node| self.is_voter(**node));
        // The leader comes first, so it stays in the minority.
        minority.sort_by_key(|voter| Some(*voter) != leader);
        let max_minority_size = match self.pbft_overview() {
            Some(pbft) => pbft.tolerated.max(1) as usize,
            None => usize::MAX,
        };
        let minority_size = max_minority_size.min(minority.len() / 2);
        let mut majority = minority.split_off(minority_size);

        minority.extend(learners.iter().step_by(2));
        majority.extend(learners.iter().skip(1).step_by(2));
        [minority, majority]
    }

    /// Starts a new cluster with a new native node. All tabs lose their IDs and reapply, so the invitation is extended.
    pub fn begin_round(&mut self, cluster: u64, natives: Vec<(NodeId, PublicKey)>, client_keys: Option<ClientKeys>) {
        for &node in self.nodes.keys() {
            if self.is_tab(node) {
                self.presenter.record_departure(node, DepartureReason::RoundEnded);
            }
        }

        self.nodes = natives.iter().map(|(node, key)| (*node, NodeInfo::new(*key, self.now))).collect();
        self.settings.params.cluster = cluster;
        self.settings.natives = natives;
        self.settings.client_keys = client_keys;
        self.operator = Operator::new(&self.settings, &[]);

        self.members = None;
        self.last_action = None;
        self.has_changed = true;
        self.presenter.starts_early = false;
        self.presenter.expires = self.now.wall + self.settings.invitation_ttl;
        self.presenter.pace = Pace::Full;
        self.cut_links.clear();
        self.shown_tabs.clear();
    }

    /// The room's state.
    #[must_use]
    pub fn overview(&self) -> Overview {
        let tabs = self.nodes.iter().filter(|(node, _)| self.is_tab(**node));
        let voters = match &self.members {
            Some(members) => members.members().filter(|node| members.is_voter(*node)).count(),
            None => 0,
        };
        let slide = self.presenter.bulletin.slide.as_ref().map(|(_, slide)| slide.clone());
        let choice_count = slide.as_ref().map_or(0, |slide| slide.choices.len());
        let seats = if let Mode::Class { seats } = self.settings.mode { Some(seats) } else { None };
        Overview {
            seats,
            is_founding: seats.is_some() && (self.members.is_none() || self.native_voter_count() > 0),
            voters,
            places: self.settings.max_tabs,
            tabs: tabs.map(|(node, info)| self.tab_overview(*node, info)).collect(),
            leader: self.leader().map(|(leader, _)| leader),
            is_cut: !self.cut_links.is_empty(),
            pace: self.presenter.pace,
            has_relay: self.endpoint.is_registered(),
            minutes_left: (self.presenter.expires - self.now.wall).0.div_ceil(MINUTE.0),
            tally: (0..choice_count).map(|choice| self.prediction_count(choice)).collect(),
            slide,
            pbft: self.pbft_overview(),
        }
    }

    fn tab_overview(&self, node: NodeId, info: &NodeInfo) -> TabOverview {
        let role = match &self.members {
            Some(members) if members.is_voter(node) => "voter",
            Some(members) if members.contains(node) && self.operator.is_some() => "client",
            Some(members) if members.contains(node) => "learner",
            Some(_) | None => "joining",
        };
        TabOverview {
            node,
            name: info.name.clone(),
            part: role,
            is_awake: info.is_responsive(self.now.mono),
            is_changing: if self.is_voter(node) { info.is_demotion_requested } else { info.is_promotion_requested },
        }
    }

    /// The number of phones that have predicted `choice`.
    fn prediction_count(&self, choice: usize) -> usize {
        self.presenter.predictions.values().filter(|chosen| usize::from(**chosen) == choice).count()
    }

    /// Records a prediction. Each phone has one, which it can change while the question is open.
    pub(super) fn on_prediction(&mut self, from: Address, ballot: u64, question: u64, choice: u8) {
        let Some((current_question, slide)) = &self.presenter.bulletin.slide else { return };
        if *current_question != question || !slide.accepts_choice(choice) {
            return;
        }
        let predictions = &mut self.presenter.predictions;
        if predictions.len() < MAX_PREDICTIONS || predictions.contains_key(&ballot) {
            predictions.insert(ballot, choice);
            self.endpoint.send(self.now.mono, from, &Message::Counted { question, choice });
        }
    }

    /// Broadcasts the bulletin. It is repeated because the relay stores nothing for participants that join late.
    pub(super) fn broadcast_bulletin(&mut self) {
        if let Some(bulletin) = &self.presenter.signed_bulletin {
            self.endpoint.broadcast(bulletin.clone());
        }
    }

    /// Native nodes keep real time, so they would depose a slowed leader.
    fn set_pace(&mut self, pace: Pace) -> Result<(), String> {
        if self.members.is_none() || self.native_voter_count() > 0 {
            return Err("Only phones can slow down. Wait until they hold all seats of a class.".into());
        }
        self.presenter.pace = pace;
        self.next_notices = self.now.mono;
        // The state of a tab includes the rate of its clock.
        self.resync();
        Ok(())
    }

    fn show_slide(&mut self, slide: Option<Slide>) -> Result<(), String> {
        let number = self.now.wall.0.max(self.presenter.bulletin.number + 1);

        // The question continues while the page stays the same. Returning to a closed question makes it a new one.
        let mut question = number;
        if let Some((last_question, last_slide)) = &self.presenter.bulletin.slide
            && let Some(new_slide) = &slide
        {
            let is_reopened = new_slide.asks && !last_slide.asks;
            if last_slide.link == new_slide.link && !is_reopened {
                question = *last_question;
            }
        }

        let is_valid =
            slide.as_ref().is_none_or(|slide| slide.link.starts_with("#learn=") && slide.choices.len() <= MAX_CHOICES);
        let bulletin = Bulletin { number, slide: slide.map(|slide| (question, slide)) };
        let signed_bulletin = bulletin.sign(&self.endpoint.key);
        if !is_valid || signed_bulletin.len() > FRAGMENT_BYTES {
            return Err("This lesson is too large to send to the phones. Split it into two files.".into());
        }

        if question == number {
            self.presenter.predictions.clear();
        }
        self.presenter.bulletin = bulletin;
        self.presenter.signed_bulletin = Some(signed_bulletin);
        self.broadcast_bulletin();
        Ok(())
    }

    /// Asks the policy to promote `tab`. In a full class, also asks it to demote a voter.
    fn request_promotion(&mut self, tab: NodeId) -> Result<(), String> {
        let is_promotion_requested = self.tab_mut(tab)?.is_promotion_requested;
        if self.is_voter(tab) {
            return Err(format!("{tab} is already a voter."));
        }
        if !self.is_responsive(tab) {
            return Err(format!("{tab} is not responding. Wake it first."));
        }

        match self.settings.mode {
            Mode::Natives => {
                let wanted_tabs =
                    self.nodes.iter().filter(|(node, info)| info.is_promotion_requested && **node != tab).count();
                if wanted_tabs >= max_voting_tabs(self.settings.params.protocol, self.native_voter_count()) {
                    let share = if self.operator.is_some() { "over two thirds of the votes" } else { "a majority" };
                    return Err(format!("Native nodes must keep {share}. Demote another tab, or start more nodes."));
                }
            }
            Mode::Class { seats } => {
                let voters = self.nodes.keys().filter(|node| self.is_voter(**node)).count();
                let is_full = self.native_voter_count() == 0 && voters >= seats;
                if is_full
                    && !is_promotion_requested
                    && let Some(leaving) = self.voter_to_replace()
                {
                    self.check_replaceable(leaving)?;
                    self.tab_mut(leaving)?.is_demotion_requested = true;
                }
            }
        }

        self.tab_mut(tab)?.is_promotion_requested = true;
        self.has_changed = true;
        Ok(())
    }

    /// The voter that has been unresponsive the longest, or else the first one. Prefers voters not yet dismissed.
    fn voter_to_replace(&self) -> Option<NodeId> {
        let now = self.now.mono;
        let voters = self.nodes.iter().filter(|(node, _)| self.is_voter(**node));
        let (node, _) = voters.rev().max_by_key(|(_, info)| {
            let silent_for = if info.is_responsive(now) { None } else { Some(now - info.last_contact) };
            (!info.is_demotion_requested, silent_for)
        })?;
        Some(*node)
    }

    /// Asks the policy to demote `tab`, or withdraws the request to promote it.
    fn request_demotion(&mut self, tab: NodeId) -> Result<(), String> {
        self.tab_mut(tab)?;
        let is_voter = self.is_voter(tab);
        if is_voter && self.settings.params.is_class {
            if self.responsive_learners().next().is_none() {
                return Err("No other phone is online to replace this voter. Let another phone join.".into());
            }
            self.check_replaceable(tab)?;
        }
        let info = self.tab_mut(tab)?;
        info.is_promotion_requested = false;
        info.is_demotion_requested = is_voter;
        self.has_changed = true;
        Ok(())
    }

    /// Returns an explanation for the presenter if `voter` cannot be replaced now.
    fn check_replaceable(&self, voter: NodeId) -> Result<(), String> {
        if let Some(obstacle) = self.pbft_change_obstacle() {
            return Err(obstacle.into());
        }
        if !self.cut_links.is_empty() {
            return Err("Voters cannot be swapped during a partition. Heal it first.".into());
        }
        if self.operator.is_none() && self.leader().is_none() {
            return Err(
                "Swapping voters needs a leader, but none responds. Wake a majority, or start a new round.".into()
            );
        }
        if self.is_responsive(voter)
            && let Some(silent_voter) =
                self.nodes.keys().find(|node| self.is_voter(**node) && !self.is_responsive(**node))
        {
            return Err(format!(
                "An online voter can be swapped only while all voters respond. Swap {silent_voter} first."
            ));
        }
        Ok(())
    }

    fn tab_mut(&mut self, tab: NodeId) -> Result<&mut NodeInfo, String> {
        let is_tab = self.is_tab(tab);
        match self.nodes.get_mut(&tab) {
            Some(info) if is_tab => Ok(info),
            Some(_) | None => Err(format!("{tab} is not a tab in this room.")),
        }
    }

    fn is_voter(&self, node: NodeId) -> bool {
        self.members.as_ref().is_some_and(|members| members.is_voter(node))
    }

    fn responsive_learners(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.members.iter().flat_map(|members| members.learners.iter().copied());
        learners.filter(|node| self.is_tab(*node) && self.is_responsive(*node))
    }

    fn native_voter_count(&self) -> usize {
        self.members.iter().flat_map(|members| &members.voters).filter(|node| !self.is_tab(**node)).count()
    }
}
