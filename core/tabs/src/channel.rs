//! An encrypted, authenticated channel over a relay that may drop, modify, replay or misroute packets.
//!
//! The handshake is Noise NN (Noise specification §7.5), after which each side signs the handshake hash. Each packet is
//! then encrypted individually with an explicit counter, because Noise's own transport mode would fail permanently
//! after one lost packet. See `endpoint`, which manages one channel per peer.

use bytes::Bytes;
use chacha20poly1305::aead::{Aead as _, KeyInit as _};
use chacha20poly1305::{ChaCha20Poly1305, Nonce};
use quorumscope_core::crypto::Signature;
use quorumscope_core::wire::MAX_FRAME_BYTES;
use serde::{Deserialize, Serialize};
use snow::params::{CipherChoice, DHChoice, HashChoice};
use snow::resolvers::{CryptoResolver, DefaultResolver};
use snow::types::{Cipher, Dh, Hash, Random};
use snow::{Builder, HandshakeState};

use crate::frame::{self, FRAGMENT_BYTES, Lane};
use crate::trust::{self, Address, Credential, Key, Room};

const NOISE_PATTERN: &str = "Noise_NN_25519_ChaChaPoly_SHA256";

/// The maximum size of a message, such as an AppendEntries request, a snapshot chunk or a node's state.
pub(crate) const MAX_MESSAGE_BYTES: usize = MAX_FRAME_BYTES;

/// An upper bound on a Noise NN handshake message without a payload.
const MAX_HANDSHAKE_BYTES: usize = 64;

/// Identifies a frame in a tab's store. `startup_id` is random for each startup, so that diverged copies of a store
/// differ.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct JournalMark {
    pub(crate) frame: u64,
    pub(crate) startup_id: u64,
}

/// A packet of the channel protocol, as forwarded by the relay.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Packet {
    /// The first Noise handshake message.
    Open(Bytes),
    /// The second Noise handshake message and the responder's hello.
    Accept(Bytes, Sealed),
    /// The initiator's hello.
    Finish(Sealed),
    /// One encrypted fragment of a message.
    Sealed(Sealed),
    /// Reports an unknown session ID. The peer that used it must start a new handshake.
    Unknown(u32),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Sealed {
    pub(crate) session: u32,
    lane: Lane,
    counter: u64,
    bytes: Bytes,
}

/// The authentication message that each side sends, encrypted with the session keys.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Hello {
    pub(crate) credential: Credential,
    /// The intended recipient.
    pub(crate) to: Address,
    /// The latest frame of the recipient's store that the sender knows of.
    pub(crate) known_mark: JournalMark,
    signature: Signature,
}

#[derive(Serialize, Deserialize)]
struct Fragment {
    mark: JournalMark,
    is_first: bool,
    is_last: bool,
    bytes: Bytes,
}

/// The initiator's side of a handshake that is waiting for a response.
pub(crate) struct Handshake {
    state: HandshakeState,
    pub(crate) message: Bytes,
}

/// The keys and counters of a session, derived from one handshake.
pub(crate) struct Session {
    pub(crate) id: u32,
    handshake_hash: Vec<u8>,
    is_initiator: bool,
    encryption: ChaCha20Poly1305,
    decryption: ChaCha20Poly1305,
    lanes: [Counters; 2],
}

#[derive(Default)]
struct Counters {
    sent: u64,
    received: u64,
    /// The fragments of the current message received so far. Reset if a fragment is lost.
    partial_message: Option<Vec<u8>>,
}

/// Supplies Noise with its single ephemeral key, because this crate has no source of randomness.
#[derive(Clone)]
struct SeededResolver([u8; 32]);

impl Random for SeededResolver {
    fn try_fill_bytes(&mut self, bytes: &mut [u8]) -> Result<(), snow::Error> {
        let key: &mut [u8; 32] = bytes.try_into().map_err(|_| snow::Error::Rng)?;
        *key = self.0;
        Ok(())
    }
}

impl CryptoResolver for SeededResolver {
    fn resolve_rng(&self) -> Option<Box<dyn Random>> {
        Some(Box::new(self.clone()))
    }

    fn resolve_dh(&self, choice: &DHChoice) -> Option<Box<dyn Dh>> {
        DefaultResolver.resolve_dh(choice)
    }

    fn resolve_hash(&self, choice: &HashChoice) -> Option<Box<dyn Hash>> {
        DefaultResolver.resolve_hash(choice)
    }

    fn resolve_cipher(&self, choice: &CipherChoice) -> Option<Box<dyn Cipher>> {
        DefaultResolver.resolve_cipher(choice)
    }
}

fn noise_builder(ephemeral_key: [u8; 32]) -> Option<Builder<'static>> {
    let noise_params = NOISE_PATTERN.parse().ok()?;
    Some(Builder::with_resolver(noise_params, Box::new(SeededResolver(ephemeral_key))))
}

fn write_handshake_message(state: &mut HandshakeState) -> Option<Bytes> {
    let mut message = [0; MAX_HANDSHAKE_BYTES];
    let length = state.write_message(&[], &mut message).ok()?;
    message.get(..length).map(Bytes::copy_from_slice)
}

impl Handshake {
    pub(crate) fn new(ephemeral_key: [u8; 32]) -> Option<Self> {
        let mut state = noise_builder(ephemeral_key)?.build_initiator().ok()?;
        Some(Self { message: write_handshake_message(&mut state)?, state })
    }

