//! Tests that a tab either keeps its persistent state across page reloads and failures, or gives up its ID.

use super::*;
use crate::channel::JournalMark;
use crate::journal::{Frame, Journal};

#[test]
fn tab_completes_quorum_and_vote_survives_reload() {
    let mut world = World::with_natives(2);
    let phone = world.add_voter();
    let id = world.id(phone);
    let leader = world.host.overview().leader.unwrap();
    world.natives[leader.0 as usize - 1].is_running = false;
    assert_eq!(world.set(phone, "1"), Ok(None));
    let before = world.screen(phone);
    assert!(before.voted_for.is_some(), "no leader wins without the tab's vote");

    let phone = world.reload(phone);
    let after = world.screen(phone);
    assert_eq!((after.node, after.term, after.voted_for), (Some(id), before.term, before.voted_for));
    assert_eq!(world.get(phone).as_deref(), Some("1"));
}

#[test]
fn empty_or_corrupt_store_gets_new_id() {
    let damages: [fn(&mut Disk); 3] = [
        Disk::clear,
        |disk| drop(disk.remove(&(disk.keys().last().unwrap() - 1))),
        |disk| disk.last_entry().unwrap().get_mut()[0] = 0xff,
    ];
    let mut world = World::new(2, Mode::Natives, 8, false);
    let mut phone = world.add_learner();
    for damage in damages {
        let old = world.id(phone);
        damage(&mut world.disks[0]);
        phone = world.reload(phone);
        assert_eq!(world.screen(phone).node, None);
        world.run_until("a learner", |world| world.screen(phone).role == "learner");
        assert!(world.id(phone) > old);
    }
}

#[test]
fn rolled_back_store_gets_new_id() {
    let mut world = World::with_natives(2);
    let phone = world.add_voter();
    let id = world.id(phone);
    let copy = world.disks[0].clone();
    world.set(phone, "1").unwrap();
    world.disks[0] = copy;
    let phone = world.reload(phone);
    assert_eq!(world.id(phone), id, "the store alone does not reveal this");
    world.run_until("a new id", |world| world.screen(phone).node.is_some_and(|new| new != id));
    assert!(world.screen(phone).was_rolled_back);
}

#[test]
fn frozen_tab_is_fenced_after_store_takeover() {
    let mut world = World::with_natives(2);
    let first = world.add_voter();
    let second = world.reload(first);
    // The second tab prunes the store, but must keep the key that the first tab will write next.
    for round in 0..20 {
        world.set(second, &round.to_string().repeat(2_000)).unwrap();
    }
    assert!((world.disks[0].len() as u64) < world.screen(second).frame / 2, "checkpoints have pruned the store");

    let sent = world.phones[first].sent;
    world.phones[first].is_running = true;
    world.run_secs(1);
    assert!(world.phones[first].is_fenced, "even a turn without writes stores a frame");
    assert_eq!(world.phones[first].sent, sent);
    let third = world.reload(second);
    assert_eq!(world.get(third), Some("19".repeat(2_000)));
}

#[test]
fn journal_detects_lost_frames_of_earlier_start() {
    let mut journal = Journal::default();
    let frames =
        [Frame::<()>::Start(50), Frame::<()>::Turn(Vec::new()), Frame::<()>::Start(60), Frame::<()>::Turn(Vec::new())];
    for frame in &frames {
        journal.append(frame);
    }
    let was_written = |start, frame| journal.was_written(JournalMark { frame, start });
    assert_eq!([was_written(50, 2), was_written(60, 4)], [true; 2]);
    assert_eq!([was_written(50, 3), was_written(60, 5), was_written(61, 4)], [false; 3]);
}

#[test]
fn late_tab_receives_chunked_snapshot() {
    let mut world = World::with_natives(2);
    let writer = world.add_learner();
    for key in 0..80 {
        world.execute(writer, Operation::Set { key: key.to_string(), value: "v".repeat(1_000) }).unwrap();
    }
    world.set(writer, "last").unwrap();
    world.run_secs(1);
    for Native { node, .. } in &mut world.natives {
        node.on_snapshot_request();
        let state = node.outbox().snapshots.pop().unwrap();
        node.on_snapshot_made(state.into_snapshot(Default::default()).unwrap());
        assert!(node.snapshot().unwrap().data.len() > 2 * frame::FRAGMENT_BYTES);
    }
    let late = world.add_learner();
    assert!(world.screen(late).messages.iter().any(|traffic| traffic.kind == "snapshot"));
    let late = world.reload(late);
    assert_eq!(world.get(late).as_deref(), Some("last"));
}
