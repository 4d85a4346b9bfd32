//! Handles live view commands that target a browser tab.
//!
//! Promoting or demoting a tab goes through the host's policy. A tab can be crashed only from its own browser.

use quorumscope_core::membership::MembershipChange;
use quorumscope_core::record::Command;
use quorumscope_core::types::NodeId;
use quorumscope_core::wire::{ErrorCode, Problem};
use quorumscope_tabs::host::{Host, PresenterCommand};
use quorumscope_tabs::message::HostCommand;
use quorumscope_tabs::policy::{Mode, max_voting_tabs};

use crate::host::HostLoop;

impl HostLoop {
    /// Executes `command` if it concerns a tab. Returns `None` if the native nodes should handle it.
    pub(in crate::host) fn execute_on_tab(&mut self, command: &Command) -> Option<Result<(), Problem>> {
        let tab_host = self.tabs.as_mut()?;
        let host = &mut tab_host.host;
        let is_class = tab_host.settings.mode != Mode::Natives;
        let (tab, host_command) = match *command {
            Command::Crash(tab) | Command::Pause(tab) | Command::Disk { node: tab, .. } if host.has_tab(tab) => {
                return Some(reject(format!("{tab} is a browser tab; close it or lock its phone to crash it")));
            }
            Command::Restart(tab) | Command::Resume(tab) if host.has_tab(tab) => {
                return Some(reject(format!("{tab} is a browser tab; open its page again to restart it")));
            }
            Command::Reconfigure { node, ref change } => return change_members(host, is_class, node, change),
            Command::Timeout(tab) => (tab, HostCommand::Timeout),
            Command::Snapshot(tab) => (tab, HostCommand::Snapshot),
            Command::Transfer { from, to } => (from, HostCommand::Transfer(to)),
            _ => return None,
        };
        if !host.has_tab(tab) {
            return None;
        }
        Some(send_to_tab(host, tab, host_command))
    }
}

fn change_members(
    host: &mut Host,
    is_class: bool,
    leader: NodeId,
    change: &MembershipChange,
) -> Option<Result<(), Problem>> {
    let MembershipChange { add, promote, remove, observe, demote, edge: _ } = change;
    let changed_nodes: Vec<NodeId> = [add, promote, remove, observe, demote].into_iter().flatten().copied().collect();
    if !changed_nodes.iter().any(|node| host.has_tab(*node)) {
        return change_native_members(host, is_class, leader, change);
    }
    let tab_command = match changed_nodes[..] {
        [tab] if promote.contains(&tab) => PresenterCommand::Seat(tab),
        [tab] if demote.contains(&tab) => PresenterCommand::Unseat(tab),
        [tab] if remove.contains(&tab) => PresenterCommand::Remove(tab),
        _ => return Some(reject("the host adds tabs itself, and changes one at a time; choose one tab".into())),
    };
    Some(host.on_command(tab_command).or_else(reject))
}

fn change_native_members(
    host: &mut Host,
    is_class: bool,
    leader: NodeId,
    change: &MembershipChange,
) -> Option<Result<(), Problem>> {
    let members = host.members()?.clone();
    let new_members = members.with_change(change);
    let voters = new_members.iter().flat_map(|members| &members.voters);
    let (tabs, natives): (Vec<NodeId>, Vec<NodeId>) = voters.partition(|node| host.has_tab(**node));
    if !is_class && tabs.len() > max_voting_tabs(host.params().protocol, natives.len()) {
        return Some(reject("native nodes must keep a majority; demote a tab first".into()));
    }

    if !host.has_tab(leader) {
        return None;
    }
    Some(match new_members {
        Ok(_) => send_to_tab(host, leader, HostCommand::Change(Box::new((members, change.clone())))),
        Err(invalid) => reject(invalid.to_string()),
    })
}

fn send_to_tab(host: &mut Host, tab: NodeId, host_command: HostCommand) -> Result<(), Problem> {
    if host.send_command(tab, host_command) {
        Ok(())
    } else {
        reject(format!("{tab} is not responding; open its page again"))
    }
}

fn reject(reason: String) -> Result<(), Problem> {
    Err(ErrorCode::WrongState.with_message(reason))
}
