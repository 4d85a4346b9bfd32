//! Tests that a membership change never causes an ordered request to be lost, executed twice, or executed differently.
//!
//! Each test is a generic function. The `test_each_protocol` macro instantiates it for PBFT, the hybrid protocol and
//! HotStuff.

mod byzantine;
mod catch_up;
mod changes;
mod envelope;
mod restarts;
mod rules;
mod runs;
mod under_threat;

use std::sync::Arc;

use quorumscope_testing::adapters::EpochProtocol;
use quorumscope_testing::cluster::{self, node_id, settings};
use quorumscope_testing::epochs::{node_ids, signed_change, voter_change};
use quorumscope_testing::{CLUSTER, TestSigner, costly_seeds, sample_cases, sign, sweep};

use crate::crypto::{Domain, Hash256, Identity};
use crate::membership::{Membership, MembershipChange};
use crate::replica::Bundle;
use crate::replica::epoch::{ChangeRequest, Epochs, Event};
use crate::replica::request::OPERATOR;
use crate::rules::Switches;
use crate::types::{ClientId, Digest, NodeId, RequestNumber};

type Cluster<P> = cluster::Cluster<Epochs<P>>;

/// Creates a cluster of four voters and `spares` non-voting nodes.
fn cluster_with_spares<P: EpochProtocol>(spares: u32, seed: u64) -> Cluster<P> {
    Cluster::new(4, seed).with_new_nodes(spares)
}

fn epoch_domain<P: EpochProtocol>(epoch: u64) -> Domain {
    P::epoch_settings(&P::config(settings(4), Switches::all_on())).domain_of(epoch)
}

/// Builds the operator's signed request for a membership change in `epoch`.
fn operator_change(epoch: u64, change: MembershipChange) -> Arc<Bundle> {
    signed_change(OPERATOR, epoch, epoch + 1, change)
}

fn has_replaced_4_by_5<P: EpochProtocol>(cluster: &Cluster<P>) -> bool {
    cluster.is_in_epoch(1) && cluster.voters() == node_ids(&[1, 2, 3, 5])
}

#[easy_ext::ext(EpochCluster)]
impl<P: EpochProtocol> Cluster<P> {
    /// Delivers the operator's membership change to all voters.
    fn reconfigure(&mut self, epoch: u64, change: MembershipChange) {
        self.deliver_to_all(&operator_change(epoch, change));
    }

    fn deliver_to_all(&mut self, bundle: &Arc<Bundle>) {
        for to in self.voters() {
            self.request(to, bundle);
        }
    }

    /// Requests a membership change, and waits until all running new voters have started the next epoch.
    #[track_caller]
    fn complete_change(&mut self, epoch: u64, change: MembershipChange) {
        let members = Membership::from_voters(self.voters());
        let expected = crate::replica::epoch::change::apply_change(&members, &change).expect("a valid change");
        self.reconfigure(epoch, change);
        self.wait_for(20_000, |cluster| cluster.is_in_epoch(epoch + 1));
        assert_eq!(self.voters(), expected.voters);
    }

    /// Sends a random voter a membership change that replaces one of `leaving` with a random spare node.
    fn replace_random_voter(&mut self, leaving: &[NodeId]) {
        let voters = self.voters();
        let spares: Vec<_> = self.nodes.keys().copied().filter(|node| !voters.contains(node)).collect();
        let to = self.choose_node(&voters);
        let promote = self.choose_node(&spares);
        let remove = self.choose_node(leaving);
        self.request(to, &operator_change(self.newest_epoch(), voter_change(&[promote.0], &[remove.0])));
    }

    /// Sends a client request to all voters, and asserts that all requests so far complete.
    #[track_caller]
    fn assert_serves(&mut self, client: u64, number: u64) {
        self.submit_at(&self.voters(), client, &[number]);
        self.complete_all();
    }

    #[track_caller]
    fn assert_states_converge(&mut self) {
        self.wait_for(8_000, Self::have_equal_states);
    }

    /// Waits until all voters are in the newest epoch.
    #[track_caller]
    fn await_newest_epoch(&mut self, millis: u64) {
        self.wait_for(millis, |cluster| cluster.is_in_epoch(cluster.newest_epoch()));
    }
}

/// Declares a test for each given function and each protocol.
macro_rules! test_each_protocol {
    ($($test:ident),* $(,)?) => {
        mod pbft {
            $(#[test] fn $test() { super::$test::<crate::protocols::pbft::Pbft<crate::rules::Switches>>(); })*
        }
        mod hybrid {
            $(#[test] fn $test() { super::$test::<crate::protocols::hybrid::Hybrid<crate::rules::Switches>>(); })*
        }
        mod hotstuff {
            $(#[test] fn $test() { super::$test::<crate::protocols::hotstuff::HotStuff<crate::rules::Switches>>(); })*
        }
    };
}
use test_each_protocol;
