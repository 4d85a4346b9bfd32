//! Measures one relay with many followers: `followers BINARY [FOLLOWERS] [SECONDS]`.
//!
//! A host broadcasts 300 bytes ten times a second, which is ten times the rate of a class. The second half of the run
//! adds a follower that never reads. It needs Linux for the relay's processor time and memory.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use futures_util::{SinkExt as _, StreamExt as _};
use quorumscope_live::frame::{self, DownFrame, Registration, UpFrame};
use quorumscope_live::trust::{Credential, Entropy, Key, Room};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpSocket;
use tokio::sync::mpsc;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

const TOKEN: &str = "a token for one measurement";
const BROADCAST_INTERVAL: Duration = Duration::from_millis(100);

type Socket = WebSocketStream<tokio::net::TcpStream>;

async fn enter(address: &str, room: Room, credential: Credential, key: &Key) -> Socket {
    let socket = TcpSocket::new_v4().unwrap();
    // A small buffer lets a stalled follower back up into the relay within the run.
    socket.set_recv_buffer_size(2_048).unwrap();
    let stream = socket.connect(address.parse().unwrap()).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let url = format!("ws://{address}{}", frame::PATH);
    let config = WebSocketConfig::default().read_buffer_size(1_024);
    let (mut socket, _) = client_async_with_config(url, stream, Some(config)).await.unwrap();
    let Some(DownFrame::Challenge(challenge)) = next(&mut socket).await else { panic!("the relay sends no challenge") };
    send(&mut socket, &UpFrame::Enter(Box::new(Registration::new(&challenge, room, credential, 1, key)))).await;
    assert!(matches!(next(&mut socket).await, Some(DownFrame::Entered(_))));
    socket
}

async fn next(socket: &mut Socket) -> Option<DownFrame> {
    frame::decode(&socket.next().await?.ok()?.into_data())
}

async fn send(socket: &mut Socket, frame: &UpFrame) {
    socket.send(Message::Binary(frame::encode(frame))).await.unwrap();
}

async fn follow(mut socket: Socket, start: Instant, delays: mpsc::UnboundedSender<Duration>) {
    let mut last_ping = Instant::now();
    while let Some(frame) = next(&mut socket).await {
        if let DownFrame::Broadcast(bytes) = frame {
            let sent_at = Duration::from_micros(u64::from_le_bytes(*bytes.first_chunk().unwrap()));
            delays.send(start.elapsed() - sent_at).unwrap();
        }
        if last_ping.elapsed() > Duration::from_secs(5) {
            last_ping = Instant::now();
            send(&mut socket, &UpFrame::Ping).await;
        }
    }
}

/// The resources that a process has used.
struct Usage {
    cpu_seconds: f64,
    resident_mib: f64,
}

fn usage(process: u32) -> Usage {
    // Positions in `/proc/PID/stat`, counted from the field after the program's name.
    const USER_TICKS: usize = 11;
    const SYSTEM_TICKS: usize = 12;
    const RESIDENT_PAGES: usize = 21;

    let stat = std::fs::read_to_string(format!("/proc/{process}/stat")).unwrap();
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
    let number = |index: usize, default| arguments.get(index).map_or(default, |text| text.parse().expect("a number"));
    let binary = arguments.get(1).expect("the path of quorumscope");
    let followers = number(2, 2_000);
    let seconds = number(3, 20);
    let files = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: files.maximum, ..files }).unwrap();
    let token = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&token, TOKEN).unwrap();
    let mut relay = Command::new(binary);
    relay.args(["relay", "--listen", "127.0.0.1:0", "--relay-token-file"]).arg(token.path()).stdout(Stdio::piped());
    let mut relay = relay.spawn().unwrap();
    let mut lines = BufReader::new(relay.stdout.take().unwrap()).lines();
    let address = lines.next().unwrap().unwrap().rsplit("//").next().unwrap().to_owned();

    let mut entropy = Entropy::new([1; 32]);
    let start = Instant::now();
    let key = Key::new(entropy.bytes());
    let room = Room::new(TOKEN, &key.public());
    let idle_mib = usage(relay.id()).resident_mib;
    let mut connect_guest = async || {
        let key = Key::new(entropy.bytes());
        enter(&address, room, Credential::Guest(key.public()), &key).await
    };
    let (delay_sender, mut delays) = mpsc::unbounded_channel();
    for _ in 0..followers {
        tokio::spawn(follow(connect_guest().await, start, delay_sender.clone()));
    }
    let mut host = enter(&address, room, Credential::Host(key.public()), &key).await;
    println!("{followers} followers; the idle relay took {idle_mib:.0} MiB");
    println!("{:<22}{:>10}{:>12}{:>8}{:>11}{:>9}", "", "delivered", "processor", "MiB", "median ms", "p99 ms");
    for (name, stalls) in [("all read", false), ("one does not read", true)] {
        let _stalled = if stalls { Some(connect_guest().await) } else { None };
        let mut ticks = tokio::time::interval(BROADCAST_INTERVAL);
        let cpu_before = usage(relay.id()).cpu_seconds;
        let bulletins = seconds * 10;
        for _ in 0..bulletins {
            ticks.tick().await;
            let mut bulletin = u64::try_from(start.elapsed().as_micros()).unwrap().to_le_bytes().to_vec();
            bulletin.resize(300, 0);
            send(&mut host, &UpFrame::Broadcast(bulletin.into())).await;
            next(&mut host).await;
        }
        tokio::time::sleep(5 * BROADCAST_INTERVAL).await;
        let Usage { cpu_seconds: cpu_after, resident_mib } = usage(relay.id());
        let mut samples = Vec::new();
        while let Ok(sample) = delays.try_recv() {
            samples.push(sample);
        }
        samples.sort_unstable();
        let percentile_ms = |percent: usize| samples[(samples.len() - 1) * percent / 100].as_secs_f64() * 1e3;
        let delivered_percent = 100.0 * samples.len() as f64 / f64::from(bulletins * followers);
        let cpu_percent = 100.0 * (cpu_after - cpu_before) / f64::from(seconds);
        println!(
            "{name:<22}{delivered_percent:>8.2} %{cpu_percent:>10.1} %{resident_mib:>8.0}{:>11.1}{:>9.1}",
            percentile_ms(50),
            percentile_ms(99)
        );
    }
    relay.kill().and_then(|()| relay.wait()).unwrap();
}
