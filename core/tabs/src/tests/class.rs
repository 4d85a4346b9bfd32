//! Tests of the host's membership policy, invitations, predictions and rounds.

use quorumscope_core::record::Verdict;

use super::*;
use crate::message::Slide;
use crate::pace::Pace;
use crate::tab::Problem;

const SEATS: usize = 3;
const MAX_TABS: usize = 4;

/// Starts a class with `phone_count` phones, and stops the native node once the phones hold all seats.
fn class_with_phones(phone_count: usize) -> World {
    let mut world = World::start_raft(RoomSetup::class(SEATS, MAX_TABS));
    for _ in 0..phone_count {
        world.open_tab();
    }
    world.run_until("a phone leads", |world| {
        world.voters().len() == 3 && world.host.overview().leader > Some(NodeId(1))
    });
    world.natives[0].is_running = false;
    world
}

fn shown_problem(world: &World, phone: usize) -> Option<Problem> {
    world.screen(phone).problem.map(|(problem, _)| problem)
}

/// Replaces the cluster with a new one, which a new native node founds.
fn begin_next_round(world: &mut World) {
    let cluster = CLUSTER + 1;
    let founder = NodeId(1);
    world.host.begin_round(cluster, vec![(founder, native_key(cluster, founder).public())], None);
    world.start_native(cluster, founder, &[founder]);
}

#[test]
fn natives_keep_majority_and_returning_tab_regains_vote() {
    let mut world = World::with_natives(2);
    let first = world.add_voter();
    let second = world.add_learner();
    assert!(world.host.on_command(PresenterCommand::Seat(world.node_id(second))).unwrap_err().contains("majority"));

    world.phones[first].is_running = false;
    world.run_secs(8);
    assert_eq!(world.voters().len(), 3);
    world.run_until("the demotion", |world| world.voters().len() == 2);
    world.reload(first);
    world.run_until("the promotion", |world| world.voters().len() == 3);
}

#[test]
fn tab_keeps_vote_while_natives_lack_majority() {
    let mut world = World::with_natives(2);
    let phone = world.add_voter();
    let leader = world.host.overview().leader.unwrap();
    world.natives[2 - leader.0 as usize].is_running = false;
    world.run_secs(5);
    world.host.on_command(PresenterCommand::Unseat(world.node_id(phone))).unwrap();
    world.run_secs(3);
    assert_eq!(world.write_value(phone, "1"), Ok(None));
}

#[test]
fn silent_voter_is_replaced_before_responsive_one() {
    let mut world = class_with_phones(4);
    let [silent_voter, responsive_voter, _, learner] = [0, 1, 2, 3].map(|phone| world.node_id(phone));
    assert!(world.host.shown_tabs().len() == 3 && !world.host.shown_tabs().contains(&learner));
    world.phones[0].is_running = false;
    world.run_secs(10);
    let error = world.host.on_command(PresenterCommand::Unseat(responsive_voter)).unwrap_err();
    assert!(error.contains(&format!("Swap {silent_voter} first")));
    assert!(world.voters().contains(&silent_voter));
    world.run_until("the swap", |world| world.voters().contains(&learner));
    assert!(!world.voters().contains(&silent_voter) && world.voters().len() == 3);
}

#[test]
fn silent_learner_is_not_promoted_and_departed_voter_counts() {
    let mut world = class_with_phones(4);
    world.phones[3].is_running = false;
    world.run_secs(5);
    assert!(world.host.on_command(PresenterCommand::Seat(world.node_id(3))).unwrap_err().contains("Wake it first"));
    world.phones[0].tab.push(Input::Leave);
    world.run_secs(1);
    assert_eq!((world.host.overview().voters, world.host.overview().tabs.len()), (3, 3));
}

#[test]
fn new_round_resets_ids_and_log_but_keeps_names() {
    let mut world = class_with_phones(4);
    world.phones[0].tab.push(Input::Name("Ada".into()));
    world.write_value(0, "1").unwrap();
    let highest_old_id = world.voters().into_iter().max().unwrap();
    world.host.on_command(PresenterCommand::Invite).unwrap();
    begin_next_round(&mut world);
    world.run_until("new seats", |world| world.voters().len() == 3);
    world.run_until("the learner is back too", |world| world.host.overview().tabs.len() == 4);
    assert!(world.voters().iter().all(|node| *node > highest_old_id));
    assert_eq!(world.read_value(0), None);
    assert!(world.host.overview().tabs.iter().any(|tab| tab.name == "Ada"));
    assert!(!world.disks[0].values().any(|frame| frame.windows(3).any(|bytes| bytes == b"Ada")), "no name is stored");
}

