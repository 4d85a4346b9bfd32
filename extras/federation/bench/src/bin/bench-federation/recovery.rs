//! Measures how long after a zone failure each of its agents accepts writes again.
//!
//! Each round starts new counters in one zone, half of them with a standby. Each counter has one client, which checks
//! every count. The zone's processes are then killed with SIGKILL. Two of three rounds kill the zone of a group's
//! leader.

use std::collections::BTreeMap;
use std::sync::{Barrier, OnceLock};
use std::thread;
use std::time::{Duration, Instant};

use quorumscope_federation_tests::{AgentClient, federation_status, send_request};
use quorumscope_harness::cluster::{Cluster, node_number};
use quorumscope_harness::eventually;
use serde_json::{Value, json};

use crate::{Options, print_latency_row};

/// A client's pause between two increments.
const THINK_TIME: Duration = Duration::from_millis(100);

/// Returns a node's zone. Nodes are assigned to the three zones round-robin.
fn zone_of(node: u16) -> usize {
    usize::from(node - 1) % 3
}

/// Returns the zones of the cluster group's leader and the data group's leader.
fn leader_zones(cluster: &Cluster) -> [usize; 2] {
    eventually("both groups have a leader", || {
        let leaders = &federation_status(cluster)["leaders"];
        Some([zone_of(node_number(&leaders["cluster"])?), zone_of(node_number(&leaders["data"])?)])
    })
}

pub fn measure(options: &Options) {
    let mut cluster = options.launch_federation();
    let mut rows = BTreeMap::<_, (u32, Vec<_>)>::new();
    let mut increments = 0;
    for round in 0..usize::from(options.kills) {
        let leaders = leader_zones(&cluster);
        let victim_zone = match leaders.get(round % 3) {
            Some(leader_zone) => *leader_zone,
            None => (0..3).find(|zone| !leaders.contains(zone)).unwrap_or(0),
        };
        let ZoneFailure { label, recovery_times: times, increments: acknowledged } =
            kill_zone(&mut cluster, options, round, victim_zone);
        eprintln!("round {round}: the zone led {label}; {:?} at most", times.iter().max().copied().unwrap_or_default());
        increments += acknowledged;
        let (kills, samples) = rows.entry(label).or_default();
        *kills += 1;
        samples.extend(times);
    }
    println!(
        "\n| the killed zone led | kills | agents | p50 | p99 | max |\n| --- | ---: | ---: | ---: | ---: | ---: |"
    );
    for (label, (kills, times)) in &rows {
        print_latency_row(&format!("{label} | {kills}"), times.clone());
    }
    print_latency_row(&format!("all | {}", options.kills), rows.into_values().flat_map(|(_, times)| times).collect());
    println!("\nNone of {increments} acknowledged increments was lost or doubled.");
}

/// The result of killing one zone.
struct ZoneFailure {
    /// Describes the groups whose leader was in the zone.
    label: &'static str,
    recovery_times: Vec<Duration>,
    /// The number of increments whose counts were checked.
    increments: u64,
}

/// Kills zone `victim_zone`. Its nodes are running again when this function returns.
fn kill_zone(cluster: &mut Cluster, options: &Options, round: usize, victim_zone: usize) -> ZoneFailure {
    let victim_nodes: Vec<_> = cluster.nodes().into_iter().filter(|node| zone_of(*node) == victim_zone).collect();
    let agent_spec = |index: u16| {
        let name = format!("r{round}-{index}");
        let zone = ["a", "b", "c"][victim_zone];
        json!({ "name": name, "program": "counter", "zone": zone, "replicas": 1 + index % 2 })
    };
    let specs: Vec<_> = (0..options.agents).map(agent_spec).collect();
    let name = |spec: &Value| spec["name"].as_str().unwrap_or_default().to_owned();
    let all_serving = Barrier::new(specs.len() + 1);
    let killed_at = OnceLock::<Instant>::new();

    // A client returns its agent's recovery time, if the agent was in the zone, and its final count.
    let run_client = |mut caller: AgentClient| {
        let is_from_victim =
            |response: &Value| node_number(&response["host"]).is_some_and(|host| victim_nodes.contains(&host));
        let mut previous_response = caller.increment();
        all_serving.wait();
        loop {
            let response = caller.increment();
            if let Some(killed_at) = killed_at.get()
                && !is_from_victim(&response)
            {
                let time = if is_from_victim(&previous_response) { Some(killed_at.elapsed()) } else { None };
                return (time, caller.increment()["number"].as_u64().unwrap_or_default());
            }
            previous_response = response;
            thread::sleep(THINK_TIME);
        }
    };

    thread::scope(|scope| {
        let cluster = &*cluster;
        for spec in &specs {
            scope.spawn(move || send_request(cluster, "POST /federation/agents", spec));
        }
    });
    let (label, results): (_, Vec<_>) = thread::scope(|scope| {
        let callers = specs.iter().enumerate().map(|(index, spec)| AgentClient::new(cluster, &name(spec), "s", index));
        let clients: Vec<_> = callers.map(|caller| scope.spawn(|| run_client(caller))).collect();
        all_serving.wait();
        // Vary the kill time within the probe interval.
        thread::sleep(Duration::from_millis(500 + round as u64 * 67 % 250));
        let label = match leader_zones(cluster).map(|zone| zone == victim_zone) {
            [true, true] => "both groups",
            [true, false] => "the cluster group",
            [false, true] => "the data group",
            [false, false] => "no group",
        };
        killed_at.get_or_init(Instant::now);
        cluster.kill(&victim_nodes);
        (label, clients.into_iter().map(|client| client.join().expect("each count is correct")).collect())
    });

    for node in &victim_nodes {
        cluster.start(*node);
    }
    for node in &victim_nodes {
        cluster.await_applied(*node, 0);
    }
    let recovery_times = results.iter().filter_map(|(time, _)| *time).collect();
    let increments = results.iter().map(|(_, count)| count).sum();
    ZoneFailure { label, recovery_times, increments }
}
