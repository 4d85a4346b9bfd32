//! The record of one run of a user's program: messages, requests, faults and the nodes' own words.
//!
//! The run writes a [`Journal`] and judges nothing. `quorumscope_story::journal` checks it, reads it back and draws it.
//!
//! A journal's `Display` is its file: JSON lines, the header first and then one line for each entry. Times are
//! microseconds since the start of the run. The same journal always gives the same bytes.

use std::fmt::{self, Display, Formatter};

use quorumscope_core::types::Time;
use serde_json::Value;

/// The version of the file's format. It is the value of the header's first key, `quorumscope_journal`.
pub const VERSION: u64 = 1;

/// One run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Journal {
    /// What ran.
    pub header: Header,
    /// What happened, in order. Times never fall. The checks order requests and outcomes by their places here.
    pub entries: Vec<Entry>,
}

/// What ran.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// How many nodes ran. They are `n0`, `n1`, …
    pub nodes: u32,
    /// The seed of the run.
    pub seed: u64,
    /// The user's program and its arguments.
    pub command: Vec<String>,
    /// True in virtual time, false in real time.
    pub is_virtual: bool,
}

/// One process of the user's program, written `n0`, `n1`, … Unlike a `NodeId`, it counts from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(pub u32);

/// A client, written `c0`, `c1`, …
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client(pub u32);

/// One line of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// When it happened. For a message, this is when its sender wrote it.
    pub at: Time,
    /// What happened.
    pub event: Event,
}

/// What can happen in a run. `init` and `init_ok` are not recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// A node wrote a line for a node. A client's request that a node forwards is such a message, too.
    Message(Message),
    /// A client gave a request to a node.
    Request {
        /// The client. The picture gives each client a lane, so it should wait for one request at a time.
        client: Client,
        /// The request's `msg_id`. A client uses each id once.
        id: u64,
        /// The node that got the request.
        node: Node,
        /// What the client asks for.
        operation: Operation,
    },
    /// A request ended. Only its first outcome counts. A request without an outcome may take effect or not.
    Outcome {
        /// The client of the request.
        client: Client,
        /// The `msg_id` of the request.
        id: u64,
        /// The process that wrote the answer. `None` for [`Answer::Timeout`].
        node: Option<Node>,
        /// The answer.
        answer: Answer,
    },
    /// A fault began, or a single fault ended. A lost or late message needs no such entry: its [`Fate`] tells.
    Fault(Fault),
    /// All faults ended for good: every link works, every node runs, and no further message is lost or late.
    ///
    /// The check of progress demands that a request from here on succeeds, so leave the nodes time for some elections
    /// and go on with requests. A run without this entry only needs one success at any time.
    Heal,
    /// A node wrote a line to stderr.
    Stderr {
        /// The node.
        node: Node,
        /// The line without its line feed. The writer bounds its length.
        text: String,
    },
    /// A node broke the protocol: it exited, hung, flooded, or wrote a line that is no message. This fails the run.
    Misbehaviour {
        /// The node.
        node: Node,
        /// Whole sentences that name the node and say what to do. The report shows them as they are.
        text: String,
    },
    /// The run ended. This is the last entry. A journal without it counts as cut off, and its progress is not judged.
    End,
}

/// A line from one node to another.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    /// The process that wrote the line, whatever its `src` says.
    pub from: Node,
    /// The line's `dest`.
    pub to: Node,
    /// The line's `body`: a valid JSON object without a line break, as `Value::to_string` writes it. The file holds it
    /// as it is.
    pub body: String,
    /// What became of it. [`Journal::settle`] sets it later.
    pub fate: Fate,
    /// True for a copy that the network made. A copy is an entry of its own, right after its original.
    pub is_copy: bool,
}

/// What became of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It was still on its way, or waited for a paused node, when the run ended.
    InFlight,
    /// The receiver got it at this time.
    Delivered(Time),
    /// The network lost it.
    Lost,
    /// Its link was cut.
    Cut,
    /// Its receiver was down.
    Down,
}

/// A request of the `lin-kv` workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Reads a key.
    Read {
        /// The key.
        key: u64,
    },
    /// Writes a key.
    Write {
        /// The key.
        key: u64,
        /// The new value.
        value: u64,
    },
    /// Compares and sets.
    Cas {
        /// The key.
        key: u64,
        /// The value that the key must hold.
        from: u64,
        /// The new value.
        to: u64,
    },
}

/// What a client got. The checks decide what an error code means.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    /// `read_ok` with its `value` as JSON text on one line. It is `null` if the value is null or absent.
    Value(String),
    /// `write_ok` or `cas_ok`.
    Ok,
    /// `error`.
    Error {
        /// Its `code`.
        code: u64,
        /// Its `text`, or nothing. The writer bounds its length.
        text: String,
    },
    /// The client stopped waiting.
    Timeout,
}