#[test]
fn halted_tab_joins_the_next_round() {
    let mut world = class_with_phones(3);
    world.run_secs(2);
    world.phones[0].tab.halt();
    world.run_secs(5);
    assert_eq!(shown_problem(&world, 0), Some(Problem::Halted));
    begin_next_round(&mut world);
    world.run_until("new seats", |world| world.voters().len() == 3);
}

#[test]
fn halted_tab_is_not_shown_as_crashed() {
    let mut world = class_with_phones(3);
    world.run_secs(3);
    world.host_records.clear();
    world.phones[0].tab.halt();
    world.run_secs(5);
    world.host.resync();
    world.step();
    assert!(matches!(world.host_records[..], [.., (_, Body::NodeState(_)), (_, Body::Halted { .. })]));
    assert!(!world.host_records.iter().any(|(_, body)| matches!(body, Body::Crashed { .. })));

    let reloaded = world.reload(0);
    world.run_secs(5);
    world.phones[reloaded].is_running = false;
    world.run_until("a crash", |world| matches!(world.host_records.last(), Some((_, Body::Crashed { .. }))));
}

#[test]
fn request_of_locked_phone_becomes_unknown() {
    let mut world = class_with_phones(3);
    world.run_secs(2);
    world.write_value(0, "1").unwrap();
    world.phones[0].tab.push(Input::Execute(1, Operation::Set { key: "x".into(), value: "2".into() }));
    world.step();
    world.phones[0].is_running = false;
    world.run_secs(5);
    let unknown = world
        .host_records
        .iter()
        .filter(|(_, body)| matches!(body, Body::RequestCompleted { verdict: Verdict::Unknown, .. }));
    assert_eq!(unknown.count(), 1);
}

#[test]
fn partition_puts_leader_in_minority() {
    let mut world = class_with_phones(3);
    let old_leader = world.host.overview().leader.unwrap();
    let [minority, majority] = world.host.partition_sides();
    assert_eq!(minority.iter().filter(|node| world.voters().contains(node)).collect::<Vec<_>>(), [&old_leader]);
    partition(&mut world, &minority, &majority);
    world.run_until("another leader", |world| world.host.overview().leader.is_some_and(|new| majority.contains(&new)));
}

/// Cuts all links between two sides, in both directions.
fn partition(world: &mut World, first_side: &[NodeId], second_side: &[NodeId]) {
    let mut links = std::collections::BTreeSet::new();
    for &a in first_side {
        for &b in second_side {
            links.insert((a, b));
            links.insert((b, a));
        }
    }
    world.host.set_cut(links);
}

/// Cuts off the leader of a class of three, and returns its phone.
fn cut_off_leader(world: &mut World) -> usize {
    let [minority, majority] = world.host.partition_sides();
    partition(world, &minority, &majority);
    (0..3).find(|phone| minority.contains(&world.node_id(*phone))).unwrap()
}

fn leader_count(world: &World) -> usize {
    (0..3).filter(|phone| world.screen(*phone).role == "leader").count()
}

#[test]
fn cut_off_leader_appends_one_doomed_entry() {
    let mut world = class_with_phones(3);
    world.run_secs(2);
    let old_leader = cut_off_leader(&mut world);
    world.run_secs(10);
    assert_eq!(leader_count(&world), 2);

    let doomed_copies =
        |world: &World| world.screen(old_leader).log.iter().filter(|line| line.text.contains("doomed")).count();
    assert_eq!(world.write_value(old_leader, "doomed"), Err(Failure::Unknown));
    assert_eq!(doomed_copies(&world), 1);

    world.host.set_cut(Default::default());
    world.run_until("the entry is replaced", |world| doomed_copies(world) == 0 && leader_count(world) == 1);
    assert_eq!(world.read_value(old_leader), None);
}

