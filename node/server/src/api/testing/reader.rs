//! A client for event streams.

use quorumscope_harness::asynchronous::with_timeout;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::TcpSocket;

/// An event stream client that reads only on demand.
pub struct EventStreamReader(Lines<BufReader<tokio::net::TcpStream>>);

impl EventStreamReader {
    /// Opens a stream. Returns the HTTP status as the error if the request is rejected.
    pub async fn open(url: &str, target: &str, token: &str, last_event_id: Option<&str>) -> Result<Self, u16> {
        let socket = TcpSocket::new_v4().unwrap();
        socket.set_recv_buffer_size(64 << 10).unwrap();
        let mut stream = socket.connect(url.trim_start_matches("http://").parse().unwrap()).await.unwrap();

        let resume_header = last_event_id.map(|id| format!("Last-Event-ID: {id}\r\n")).unwrap_or_default();
        // Use HTTP/1.0 to avoid chunked encoding.
        let head = format!("GET {target} HTTP/1.0\r\nAuthorization: Bearer {token}\r\n{resume_header}\r\n");
        stream.write_all(head.as_bytes()).await.unwrap();

        let mut reader = Self(BufReader::new(stream).lines());
        let status = reader.next_line().await.split(' ').nth(1).unwrap().parse().unwrap();
        if status == 200 { Ok(reader) } else { Err(status) }
    }

    /// Returns the ID and the data of the next event.
    pub async fn next_event(&mut self) -> (String, Value) {
        let read = async {
            let mut id = String::new();
            loop {
                match self.next_line().await.split_once(": ") {
                    Some(("id", text)) => id = text.into(),
                    Some(("data", data)) => return (id, serde_json::from_str(data).unwrap()),
                    _ => {}
                }
            }
        };
        with_timeout("an event arrives", read).await
    }

    /// Reads until the node ends the stream.
    pub async fn read_to_end(&mut self) {
        let read = async { while self.0.next_line().await.unwrap().is_some() {} };
        with_timeout("the stream ends", read).await;
    }

    async fn next_line(&mut self) -> String {
        with_timeout("a line arrives", self.0.next_line()).await.unwrap().expect("the stream continues")
    }
}
