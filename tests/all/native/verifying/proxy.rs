//! A Byzantine REST API in front of n1. It holds n1's key, and can have n1 order any request that it has seen.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use quorumscope_core::crypto::{Ed25519Signer, Identity, Signature, Signer as _};
use quorumscope_core::machine::kv::{Item, Operation, Update, WriteResult};
use quorumscope_core::machine::session::Payload;
use quorumscope_core::replica::{Certificate, receipt};
use quorumscope_core::types::{LogIndex, NodeId, Term, WallTime};
use quorumscope_harness::cluster::Cluster;
use quorumscope_server::api::client::Connection;
use quorumscope_server::config::NodeConfig;
use quorumscope_server::signed::{BatchResponse, Execution, Receipt, Request, RequestResult, SignedBatch};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::{TcpListener, TcpStream};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Attack {
    /// Commits the batch, and returns other results with the genuine receipt.
    AlterResults,
    /// Invents results and signs them as n1.
    SignAlone,
    /// Invents results and signs them with n1's key as n1 and as n2.
    Impersonate,
    /// Returns the genuine response to an earlier batch of the same size.
    ReplayResponse,
    /// Commits the batch, some earlier batches, and the batch again.
    ReplayRequests,
    /// Submits other writes under the client's signature.
    AlterRequests,
    /// Commits the batch, and claims that it was rejected.
    FalseRejection,
    /// Commits the batch, and never responds.
    Withhold,
}

pub const ATTACKS: [Attack; 8] = [
    Attack::AlterResults,
    Attack::SignAlone,
    Attack::Impersonate,
    Attack::ReplayRequests,
    Attack::ReplayResponse,
    Attack::AlterRequests,
    Attack::FalseRejection,
    Attack::Withhold,
];

/// An HTTP status and a body.
type Reply = (u16, Vec<u8>);

pub struct Proxy {
    pub url: String,
    /// The attack on each batch so far, and its number of operations.
    pub performed_attacks: Mutex<BTreeMap<Signature, (Attack, usize)>>,
    attacks: &'static [Attack],
    n1_config: NodeConfig,
    /// The last committed batch of each size, with its response.
    committed_batches: Mutex<BTreeMap<usize, (SignedBatch, Reply)>>,
}