#[test]
fn pace_slows_messages_and_timers_together() {
    let slow_down = PresenterCommand::Pace(Pace::Tenth);
    assert!(World::with_natives(1).host.on_command(slow_down.clone()).is_err(), "native nodes keep real time");
    let mut world = class_with_phones(3);
    world.run_secs(2);
    let term = world.screen(0).term;
    for command in [slow_down.clone(), PresenterCommand::Pace(Pace::Full), slow_down] {
        world.host.on_command(command).unwrap();
        world.run_secs(25);
    }

    let sent_at = world.now;
    world.write_value(0, "1").unwrap();
    assert!(world.now - sent_at >= TimeDelta::from_secs(2), "a commit takes a round trip");
    assert_eq!(world.screen(0).term, term, "a change of pace causes no election");

    // The election timeout is slowed too.
    cut_off_leader(&mut world);
    world.run_secs(6);
    assert!((0..3).all(|phone| world.screen(phone).term == term));
    world.run_until("a second leader", |world| leader_count(world) == 2);
}

#[test]
fn unadmitted_phone_follows_and_predictions_count_once() {
    let mut world = class_with_phones(4);
    let follower = world.open_tab();
    let slide =
        Slide { link: "#learn=votes".into(), choices: vec!["yes".into(), "no".into()], asks: true, ..Slide::default() };
    world.host.on_command(PresenterCommand::Show(Some(slide.clone()))).unwrap();
    world.run_secs(2);
    assert_eq!(
        (shown_problem(&world, follower), world.screen(follower).slide),
        (Some(Problem::ClassFull), Some(slide.clone()))
    );

    // The follower changes its prediction, and choice 2 does not exist.
    for (phone, choice) in [(0, 0), (follower, 0), (follower, 1), (1, 2)] {
        world.phones[phone].tab.push(Input::Predict(choice));
        world.run_secs(1);
    }
    assert_eq!((world.host.overview().tally, world.screen(follower).prediction), (vec![1, 1], Some((1, true))));

    // A reload does not give the phone a second prediction.
    let follower = world.reload(follower);
    world.run_secs(2);
    world.phones[follower].tab.push(Input::Predict(1));
    world.run_secs(1);
    assert_eq!((world.host.overview().tally, world.screen(follower).prediction), (vec![1, 1], Some((1, true))));

    world.host.on_command(PresenterCommand::Show(Some(Slide { asks: false, ..slide.clone() }))).unwrap();
    world.phones[2].tab.push(Input::Predict(0));
    world.run_secs(1);
    assert_eq!(world.host.overview().tally, [1, 1], "a prediction after the run has begun does not count");
    world.host.on_command(PresenterCommand::Show(Some(slide))).unwrap();
    assert_eq!(world.host.overview().tally, [0, 0]);
}

#[test]
fn expired_invitation_rejects_new_tabs_only() {
    let mut world = World::with_natives(1);
    let member = world.add_learner();
    let old_invitation = world.host.invitation();
    world.host.on_command(PresenterCommand::Invite).unwrap();
    world.disks.push(Disk::new());
    let replaced = world.open_tab_on_disk(1, old_invitation);
    world.run_secs(1);
    assert_eq!(shown_problem(&world, replaced), Some(Problem::Expired));

    // Outlast the invitation, in jumps that are too short for the learner to be removed.
    let jump = TimeDelta::from_secs(590);
    world.now = world.now + jump;
    for _ in 0..6 {
        world.run_secs(2);
        world.now = world.now + jump;
    }
    let late = world.open_tab();
    world.run_secs(2);
    assert_eq!((shown_problem(&world, late), shown_problem(&world, member)), (Some(Problem::Expired), None));
}

#[test]
fn removed_silent_learner_rejoins_with_new_id() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    let id = world.node_id(phone);
    world.phones[phone].is_running = false;
    world.run_secs(1);
    world.now = world.now + crate::policy::REMOVE_AFTER;
    world.run_until("the removal", |world| !world.host.members().unwrap().contains(id));
    let phone = world.reload(phone);
    world.run_until("a new id", |world| world.screen(phone).node.is_some_and(|new| new > id));
}

#[test]
fn tab_reports_lost_host_and_relay() {
    let mut world = World::with_natives(1);
    let phone = world.add_learner();
    world.relay = Box::new(|_, _, _| Vec::new());
    world.run_secs(5);
    assert_eq!(shown_problem(&world, phone), Some(Problem::NoHost));
    world.phones[phone].tab.push(Input::Closed);
    world.run_secs(5);
    assert_eq!(shown_problem(&world, phone), Some(Problem::NoRelay));
}
