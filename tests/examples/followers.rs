//! Measures one relay with many followers: `followers BINARY [FOLLOWERS] [SECONDS]`.
//!
//! A host broadcasts 300 bytes ten times a second, which is ten times the rate of a class. The second half of the run
//! adds a follower that never reads. It needs Linux for the relay's processor time and memory.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_tabs::frame::{self, DownFrame, Registration, UpFrame};
use quorumscope_tabs::trust::{Credential, Entropy, Key, Room};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

const TOKEN: &str = "a token for one measurement";
const BROADCAST_INTERVAL: Duration = Duration::from_millis(100);
const BROADCASTS_PER_SECOND: u32 = 10;
const BROADCAST_BYTES: usize = 300;
/// A follower pings this often, so that the relay does not drop it as idle.
const PING_INTERVAL: Duration = Duration::from_secs(5);

type Socket = WebSocketStream<tokio::net::TcpStream>;

async fn join_room(address: &str, room: Room, credential: Credential, key: &Key) -> Socket {
    let socket = TcpSocket::new_v4().unwrap();
    // A small buffer lets a stalled follower back up into the relay within the run.
    socket.set_recv_buffer_size(2_048).unwrap();
    let stream = socket.connect(address.parse().unwrap()).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let url = format!("ws://{address}{}", frame::PATH);
    let config = WebSocketConfig::default().read_buffer_size(1_024);
    let (mut socket, _) = client_async_with_config(url, stream, Some(config)).await.unwrap();

    let Some(DownFrame::Challenge(challenge)) = receive_frame(&mut socket).await else {
        panic!("the relay sends no challenge")
    };
    send_frame(&mut socket, &UpFrame::Enter(Box::new(Registration::new(&challenge, room, credential, 1, key)))).await;
    assert!(matches!(receive_frame(&mut socket).await, Some(DownFrame::Entered(_))));
    socket
}

async fn receive_frame(socket: &mut Socket) -> Option<DownFrame> {
    frame::decode(&socket.next().await?.ok()?.into_data())
}

async fn send_frame(socket: &mut Socket, frame: &UpFrame) {
    socket.send(Message::Binary(frame::encode(frame))).await.unwrap();
}

async fn report_broadcast_delays(mut socket: Socket, start: Instant, delays: mpsc::UnboundedSender<Duration>) {
    let mut last_ping = Instant::now();
    while let Some(frame) = receive_frame(&mut socket).await {
        if let DownFrame::Broadcast(bytes) = frame {
            let sent_at = Duration::from_micros(u64::from_le_bytes(*bytes.first_chunk().unwrap()));
            delays.send(start.elapsed() - sent_at).unwrap();
        }
        if last_ping.elapsed() > PING_INTERVAL {
            last_ping = Instant::now();
            send_frame(&mut socket, &UpFrame::Ping).await;
        }
    }
}

/// The resources that a process has used.
struct Usage {
    cpu_seconds: f64,
    resident_mib: f64,
}

fn resource_usage(process_id: u32) -> Usage {
    // Positions in `/proc/PID/stat`, counted from the field after the program's name.
    const USER_TICKS: usize = 11;
    const SYSTEM_TICKS: usize = 12;
    const RESIDENT_PAGES: usize = 21;

    let stat = std::fs::read_to_string(format!("/proc/{process_id}/stat")).unwrap();
    let fields: Vec<_> = stat.rsplit(')').next().unwrap().split_whitespace().collect();
    let field = |index: usize| fields[index].parse::<f64>().unwrap();
    let ticks_per_second = rustix::param::clock_ticks_per_second() as f64;
    let page_bytes = rustix::param::page_size() as f64;
    Usage {
        cpu_seconds: (field(USER_TICKS) + field(SYSTEM_TICKS)) / ticks_per_second,
        resident_mib: field(RESIDENT_PAGES) * page_bytes / f64::from(1 << 20),
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let arguments: Vec<String> = std::env::args().collect();
    let numeric_argument =
        |index: usize, default| arguments.get(index).map_or(default, |text| text.parse().expect("a number"));
    let binary = arguments.get(1).expect("the path of quorumscope");
    let followers = numeric_argument(2, 2_000);
    let seconds = numeric_argument(3, 20);

    // Start the relay. Each follower needs a file descriptor.
    let file_limit = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: file_limit.maximum, ..file_limit }).unwrap();
    let token_file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token_file, TOKEN).unwrap();
    let mut relay_command = Command::new(binary);
    relay_command
        .args(["relay", "--listen", "127.0.0.1:0", "--relay-token-file"])
        .arg(token_file.path())
        .stdout(Stdio::piped());
    let mut relay = relay_command.spawn().unwrap();
    let mut lines = BufReader::new(relay.stdout.take().unwrap()).lines();
    let address = lines.next().unwrap().unwrap().rsplit("//").next().unwrap().to_owned();

    // Connect the followers and the host.
    let mut entropy = Entropy::new([1; 32]);
    let start = Instant::now();
    let key = Key::new(entropy.bytes());
    let room = Room::new(TOKEN, &key.public());
    let idle_mib = resource_usage(relay.id()).resident_mib;
    let mut connect_guest = async || {
        let key = Key::new(entropy.bytes());
        join_room(&address, room, Credential::Guest(key.public()), &key).await
    };
    let (delay_sender, mut delays) = mpsc::unbounded_channel();
    for _ in 0..followers {
        tokio::spawn(report_broadcast_delays(connect_guest().await, start, delay_sender.clone()));
    }
    let mut host = join_room(&address, room, Credential::Host(key.public()), &key).await;

    println!("{followers} followers; the idle relay took {idle_mib:.0} MiB");
    println!("{:<22}{:>10}{:>12}{:>8}{:>11}{:>9}", "", "delivered", "processor", "MiB", "median ms", "p99 ms");
    for (name, has_stalled_follower) in [("all read", false), ("one does not read", true)] {
        let _stalled = if has_stalled_follower { Some(connect_guest().await) } else { None };

        // Each payload starts with its send time, from which a follower computes the delay.
        let mut ticks = tokio::time::interval(BROADCAST_INTERVAL);
        let cpu_before = resource_usage(relay.id()).cpu_seconds;
        let broadcast_count = seconds * BROADCASTS_PER_SECOND;
        for _ in 0..broadcast_count {
            ticks.tick().await;
            let mut payload = u64::try_from(start.elapsed().as_micros()).unwrap().to_le_bytes().to_vec();
            payload.resize(BROADCAST_BYTES, 0);
            send_frame(&mut host, &UpFrame::Broadcast(payload.into())).await;
            receive_frame(&mut host).await;
        }
        tokio::time::sleep(5 * BROADCAST_INTERVAL).await;

        let Usage { cpu_seconds: cpu_after, resident_mib } = resource_usage(relay.id());
        let mut samples = Vec::new();
        while let Ok(sample) = delays.try_recv() {
            samples.push(sample);
        }
        samples.sort_unstable();
        let percentile_ms = |percent: usize| samples[(samples.len() - 1) * percent / 100].as_secs_f64() * 1e3;
        let delivered_percent = 100.0 * samples.len() as f64 / f64::from(broadcast_count * followers);
        let cpu_percent = 100.0 * (cpu_after - cpu_before) / f64::from(seconds);
        println!(
            "{name:<22}{delivered_percent:>8.2} %{cpu_percent:>10.1} %{resident_mib:>8.0}{:>11.1}{:>9.1}",
            percentile_ms(50),
            percentile_ms(99)
        );
    }
    relay.kill().and_then(|()| relay.wait()).unwrap();
}
