//! Tests of joining, with one rejection for each way in which a token can be invalid.

use super::*;
use crate::types::{Resources, Zone};

const NOW: WallTime = WallTime(1_000);
const SECRET: [u8; 32] = [77; 32];
const HOST_ONLY: Permissions = Permissions { host: true, invite: false };

fn signer(node: u8) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(NodeId(node.into())), [node; 32])
}

fn applicant(node: u8, permissions: Permissions) -> Applicant {
    let profile = NodeProfile { zone: Zone(1), kind: NodeKind::Observer, capacity: Resources::default() };
    Applicant { node: NodeId(node.into()), key: signer(node).public_key(), profile, permissions }
}

/// n1 may do everything, n2 may only host, n3 may only invite.
fn genesis(nonce: u64) -> Genesis {
    let inviter = Permissions { host: false, invite: true };
    Genesis {
        nonce,
        founders: vec![applicant(1, Permissions::ALL), applicant(2, HOST_ONLY), applicant(3, inviter)],
        topology: None,
    }
}

fn valid_grant() -> Grant {
    Grant { cluster: genesis(1).id(), issuer: NodeId(1), expires: WallTime(2_000), permissions: HOST_ONLY }
}

fn issue_token(grant: Grant) -> Token {
    Token::issue(grant, &signer(grant.issuer.0 as u8), SECRET)
}

/// Sends the request to a new cluster, and checks that the roster changes only on success.
fn admit(request: JoinRequest) -> Result<(), JoinRejection> {
    let mut roster = Roster::new(&genesis(1));
    let response = roster.admit(&request, NOW, Rules::default());
    assert_eq!(response.is_err(), roster == Roster::new(&genesis(1)));
    response
}

fn join_with(token: Token) -> Result<(), JoinRejection> {
    admit(token.redeem(SECRET, applicant(9, HOST_ONLY)))
}

#[test]
fn token_admits_one_node_idempotently() {
    let mut roster = Roster::new(&genesis(1));
    let token = issue_token(valid_grant());
    let rules = Rules::default();
    let request = token.redeem(SECRET, applicant(9, HOST_ONLY));
    assert_eq!(roster.admit(&request, NOW, rules), Ok(()));
    assert_eq!(roster.admit(&request, WallTime(9_000), rules), Ok(()));
    assert_eq!(
        roster.admit(&token.redeem(SECRET, applicant(8, HOST_ONLY)), NOW, rules),
        Err(JoinRejection::Reused(NodeId(9)))
    );
    assert_eq!(roster.members().len(), 4);
}

#[test]
fn token_expires_and_has_maximum_lifetime() {
    let join_with_expiry = |expires| join_with(issue_token(Grant { expires, ..valid_grant() }));
    assert_eq!(join_with_expiry(NOW), Err(JoinRejection::Expired));
    assert_eq!(join_with_expiry(NOW + MAX_TOKEN_LIFE), Ok(()));
    assert_eq!(join_with_expiry(NOW + MAX_TOKEN_LIFE + TimeDelta(1)), Err(JoinRejection::TooLong));
}

#[test]
fn join_rejects_altered_or_wrongly_signed_token() {
    let genuine = issue_token(valid_grant());
    let with_more_permissions = Token { grant: Grant { permissions: Permissions::ALL, ..valid_grant() }, ..genuine };
    let with_other_key = Token { key: signer(5).public_key(), ..genuine };
    let with_wrong_signer = Token::issue(valid_grant(), &signer(7), SECRET);
    let with_unknown_issuer = issue_token(Grant { issuer: NodeId(7), ..valid_grant() });
    assert_eq!(
        [with_more_permissions, with_other_key, with_wrong_signer, with_unknown_issuer].map(join_with),
        [Err(JoinRejection::Forged); 4]
    );
}

#[test]
fn join_rejects_token_with_other_genesis_nonce() {
    assert_eq!(
        join_with(issue_token(Grant { cluster: genesis(2).id(), ..valid_grant() })),
        Err(JoinRejection::OtherCluster)
    );
}

#[test]
fn join_rejects_permissions_beyond_grant() {
    assert_eq!(
        join_with(issue_token(Grant { permissions: Permissions::default(), ..valid_grant() })),
        Err(JoinRejection::NotPermitted)
    );
    let mut voter = applicant(9, HOST_ONLY);
    voter.profile.kind = NodeKind::Voter;
    assert_eq!(admit(issue_token(valid_grant()).redeem(SECRET, voter)), Err(JoinRejection::NoVote));
}

#[test]
fn issuer_cannot_grant_beyond_own_permissions() {
    for issuer in [NodeId(2), NodeId(3)] {
        assert_eq!(
            join_with(issue_token(Grant { issuer, ..valid_grant() })),
            Err(JoinRejection::IssuerNotEntitled(issuer))
        );
    }
}

#[test]
fn join_rejects_proof_replayed_by_other_applicant() {
    let intercepted_request = issue_token(valid_grant()).redeem(SECRET, applicant(9, HOST_ONLY));
    assert_eq!(
        admit(JoinRequest { applicant: applicant(8, HOST_ONLY), ..intercepted_request }),
        Err(JoinRejection::NoProof)
    );
}

#[test]
fn join_rejects_id_or_key_of_existing_member() {
    for duplicate in [
        Applicant { node: NodeId(2), ..applicant(9, HOST_ONLY) },
        Applicant { node: NodeId(9), ..applicant(2, HOST_ONLY) },
    ] {
        assert_eq!(admit(issue_token(valid_grant()).redeem(SECRET, duplicate)), Err(JoinRejection::Taken(NodeId(2))));
    }
}

#[test]
fn quarantine_invalidates_issued_tokens() {
    let mut roster = Roster::new(&genesis(1));
    roster.quarantine(NodeId(1));
    let response =
        roster.admit(&issue_token(valid_grant()).redeem(SECRET, applicant(9, HOST_ONLY)), NOW, Rules::default());
    assert_eq!(response, Err(JoinRejection::IssuerQuarantined(NodeId(1))));
}

#[test]
fn leaving_invalidates_issued_tokens() {
    let mut roster = Roster::new(&genesis(1));
    let request = issue_token(valid_grant()).redeem(SECRET, applicant(4, HOST_ONLY));
    roster.depart(NodeId(1), Departure::Left);
    assert_eq!(roster.admit(&request, NOW, Rules::default()), Err(JoinRejection::IssuerLeft(NodeId(1))));
}
