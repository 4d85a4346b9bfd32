//! Tests of which handshakes are accepted and rejected.

use futures_util::FutureExt as _;
use tokio::io::AsyncWriteExt as _;

use super::*;
use crate::setup::config::{InitialRole, ProtocolKind};
use crate::setup::keys::{Authority, SecretKey};
use crate::storage::peer_records::StoreClaim;

/// Issues a certificate for the key in `config` under another node or cluster ID, using the fixture's CA key.
fn certify(fixture: &Fixture, config: &mut ReplicaConfig, node: NodeId) {
    let authority = Authority::new(config.cluster.id, SecretKey::read(&fixture.path().join("ca.key")).unwrap());
    let trusted_pem = config.credentials.ca_pem() + &authority.certificate().unwrap();
    let certificate = authority.certify(node, None, config.key()).unwrap();
    config.credentials = tls::Credentials::from_pem(trusted_pem, certificate, config.credentials.key_pem()).unwrap();
    config.node.id = node;
}

#[tokio::test]
async fn tls_rejects_missing_or_foreign_certificate() {
    let fixture = Fixture::new();
    let other_cluster = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let ca = fixture.path().join("ca.crt");
    let non_member = other_cluster.config(N2);
    let chain = non_member.credentials.chain.clone();
    let foreign_tls = tls::client_builder().with_root_certificates(tls::read_roots(&ca).unwrap());
    let foreign_tls = Arc::new(foreign_tls.with_client_auth_cert(chain, non_member.key().pkcs8().into()).unwrap());

    for (connector, alert) in [(tls::connector(&ca).unwrap(), "CertificateRequired"), (foreign_tls.into(), "UnknownCA")]
    {
        // The client only reads, because a write could hit a closed socket and lose the alert.
        let name = tls::node_name(N1, fixture.config(N1).cluster.id).try_into().unwrap();
        let mut stream = connector.connect(name, TcpStream::connect(fixture.address(N1)).await.unwrap()).await.unwrap();
        let error = stream.read_u8().await.unwrap_err();
        assert!(error.to_string().contains(alert), "{error}");
    }
}

#[tokio::test]
async fn dialler_rejects_wrong_ca_or_wrong_node() {
    let fixture = Fixture::new();
    let other_cluster = Fixture::new();
    let mut config = fixture.config(N1);
    config.cluster.members[1].peer = other_cluster.address(N2).to_string();
    config.cluster.members[2].peer = fixture.address(N2).to_string();
    let _foreign_n2 = other_cluster.start(N2, 1);
    let _real_n2 =
        start_node(fixture.listeners[1].try_clone().unwrap(), &fixture.config(N2), new_hello(&fixture.config(N2), 1));
    // Listen on another port, so that the real n2 does not connect to n1.
    let n1 = start_node(bind_listener(), &config, new_hello(&config, 1));

    n1.wait_for_rejection(N2, "UnknownIssuer").await;
    n1.wait_for_rejection(NodeId(3), "not valid for name").await;
    assert!(n1.peers.list().iter().all(|info| !info.connected));
}

#[tokio::test]
async fn certificate_is_bound_to_node_and_cluster() {
    let fixture = Fixture::new();
    let mut config = fixture.config(N2);
    let honest_hello = new_hello(&config, 1);
    config.cluster.id ^= 1;
    certify(&fixture, &mut config, N2);

    // n1 trusts the CAs of both clusters, so only the name check can reject this certificate.
    let mut n1_config = fixture.config(N1);
    n1_config.credentials.ca.clone_from(&config.credentials.ca);
    let n1 = fixture.start_with(&n1_config, new_hello(&n1_config, 1));
    assert_eq!(fixture.verdict_on(&config, &new_hello(&config, 1)).await, Some(HelloRejection::OtherCluster));
    assert_eq!(fixture.verdict_on(&config, &honest_hello).await, Some(HelloRejection::Certificate));
    assert_eq!(fixture.verdict_on(&fixture.config(NodeId(3)), &honest_hello).await, Some(HelloRejection::Certificate));
    assert_eq!(fixture.verdict_on(&n1_config, &new_hello(&n1_config, 1)).await, Some(HelloRejection::OtherNode));
    assert!(n1.peers.list().iter().all(|info| !info.connected && info.rejection.is_none()));
}

#[tokio::test]
async fn certified_key_must_match_configured_key() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let mut config = fixture.config(NodeId(3));
    certify(&fixture, &mut config, N2);
    assert_eq!(fixture.verdict_on(&config, &new_hello(&config, 1)).await, Some(HelloRejection::OtherKey));
}

#[tokio::test]
async fn replayed_hello_is_rejected() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let config = fixture.config(N2);
    let mut recorded_hello = Vec::new();
    let record = |nonce: &[u8; 32]| {
        recorded_hello = new_hello(&config, 1).sign(config.key(), nonce);
        recorded_hello.clone()
    };
    let (_, verdict) = fixture.send_hello(&config, record).await;
    assert_eq!(verdict, None);
    let (_, verdict) = fixture.send_hello(&config, |_| recorded_hello).await;
    assert_eq!(verdict, Some(HelloRejection::Signature));
}

#[tokio::test]
async fn malformed_hello_is_rejected() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let config = fixture.config(N2);
    for length in [0, 64, 100, 5_000] {
        let (_, verdict) = fixture.send_hello(&config, |_| vec![b'{'; length]).await;
        assert_eq!(verdict, Some(HelloRejection::Malformed));
    }
    let header_injection = Hello { api: Some("http://a:1\r\nSet-Cookie:1".into()), ..new_hello(&config, 1) };
    assert_eq!(fixture.verdict_on(&config, &header_injection).await, Some(HelloRejection::Malformed));
}

