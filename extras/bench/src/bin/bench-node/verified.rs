//! Compares the writes of the verifying client with unverified ones, on one cluster.
//!
//! Two loads are unverified: the same Rust client without `[trust]`, and the minimal HTTP client of the other
//! measurements. The second is usually faster, because its writes share the node's session. The ratios use the faster.
//!
//! Two loads are verified. Clones of one client share batches, signatures and receipts. Separate clients each have their
//! own connections and sessions, as separate processes would. All clients run on one thread.

use std::time::{Duration, Instant};

use quorumscope_bench::median;
use quorumscope_harness::TIMEOUT;
use quorumscope_harness::cluster::Cluster;
use quorumscope_server::api::client::Client;
use quorumscope_server::config::ClientConfig;
use tokio::task::JoinSet;

use crate::load::{STRIDE, VALUE_BYTES};
use crate::{Options, http_write_rate, report};

const PROTOCOLS: [&str; 3] = ["pbft", "hotstuff", "hybrid"];

/// Writes per second in one round.
#[derive(Debug, Default)]
struct Rates {
    http: f64,
    unverified: f64,
    verified_clones: f64,
    verified_separate: f64,
}

/// How the concurrent writers get their clients.
#[derive(Clone, Copy)]
enum ClientSharing {
    Clones,
    Separate,
}

/// Prints one row for each Byzantine protocol and each number of concurrent requests.
pub fn measure(options: &Options) {
    report::print_table_header(
        "Writes a second, and the ratio of each verified rate to the faster unverified one.",
        "protocol | concurrent requests | plain HTTP | unverified client | one verifying client | ratio | \
         separate verifying clients | ratio",
    );
    for protocol in PROTOCOLS {
        for concurrency in options.clients.iter().copied().map(usize::from) {
            let rounds = Vec::from_iter(
                (0..options.rounds).map(|round_number| measure_round(protocol, concurrency, round_number, options)),
            );
            let median_of = |read: fn(&Rates) -> f64| median(&mut Vec::from_iter(rounds.iter().map(read)));
            println!(
                "| {protocol} | {concurrency} | {:.0} | {:.0} | {:.0} | {:.2} | {:.0} | {:.2} |",
                median_of(|rates| rates.http),
                median_of(|rates| rates.unverified),
                median_of(|rates| rates.verified_clones),
                median_of(|rates| rates.verified_clones / rates.http.max(rates.unverified)),
                median_of(|rates| rates.verified_separate),
                median_of(|rates| rates.verified_separate / rates.http.max(rates.unverified)),
            );
        }
    }
}

fn measure_round(protocol: &str, concurrency: usize, round_number: u32, options: &Options) -> Rates {
    let cluster = Cluster::launch(options.plan(&options.binary, protocol));
    let mut rates = Rates::default();
    // The state grows during a round, so each round starts with another load.
    for turn in round_number..round_number + 4 {
        match turn % 4 {
            0 => rates.http = http_write_rate(&cluster, concurrency, options),
            1 => {
                let config = ClientConfig { trust: None, credential_file: None, ..config_with_leader_first(&cluster) };
                rates.unverified = client_rate(&config, ClientSharing::Clones, concurrency, options);
            }
            2 => {
                rates.verified_clones =
                    client_rate(&config_with_leader_first(&cluster), ClientSharing::Clones, concurrency, options)
            }
            _ => {
                rates.verified_separate =
                    client_rate(&config_with_leader_first(&cluster), ClientSharing::Separate, concurrency, options)
            }
        }
    }
    eprintln!("  {protocol}, {concurrency}: {rates:.0?}");
    rates
}

fn config_with_leader_first(cluster: &Cluster) -> ClientConfig {
    let mut config =
        ClientConfig::load(cluster.sandbox.dir.join("cluster/client.toml")).expect("the file is generated");
    config.endpoints.swap(0, usize::from(cluster.await_leader()) - 1);
    config
}

fn client_rate(config: &ClientConfig, kind: ClientSharing, concurrency: usize, options: &Options) -> f64 {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().expect("the runtime starts");
    let new_client = || Client::new(config, TIMEOUT).expect("the configuration is generated");
    let clients = match kind {
        ClientSharing::Clones => vec![new_client(); concurrency],
        ClientSharing::Separate => Vec::from_iter(std::iter::repeat_with(new_client).take(concurrency)),
    };
    let duration = Duration::from_secs(options.seconds);
    let start = Instant::now() + duration / 5;
    let key_count = options.keys;
    let counts = runtime.block_on(async {
        let keys =
            |first| (0..key_count).cycle().skip(first).step_by(concurrency).map(move |key| key * STRIDE % key_count);
        let writers = clients
            .into_iter()
            .enumerate()
            .map(|(first, client)| write_until(client, keys(first), start, start + duration));
        JoinSet::from_iter(writers).join_all().await
    });
    f64::from(counts.iter().sum::<u32>()) / duration.as_secs_f64()
}

/// Writes one key after another. Returns the number of writes that completed between `start` and `end`.
async fn write_until(mut client: Client, keys: impl Iterator<Item = u64>, start: Instant, end: Instant) -> u32 {
    let value = "v".repeat(VALUE_BYTES);
    let mut count = 0;
    for key in keys {
        if Instant::now() >= end {
            break;
        }
        client.set(&format!("key{key:06}"), &value, None).await.expect("the write succeeds");
        if (start..end).contains(&Instant::now()) {
            count += 1;
        }
    }
    count
}
