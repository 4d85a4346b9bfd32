//! Adds clients that call the nodes' drivers, and disks that are low on space.

use quorumscope_core::machine::any::AnyCommand;
use quorumscope_core::machine::kv::Operation;
use quorumscope_core::rng::Rng;
use quorumscope_core::types::{ClientId, Time, TimeDelta};

use super::{next_client_id, one_in, one_of};
use crate::scenario::document::{ProtocolName, Scenario, Step, StepCommand};
use crate::sim::{ClientSetup, NodeSetup};

/// Makes the honest workloads use the drivers, a third of them with one-off writes.
pub(super) fn add_driver_clients(scenario: &mut Scenario, faults_end: Time, rng: &mut Rng) {
    adapt_settings(scenario);
    // A request that never times out must succeed once the faults have ended.
    let no_timeout = TimeDelta(scenario.until.0);
    for client in &mut scenario.clients {
        if let Some(workload) = &mut client.workload
            && client.attacks.is_empty()
        {
            workload.mixed = false;
            workload.session_operations = 0;
            let timeout = one_of(rng, [client.timeout, TimeDelta(client.timeout.0 * 4), no_timeout]);
            *client =
                ClientSetup { driver: true, timeout, workload: client.workload, ..ClientSetup::manual(client.id) };
        }
    }

    let id = next_client_id(scenario);
    scenario.clients.push(ClientSetup { driver: true, timeout: no_timeout, ..ClientSetup::manual(id) });
    repeat_proposals(scenario, id);
    if one_in(rng, 2) {
        add_low_space_periods(scenario, faults_end, rng);
    }
    for client in scenario.clients.iter_mut().filter(|client| client.driver && client.workload.is_some()) {
        client.one_off = one_in(rng, 3);
    }
}

/// Configures PBFT as a native node does. Under the paper's rule, a replica that has left a view alone cannot have a
/// command ordered again, so its driver never gets a result that a state transfer has skipped.
///
/// Also enables batching in HotStuff. A caller that times out sends its next command while the last is still queued, so
/// the load does not adapt to the cluster. With one command per block, a faulty leader's timeouts would overload it.
fn adapt_settings(scenario: &mut Scenario) {
    let node_settings =
        scenario.node_overrides.iter_mut().flat_map(|node| node.settings.iter_mut().chain(&mut node.restarts));
    for settings in node_settings.chain([&mut scenario.settings]) {
        if scenario.protocol == ProtocolName::Pbft {
            settings.pbft.complain_on_timeout = true;
        }
        if scenario.protocol == ProtocolName::Hybrid {
            settings.hybrid.bft.complain_on_timeout = true;
        }
        settings.hotstuff.max_batch_requests = settings.hotstuff.max_batch_requests.max(4);
    }
}

/// Accompanies each proposal step with a request from `client`, so that drivers also work after the workloads end.
fn repeat_proposals(scenario: &mut Scenario, client: ClientId) {
    let mut requests = Vec::new();
    for step in &scenario.steps {
        let Some(StepCommand::Propose { operation, .. }) = &step.command else { continue };
        // Written values stay unique.
        let operation = if let Some(AnyCommand::Kv(write)) = AnyCommand::decode(operation) {
            AnyCommand::from(Operation::Get { key: write.key().into() }).encode()
        } else {
            operation.clone()
        };
        let request = StepCommand::Ask { client, to: None, operation, class: None, consistency: None };
        requests.push(Step::new(step.at, request));
    }
    scenario.steps.append(&mut requests);
}

/// Gives about half of the nodes a period of low disk space.
fn add_low_space_periods(scenario: &mut Scenario, faults_end: Time, rng: &mut Rng) {
    for node in &scenario.nodes {
        if one_in(rng, 2) {
            continue;
        }
        let length = rng.duration((TimeDelta(faults_end.0 / 20), TimeDelta(faults_end.0 / 3)));
        let start = rng.below(faults_end.0 - length.0);
        let low_space = Some((TimeDelta(start), TimeDelta(start + length.0)));
        match scenario.node_overrides.binary_search_by_key(node, |setup| setup.node) {
            Ok(index) => scenario.node_overrides[index].low_space = low_space,
            Err(index) => scenario.node_overrides.insert(index, NodeSetup { low_space, ..NodeSetup::new(*node) }),
        }
    }
}