#[tokio::test]
async fn handshake_rejects_different_protocol_or_initial_voters() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let mut other_protocol = fixture.config(N2);
    let mut other_voters = fixture.config(N2);
    other_protocol.cluster.protocol = ProtocolKind::Paxos;
    other_voters.cluster.members[2].role = InitialRole::Observer;
    for config in [other_protocol, other_voters] {
        assert_eq!(fixture.verdict_on(&config, &new_hello(&config, 1)).await, Some(HelloRejection::OtherConfiguration));
    }
}

#[tokio::test]
async fn handshake_rejects_different_restored_state() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let mut other_backup = fixture.config(N2);
    other_backup.cluster.backup = Some("other".into());
    let mut other_restore_time = fixture.config(N2);
    other_restore_time.cluster.restored_us = Some(1);
    for config in [other_backup, other_restore_time] {
        assert_eq!(fixture.verdict_on(&config, &new_hello(&config, 1)).await, Some(HelloRejection::OtherConfiguration));
    }
}

#[tokio::test]
async fn handshake_requires_overlapping_wire_versions() {
    let fixture = Fixture::new();
    let n1_config = fixture.config(N1);
    let config = fixture.config(N2);
    let n1 = fixture.start_with(&n1_config, Hello { versions: (4, 5), ..new_hello(&n1_config, 1) });
    let base_hello = new_hello(&config, 1);
    for (release, agreed_version) in [(3, None), (4, Some(4)), (5, Some(5)), (6, Some(5)), (7, None)] {
        let versions = (release - 1, release);
        let verdict = fixture.verdict_on(&config, &Hello { versions, ..base_hello.clone() }).await;
        if agreed_version.is_some() {
            assert_eq!(verdict, None);
            assert_eq!(n1.peer_info(N2).wire_version, agreed_version);
        } else {
            assert_eq!(verdict, Some(HelloRejection::Version { has: versions, needs: (4, 5) }));
        }
    }
}

/// A repair, which uses incarnation 0, does not reset the highest incarnation seen.
#[tokio::test]
async fn handshake_rejects_stale_or_duplicate_incarnation() {
    let fixture = Fixture::new();
    let _n1 = fixture.start(N1, 1);
    let config = fixture.config(N2);
    let fifth_hello = new_hello(&config, 5);
    let seen = Incarnation(5);
    for (hello, verdict) in [
        (fifth_hello.clone(), None),
        (fifth_hello, None),
        (new_hello(&config, 5), Some(HelloRejection::Loss(Loss::ClaimedTwice(seen)))),
        (new_hello(&config, 0), None),
        (new_hello(&config, 4), Some(HelloRejection::Loss(Loss::OldIncarnation { has: Incarnation(4), seen }))),
        (new_hello(&config, 6), None),
    ] {
        assert_eq!(fixture.verdict_on(&config, &hello).await, verdict);
    }
}

/// A crash right after the verdict must not make n1 forget the store. A disk that takes no write must not cost the link.
#[tokio::test]
async fn first_contact_is_saved_before_verdict() {
    for is_writable in [true, false] {
        let fixture = Fixture::new();
        let dir = if is_writable { fixture.path().to_owned() } else { fixture.path().join("missing") };
        let store = LocalStore { incarnation: Incarnation(1), records: Arc::new(PeerRecords::load(&dir, 1)) };
        let _n1 = Peers::start_on(&fixture.listeners[0], &fixture.config(N1), store).unwrap();
        let config = fixture.config(N2);
        assert_eq!(fixture.verdict_on(&config, &Hello { store: Some(7), ..new_hello(&config, 1) }).await, None);

        let other_store = StoreClaim { store: Some(8), incarnation: Incarnation(2), process: 0 };
        let expected = if is_writable { Err(Loss::OtherStore) } else { Ok(()) };
        assert_eq!(PeerRecords::load(&dir, 1).admit(N2, other_store, &[], None), expected);
    }
}

#[tokio::test]
async fn stale_copy_is_rejected_without_disturbing_original() {
    let fixture = Fixture::new();
    let mut n1 = fixture.start(N1, 1);
    let n2 = fixture.start(N2, 5);
    let config = fixture.config(N2);
    wait_for_links(&n1, &n2).await;

    let copy = start_node(bind_listener(), &config, new_hello(&config, 4));
    copy.wait_for_rejection(N1, "n1 rejects n2: its incarnation i4 is below i5").await;
    assert!(!copy.peers.send(N1, "copy".into()));
    assert!(n2.peers.send(N1, "node".into()));
    assert_eq!(n1.receive().await, (N2, "node".into()));
}

#[tokio::test]
async fn idle_connections_cannot_lock_out_peers() {
    let fixture = Fixture::new();
    let n1 = fixture.start(N1, 1);
    let config = fixture.config(N2);

    // Open more idle connections than there are handshake slots.
    let mut idle_streams = Vec::new();
    for _ in 0..connect::MAX_HANDSHAKES + 8 {
        idle_streams.push(TcpStream::connect(fixture.address(N1)).await.unwrap());
    }

    // A real peer still gets through.
    assert_eq!(fixture.verdict_on(&config, &new_hello(&config, 1)).await, None);
    tokio::task::yield_now().await;
    assert!(idle_streams[0].read_u8().now_or_never().is_some(), "the oldest connection was closed");
    for stream in &mut idle_streams {
        wait_for_close(stream).await;
    }

    // A connection that does not speak TLS is closed too.
    let mut http_stream = TcpStream::connect(fixture.address(N1)).await.unwrap();
    http_stream.write_all(b"GET / HTTP/1.1\r\n\r\n").await.unwrap();
    wait_for_close(&mut http_stream).await;
    assert_eq!(n1.peers.list().len(), 2);
}
