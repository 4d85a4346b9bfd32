//! Connects a native node to a room of browser tabs.
//!
//! `quorumscope_live::member` validates what tabs send. This module supplies it with the socket, clock and executor.

use std::any::Any;

use bytes::Bytes;
use quorumscope_live::frame::RelayRejection;
use quorumscope_live::member::{Member, RaftNode};
use quorumscope_live::trust::{Entropy, Key, Room};

use super::event_loop::EventLoop;
use super::protocols::NativeProtocol;
use crate::net::socket::{self, Socket};
use crate::os::clock::{Clock, unix_now_us};
use crate::os::entropy::{EntropyError, random_secret, random_seed};

pub(crate) struct Tabs {
    pub(super) member: Member,
    pub(super) socket: Socket<Option<Bytes>>,
    /// The last rejection that was logged, to avoid repeating it.
    rejection: Option<RelayRejection>,
}

impl Tabs {
    pub(crate) fn connect(relay: &str, room: Room, key: Key) -> Result<Self, EntropyError> {
        let member = Member::native(room, key, unix_now_us(), Entropy::new(random_secret()?));
        Ok(Self { member, socket: socket::to_switch(relay, random_seed()?), rejection: None })
    }
}

impl<P: NativeProtocol> EventLoop<P> {
    /// Drops the frame if the node is not processing packets from its peers either.
    pub(super) fn on_tab_frame(&mut self, frame: Option<Bytes>) {
        let is_deaf = self.work.paused || self.is_draining() || self.is_stalled();
        let (now, Some((tabs, node))) = (self.clock.now().mono, self.raft_with_tabs()) else { return };
        if frame.is_some() && is_deaf {
            return;
        }
        if let Some(rejection) = tabs.member.on_frame(now, frame.as_deref(), node)
            && tabs.rejection.replace(rejection) != Some(rejection)
        {
            tracing::warn!("no tab can reach this node: {rejection}");
        }
    }

    pub(super) fn send_to_tabs(&mut self) {
        let now = self.clock.now().mono;
        if let Some((tabs, node)) = self.raft_with_tabs() {
            tabs.member.flush(now, node).into_iter().for_each(|frame| _ = tabs.socket.send(frame));
        }
    }

    /// Returns `None` for protocols other than Raft, whose configuration does not allow tabs.
    fn raft_with_tabs(&mut self) -> Option<(&mut Tabs, &mut RaftNode<Clock>)> {
        Some((self.tabs.as_mut()?, (&mut self.executor as &mut dyn Any).downcast_mut()?))
    }
}