    /// Processes the handshake response. After an invalid response, a valid one can still be processed.
    pub(crate) fn finish(&mut self, response: &[u8]) -> Option<Session> {
        self.state.read_message(response, &mut []).ok()?;
        Session::from_handshake(&mut self.state)
    }
}

impl Session {
    /// Responds to the first handshake message.
    pub(crate) fn accept(first_message: &[u8], ephemeral_key: [u8; 32]) -> Option<(Self, Bytes)> {
        let mut state = noise_builder(ephemeral_key)?.build_responder().ok()?;
        state.read_message(first_message, &mut []).ok()?;
        let response = write_handshake_message(&mut state)?;
        Some((Self::from_handshake(&mut state)?, response))
    }

    fn from_handshake(state: &mut HandshakeState) -> Option<Self> {
        let handshake_hash = state.get_handshake_hash().to_vec();
        let is_initiator = state.is_initiator();
        let (initiator_key, responder_key) = state.dangerously_get_raw_split();
        let send_key = if is_initiator { initiator_key } else { responder_key };
        let receive_key = if is_initiator { responder_key } else { initiator_key };
        Some(Self {
            id: u32::from_le_bytes(*handshake_hash.first_chunk()?),
            handshake_hash,
            is_initiator,
            encryption: ChaCha20Poly1305::new(&send_key.into()),
            decryption: ChaCha20Poly1305::new(&receive_key.into()),
            lanes: Default::default(),
        })
    }

    /// Signs the handshake hash. A man in the middle has two handshakes with different hashes, so it cannot forward
    /// this.
    pub(crate) fn sign_hello(
        &mut self,
        key: &Key,
        credential: Credential,
        to: Address,
        known_mark: JournalMark,
    ) -> Sealed {
        let signature = key.sign("hello", &(&self.handshake_hash, self.is_initiator, credential, to, known_mark));
        self.seal(Lane::Control, &frame::serialize(&Hello { credential, to, known_mark, signature }))
    }

    /// Verifies the peer's hello: it must be signed by `from`, be valid in `room`, and be addressed to `own_address`.
    pub(crate) fn verify_hello(
        &mut self,
        sealed: &Sealed,
        room: &Room,
        from: Address,
        own_address: Address,
    ) -> Option<Hello> {
        let hello: Hello = frame::deserialize(&self.unseal(sealed)?)?;
        let Hello { credential, to, known_mark, signature } = &hello;
        if credential.address() != from || *to != own_address || !credential.is_valid_in(room) {
            return None;
        }
        let statement = (&self.handshake_hash, !self.is_initiator, credential, to, known_mark);
        if !trust::verify(credential.key(), "hello", &statement, signature) {
            return None;
        }
        Some(hello)
    }

    /// Encrypts a message as one or more fragments.
    pub(crate) fn send(&mut self, lane: Lane, mark: JournalMark, message: &Bytes) -> Vec<Sealed> {
        let mut packets = Vec::new();
        for start in (0..message.len()).step_by(FRAGMENT_BYTES) {
            let end = message.len().min(start + FRAGMENT_BYTES);
            let fragment = Fragment {
                mark,
                is_first: start == 0,
                is_last: end == message.len(),
                bytes: message.slice(start..end),
            };
            packets.push(self.seal(lane, &frame::serialize(&fragment)));
        }
        packets
    }

    /// Decrypts one fragment and returns the message if it is now complete. Drops messages longer than `max_bytes`.
    pub(crate) fn receive(&mut self, sealed: &Sealed, max_bytes: usize) -> Option<(JournalMark, Vec<u8>)> {
        let Fragment { mark, is_first, is_last, bytes } = frame::deserialize(&self.unseal(sealed)?)?;
        let counters = &mut self.lanes[sealed.lane as usize];
        let earlier_fragments = counters.partial_message.take();
        let mut message = if is_first { Vec::new() } else { earlier_fragments? };
        message.extend_from_slice(&bytes);

        if message.len() > max_bytes {
            return None;
        }
        if is_last {
            return Some((mark, message));
        }
        counters.partial_message = Some(message);
        None
    }

    fn seal(&mut self, lane: Lane, plaintext: &[u8]) -> Sealed {
        let counters = &mut self.lanes[lane as usize];
        counters.sent += 1;
        let bytes =
            self.encryption.encrypt(&nonce(lane, counters.sent), plaintext).expect("a fragment fits the length limit");
        Sealed { session: self.id, lane, counter: counters.sent, bytes: bytes.into() }
    }

    /// Decrypts a packet. Returns `None` if it is forged, a duplicate, or older than one already received.
    fn unseal(&mut self, Sealed { lane, counter, bytes, .. }: &Sealed) -> Option<Vec<u8>> {
        let counters = &mut self.lanes[*lane as usize];
        if *counter <= counters.received {
            return None;
        }
        let plaintext = self.decryption.decrypt(&nonce(*lane, *counter), &bytes[..]).ok()?;
        if *counter > counters.received + 1 {
            // A packet was lost, so the current message can never be completed.
            counters.partial_message = None;
        }
        counters.received = *counter;
        Some(plaintext)
    }
}

/// The lane in the first four bytes, and the counter in the other eight.
fn nonce(lane: Lane, counter: u64) -> Nonce {
    let mut nonce = [lane as u8; 12];
    nonce[4..].copy_from_slice(&counter.to_le_bytes());
    nonce.into()
}