impl Proxy {
    /// Starts a proxy that uses `attacks` in turn.
    pub async fn start(cluster: &Cluster, attacks: &'static [Attack]) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let n1_config = NodeConfig::load_with(cluster.sandbox.dir.join("cluster/n1/node.toml"), []).unwrap();
        let proxy = Arc::new(Self {
            url,
            performed_attacks: Mutex::default(),
            attacks,
            n1_config,
            committed_batches: Mutex::default(),
        });
        let shared = Arc::clone(&proxy);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(Arc::clone(&shared).serve(BufReader::new(stream)));
            }
        });
        proxy
    }

    pub fn upstream(&self) -> &str {
        self.n1_config.cluster.members[0].api.as_deref().unwrap()
    }

    async fn serve(self: Arc<Self>, mut stream: BufReader<TcpStream>) -> Option<()> {
        loop {
            // The proxy closes the connection at `GET /time`, so the client asks another replica.
            let batch = SignedBatch::decode(&read_body(&mut stream).await?)?;
            if let Some((status, body)) = self.respond(batch).await {
                let head = format!("HTTP/1.1 {status} -\r\nContent-Length: {}\r\n\r\n", body.len());
                stream.write_all(&[head.as_bytes(), &body].concat()).await.ok()?;
            }
        }
    }

    async fn respond(&self, mut batch: SignedBatch) -> Option<Reply> {
        // An attack on the opening of a session would drive the client away before its first write.
        if !matches!(batch.requests[0].payload, Payload::Command { .. }) {
            return self.forward(&batch).await;
        }
        let batch_size = batch.requests.len();
        match self.choose_attack(&batch) {
            Attack::AlterResults => {
                let (_, body) = self.forward(&batch).await?;
                let genuine = BatchResponse::decode(&body, batch_size)?;
                let pairs = batch.requests.iter().zip(genuine.executions);
                let executions = pairs.map(|(request, execution)| invent_execution(request, execution.index)).collect();
                let altered = BatchResponse { executions, receipt: genuine.receipt };
                Some((200, altered.encode().into()))
            }
            Attack::SignAlone => Some(self.forge_response(&batch, &[1])),
            Attack::Impersonate => Some(self.forge_response(&batch, &[1, 2])),
            Attack::ReplayResponse => {
                self.committed_batches.lock().unwrap().get(&batch_size).map(|(_, reply)| reply.clone())
            }
            Attack::ReplayRequests => {
                let earlier_batches = self.committed_batches.lock().unwrap().clone();
                self.forward(&batch).await;
                for (earlier_batch, _) in earlier_batches.values() {
                    self.forward(earlier_batch).await;
                }
                self.forward(&batch).await
            }
            Attack::AlterRequests => {
                for request in &mut batch.requests {
                    let Payload::Command { command, .. } = &mut request.payload else { continue };
                    *command = Operation::from(Update::set(Operation::decode(command)?.key(), "forged")).encode();
                }
                self.forward(&batch).await
            }
            Attack::FalseRejection => {
                self.forward(&batch).await;
                Some((403, br#"{"code":"forbidden","detail":"this client may not use set"}"#.into()))
            }
            Attack::Withhold => {
                self.forward(&batch).await;
                None
            }
        }
    }

    /// A retry meets the same attack.
    fn choose_attack(&self, batch: &SignedBatch) -> Attack {
        let mut performed_attacks = self.performed_attacks.lock().unwrap();
        // Batches of sets and of reads alternate. Each round starts one attack later, so that each attack meets both.
        let round = performed_attacks.len() / self.attacks.len();
        let attack = self.attacks[(performed_attacks.len() + round) % self.attacks.len()];
        performed_attacks.entry(batch.signature).or_insert((attack, batch.requests.len())).0
    }

    async fn forward(&self, batch: &SignedBatch) -> Option<Reply> {
        let mut connection = Connection::open(self.upstream(), None).await.ok()?;
        let response = connection.send(http::Request::post("/bft/requests"), batch.encode(), 1 << 20).await.ok()?;
        let reply = (response.status().as_u16(), response.body().to_vec());
        if response.status().is_success() {
            self.committed_batches.lock().unwrap().insert(batch.requests.len(), (batch.clone(), reply.clone()));
        }
        Some(reply)
    }

    fn forge_response(&self, batch: &SignedBatch, signers: &[u32]) -> Reply {
        let executions = batch.requests.iter().map(|request| invent_execution(request, LogIndex(9))).collect();
        let mut response = BatchResponse { executions, receipt: Receipt::default() };
        let statement = receipt::statement(self.n1_config.cluster.id, &response.digest(&batch.hashes()));
        let signature = Ed25519Signer::new(Identity::Node(NodeId(1)), self.n1_config.secret()).sign(&statement);
        response.receipt.signatures =
            Certificate::from_signatures(signers.iter().map(|node| (NodeId(*node), signature)), 2);
        (200, response.encode().into())
    }
}

/// A result of the right kind, with a value that nobody has written.
fn invent_execution(request: &Request, index: LogIndex) -> Execution {
    let is_read = matches!(&request.payload, Payload::Command { command, .. }
        if matches!(Operation::decode(command), Some(Operation::Read { .. })));
    let result = if is_read {
        RequestResult::Item {
            item: Some(Item { value: "forged".into(), revision: 2, expires: None }),
            now: WallTime(0),
        }
    } else {
        let written = WriteResult::Done { revision: 2, existed: true };
        RequestResult::Written { term: Term(0), written, previous: Some("forged".into()) }
    };
    Execution { index, result: result.encode() }
}

/// Returns the body of the next request, or `None` once the client has closed the connection.
async fn read_body(stream: &mut BufReader<TcpStream>) -> Option<Vec<u8>> {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if stream.read_line(&mut head).await.ok()? == 0 {
            return None;
        }
    }
    assert!(!head.contains("authorization"), "a verifying client must not send its token");
    let length = head.lines().find_map(|line| line.strip_prefix("content-length: "))?.parse().ok()?;
    let mut body = vec![0; length];
    stream.read_exact(&mut body).await.ok()?;
    Some(body)
}