/// A change of the faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fault {
    /// From now on exactly these links are cut, each from its first node to its second. An empty list mends all links.
    Cut(Vec<(Node, Node)>),
    /// The node takes no steps until it resumes, or until [`Event::Heal`].
    Pause(Node),
    /// The paused node runs again.
    Resume(Node),
    /// The node's process is killed.
    Crash(Node),
    /// A new process takes the place of the crashed one.
    Restart(Node),
}

impl Journal {
    /// A journal without entries.
    pub fn new(header: Header) -> Self {
        Self { header, entries: Vec::new() }
    }

    /// Appends an entry and returns its index in [`entries`](Self::entries).
    pub fn push(&mut self, at: Time, event: Event) -> usize {
        self.entries.push(Entry { at, event });
        self.entries.len() - 1
    }

    /// Sets the fate of the message at this index. Any other entry stays as it is.
    pub fn settle(&mut self, index: usize, fate: Fate) {
        if let Some(Entry { event: Event::Message(message), .. }) = self.entries.get_mut(index) {
            message.fate = fate;
        }
    }
}

impl Display for Journal {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}", self.header)?;
        self.entries.iter().try_for_each(|entry| writeln!(f, "{entry}"))
    }
}

impl Display for Header {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let Self { nodes, seed, command, is_virtual } = self;
        let (time, command) = (if *is_virtual { "virtual" } else { "real" }, Value::from(command.clone()));
        write!(f, r#"{{"quorumscope_journal":{VERSION},"nodes":{nodes},"seed":{seed},"#)?;
        write!(f, r#""time":"{time}","command":{command}}}"#)
    }
}

impl Display for Entry {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, r#"{{"at":{},"event":"#, self.at.0)?;
        match &self.event {
            Event::Message(message) => write_message(f, message),
            Event::Request { client, id, node, operation } => {
                write!(f, r#""request","client":"{client}","id":{id},"node":"{node}","#)?;
                write_operation(f, *operation)
            }
            Event::Outcome { client, id, node, answer } => {
                write!(f, r#""outcome","client":"{client}","id":{id},"#)?;
                node.iter().try_for_each(|node| write!(f, r#""node":"{node}","#))?;
                write_answer(f, answer)
            }
            Event::Fault(fault) => write_fault(f, fault),
            Event::Heal => f.write_str(r#""heal""#),
            Event::Stderr { node, text } => write!(f, r#""stderr","node":"{node}","text":{}"#, quoted(text)),
            Event::Misbehaviour { node, text } => {
                write!(f, r#""misbehaviour","node":"{node}","text":{}"#, quoted(text))
            }
            Event::End => f.write_str(r#""end""#),
        }?;
        f.write_str("}")
    }
}

impl Display for Node {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl Display for Client {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, "c{}", self.0)
    }
}

fn write_message(f: &mut Formatter<'_>, message: &Message) -> fmt::Result {
    let Message { from, to, body, fate, is_copy } = message;
    write!(f, r#""message","from":"{from}","to":"{to}","fate":"#)?;
    match fate {
        Fate::InFlight => f.write_str(r#""in_flight""#),
        Fate::Delivered(at) => write!(f, r#""delivered","arrived":{}"#, at.0),
        Fate::Lost => f.write_str(r#""lost""#),
        Fate::Cut => f.write_str(r#""cut""#),
        Fate::Down => f.write_str(r#""down""#),
    }?;
    write!(f, r#"{},"body":{body}"#, if *is_copy { r#","copy":true"# } else { "" })
}

fn write_operation(f: &mut Formatter<'_>, operation: Operation) -> fmt::Result {
    match operation {
        Operation::Read { key } => write!(f, r#""type":"read","key":{key}"#),
        Operation::Write { key, value } => write!(f, r#""type":"write","key":{key},"value":{value}"#),
        Operation::Cas { key, from, to } => write!(f, r#""type":"cas","key":{key},"from":{from},"to":{to}"#),
    }
}

fn write_answer(f: &mut Formatter<'_>, answer: &Answer) -> fmt::Result {
    match answer {
        Answer::Value(value) => write!(f, r#""type":"value","value":{value}"#),
        Answer::Ok => f.write_str(r#""type":"ok""#),
        Answer::Error { code, text } => write!(f, r#""type":"error","code":{code},"text":{}"#, quoted(text)),
        Answer::Timeout => f.write_str(r#""type":"timeout""#),
    }
}

fn write_fault(f: &mut Formatter<'_>, fault: &Fault) -> fmt::Result {
    match fault {
        Fault::Cut(links) => {
            let links: Vec<_> = links.iter().map(|(from, to)| format!(r#"["{from}","{to}"]"#)).collect();
            write!(f, r#""cut","links":[{}]"#, links.join(","))
        }
        Fault::Pause(node) => write!(f, r#""pause","node":"{node}""#),
        Fault::Resume(node) => write!(f, r#""resume","node":"{node}""#),
        Fault::Crash(node) => write!(f, r#""crash","node":"{node}""#),
        Fault::Restart(node) => write!(f, r#""restart","node":"{node}""#),
    }
}

/// Displays as a JSON string.
fn quoted(text: &str) -> Value {
    text.into()
}
