//! Tests of joining, with one rejection for each way in which a token can be invalid.

use super::*;
use crate::types::{Resources, Zone};

const NOW: Wall = Wall(1_000);
const SECRET: [u8; 32] = [77; 32];
const HOST: Permissions = Permissions { host: true, invite: false };

fn signer(node: u8) -> Ed25519Signer {
    Ed25519Signer::new(Identity::Node(NodeId(node.into())), [node; 32])
}

fn applicant(node: u8, permissions: Permissions) -> Applicant {
    let profile = Profile { zone: Zone(1), kind: Kind::Observer, capacity: Resources::default() };
    Applicant { node: NodeId(node.into()), key: signer(node).public_key(), profile, permissions }
}

/// n1 may do everything, n2 may only host, n3 may only invite.
fn genesis(nonce: u64) -> Genesis {
    let inviter = Permissions { host: false, invite: true };
    Genesis {
        nonce,
        founders: vec![applicant(1, Permissions::ALL), applicant(2, HOST), applicant(3, inviter)],
        topology: None,
    }
}

fn grant() -> Grant {
    Grant { cluster: genesis(1).id(), issuer: NodeId(1), expires: Wall(2_000), permissions: HOST }
}

fn token(grant: Grant) -> Token {
    Token::issue(grant, &signer(grant.issuer.0 as u8), SECRET)
}

/// Sends the request to a new cluster, and checks that the roster changes only on success.
fn ask(application: Application) -> Result<(), JoinRefusal> {
    let mut roster = Roster::new(&genesis(1));
    let answer = roster.admit(&application, NOW, Rules::default());
    assert_eq!(answer.is_err(), roster == Roster::new(&genesis(1)));
    answer
}

fn join(token: Token) -> Result<(), JoinRefusal> {
    ask(token.redeem(SECRET, applicant(9, HOST)))
}

#[test]
fn a_token_admits_one_node_and_that_node_may_ask_again() {
    let (mut roster, token, rules) = (Roster::new(&genesis(1)), token(grant()), Rules::default());
    let first = token.redeem(SECRET, applicant(9, HOST));
    assert_eq!(roster.admit(&first, NOW, rules), Ok(()));
    assert_eq!(roster.admit(&first, Wall(9_000), rules), Ok(()));
    assert_eq!(
        roster.admit(&token.redeem(SECRET, applicant(8, HOST)), NOW, rules),
        Err(JoinRefusal::Reused(NodeId(9)))
    );
    assert_eq!(roster.members().len(), 4);
}

#[test]
fn a_token_ends_at_its_expiry_and_lasts_a_day_at_most() {
    let until = |expires| join(token(Grant { expires, ..grant() }));
    assert_eq!(until(NOW), Err(JoinRefusal::Expired));
    assert_eq!(until(NOW + MAX_TOKEN_LIFE), Ok(()));
    assert_eq!(until(NOW + MAX_TOKEN_LIFE + Span(1)), Err(JoinRefusal::TooLong));
}

#[test]
fn a_token_that_is_changed_or_signed_by_a_stranger_is_forged() {
    let genuine = token(grant());
    let raised = Token { grant: Grant { permissions: Permissions::ALL, ..grant() }, ..genuine };
    let rekeyed = Token { key: signer(5).public_key(), ..genuine };
    let (misnamed, unknown) =
        (Token::issue(grant(), &signer(7), SECRET), token(Grant { issuer: NodeId(7), ..grant() }));
    assert_eq!([raised, rekeyed, misnamed, unknown].map(join), [Err(JoinRefusal::Forged); 4]);
}

#[test]
fn the_same_founders_with_another_nonce_are_another_cluster() {
    assert_eq!(join(token(Grant { cluster: genesis(2).id(), ..grant() })), Err(JoinRefusal::OtherCluster));
}

#[test]
fn a_node_gets_no_more_than_the_token_grants() {
    assert_eq!(join(token(Grant { permissions: Permissions::default(), ..grant() })), Err(JoinRefusal::NotPermitted));
    let mut voter = applicant(9, HOST);
    voter.profile.kind = Kind::Voter;
    assert_eq!(ask(token(grant()).redeem(SECRET, voter)), Err(JoinRefusal::NoVote));
}

#[test]
fn an_issuer_grants_no_more_than_it_has() {
    for issuer in [NodeId(2), NodeId(3)] {
        assert_eq!(join(token(Grant { issuer, ..grant() })), Err(JoinRefusal::IssuerNotEntitled(issuer)));
    }
}

#[test]
fn a_request_from_the_log_does_not_admit_its_reader() {
    let seen = token(grant()).redeem(SECRET, applicant(9, HOST));
    assert_eq!(ask(Application { applicant: applicant(8, HOST), ..seen }), Err(JoinRefusal::NoProof));
}

#[test]
fn a_token_does_not_replace_a_member() {
    for rival in
        [Applicant { node: NodeId(2), ..applicant(9, HOST) }, Applicant { node: NodeId(9), ..applicant(2, HOST) }]
    {
        assert_eq!(ask(token(grant()).redeem(SECRET, rival)), Err(JoinRefusal::Taken(NodeId(2))));
    }
}

#[test]
fn quarantine_voids_the_tokens_of_a_member() {
    let mut roster = Roster::new(&genesis(1));
    roster.quarantine(NodeId(1));
    let answer = roster.admit(&token(grant()).redeem(SECRET, applicant(9, HOST)), NOW, Rules::default());
    assert_eq!(answer, Err(JoinRefusal::IssuerQuarantined(NodeId(1))));
}

#[test]
fn the_tokens_of_a_node_that_has_left_are_void() {
    let (mut roster, application) = (Roster::new(&genesis(1)), token(grant()).redeem(SECRET, applicant(4, HOST)));
    roster.depart(NodeId(1), Departure::Left);
    assert_eq!(roster.admit(&application, NOW, Rules::default()), Err(JoinRefusal::IssuerLeft(NodeId(1))));
}
