//! Measures how long after a region failure each of its global agents accepts writes again.
//!
//! Each round starts new global counters in one region. Each counter has one client, which checks every count. The
//! region's node and gateway are then killed with SIGKILL. The rounds cycle through the regions.

use std::thread;
use std::time::{Duration, Instant};

use quorumscope_federation_tests::{
    self as federation, AgentClient, REGIONS, nodes_in_region, region_of, send_request,
};
use quorumscope_harness::cluster::{Cluster, ClusterPlan, node_number};
use serde_json::json;

use crate::{Options, print_latency_row};

pub fn measure(options: &Options) {
    let generate_options = format!("--latency {} --cpu-milli 1000000 --memory-mib 1000000", options.region_latency);
    let parent = std::path::absolute(&options.dir).expect("the directory has an absolute path");
    let mut cluster =
        Cluster::launch(ClusterPlan { parent, ..federation::multi_region_plan(&options.binary, &generate_options) });
    let mut recovery_times = Vec::new();
    for (round, region) in (0..options.kills).zip(REGIONS.into_iter().cycle()) {
        let name = format!("r{round}");
        let agents = json!({ "name": name, "program": "counter", "zone": region, "count": options.agents });
        send_request(&cluster, "POST /federation/agents?global=true", &agents);
        let mut callers = Vec::new();
        for index in 1..=options.agents {
            let mut caller = AgentClient::with_nodes(&cluster, &[1, 2, 3], &format!("{name}-{index}"), "s");
            let host = node_number(&caller.increment()["host"]);
            if host.map(region_of) == Some(region) {
                callers.push(caller);
            }
        }
        let victim_nodes = nodes_in_region(&cluster, region);

        // Vary the kill time within the probe interval.
        thread::sleep(Duration::from_millis(u64::from(round) * 67 % 250));
        let killed_at = Instant::now();
        cluster.kill(&victim_nodes);
        let time_recovery = move |mut caller: AgentClient| {
            caller.increment();
            killed_at.elapsed()
        };
        let clients: Vec<_> = callers.into_iter().map(|caller| thread::spawn(move || time_recovery(caller))).collect();
        recovery_times.extend(clients.into_iter().map(|client| client.join().expect("each count is correct")));
        eprintln!("round {round}: {region} was killed; all serve after {:?}", killed_at.elapsed());

        for node in &victim_nodes {
            cluster.start(*node);
        }
        for node in &victim_nodes {
            cluster.await_applied(*node, 0);
        }
    }
    println!("\nThree regions, {} apart, each with a gateway and one node.", options.region_latency);
    println!("\n| killed regions | agents | p50 | p99 | max |\n| ---: | ---: | ---: | ---: | ---: |");
    print_latency_row(&options.kills.to_string(), recovery_times);
}
