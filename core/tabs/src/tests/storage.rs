//! Tests that a tab either keeps its persistent state across page reloads and failures, or gives up its ID.

use super::*;
use crate::channel::JournalMark;
use crate::journal::{Frame, Journal};

#[test]
fn tab_completes_quorum_and_vote_survives_reload() {
    let mut world = World::with_natives(2);
    let phone = world.add_voter();
    let id = world.node_id(phone);
    let leader = world.host.overview().leader.unwrap();
    world.natives[leader.0 as usize - 1].is_running = false;
    assert_eq!(world.write_value(phone, "1"), Ok(None));
    let before_reload = world.screen(phone);
    assert!(before_reload.voted_for.is_some(), "no leader wins without the tab's vote");

    let phone = world.reload(phone);
    let after_reload = world.screen(phone);
    assert_eq!(
        (after_reload.node, after_reload.term, after_reload.voted_for),
        (Some(id), before_reload.term, before_reload.voted_for)
    );
    assert_eq!(world.read_value(phone).as_deref(), Some("1"));
}

#[test]
fn empty_or_corrupt_store_gets_new_id() {
    // The store is empty, lacks its last frame but one, or ends with an unreadable frame.
    let damages: [fn(&mut Disk); 3] = [
        Disk::clear,
        |disk| drop(disk.remove(&(disk.keys().last().unwrap() - 1))),
        |disk| disk.last_entry().unwrap().get_mut()[0] = 0xff,
    ];
    let mut world = World::start_raft(RoomSetup { max_tabs: 8, ..RoomSetup::with_natives(2) });
    let mut phone = world.add_learner();
    for damage in damages {
        let old_id = world.node_id(phone);
        damage(&mut world.disks[0]);
        phone = world.reload(phone);
        assert_eq!(world.screen(phone).node, None);
        world.run_until("a learner", |world| world.screen(phone).role == "learner");
        assert!(world.node_id(phone) > old_id);
    }
}

#[test]
fn rolled_back_store_gets_new_id() {
    let mut world = World::with_natives(2);
    let phone = world.add_voter();
    let id = world.node_id(phone);
    let disk_backup = world.disks[0].clone();
    world.write_value(phone, "1").unwrap();
    world.disks[0] = disk_backup;
    let phone = world.reload(phone);
    assert_eq!(world.node_id(phone), id, "the store alone does not reveal this");
    world.run_until("a new id", |world| world.screen(phone).node.is_some_and(|new| new != id));
    assert!(world.screen(phone).was_rolled_back);
}

#[test]
fn frozen_tab_is_fenced_after_store_takeover() {
    let mut world = World::with_natives(2);
    let first_tab = world.add_voter();
    let second_tab = world.reload(first_tab);
    // The second tab prunes the store, but must keep the key that the first tab will write next.
    for round in 0..20 {
        world.write_value(second_tab, &round.to_string().repeat(2_000)).unwrap();
    }
    assert!((world.disks[0].len() as u64) < world.screen(second_tab).frame / 2, "checkpoints have pruned the store");

    let sent = world.phones[first_tab].sent_frames;
    world.phones[first_tab].is_running = true;
    world.run_secs(1);
    assert!(world.phones[first_tab].is_fenced, "even a turn without writes stores a frame");
    assert_eq!(world.phones[first_tab].sent_frames, sent);
    let third_tab = world.reload(second_tab);
    assert_eq!(world.read_value(third_tab), Some("19".repeat(2_000)));
}

#[test]
fn journal_detects_lost_frames_of_earlier_start() {
    let mut journal = Journal::default();
    let frames =
        [Frame::<()>::Start(50), Frame::<()>::Turn(Vec::new()), Frame::<()>::Start(60), Frame::<()>::Turn(Vec::new())];
    for frame in &frames {
        journal.append(frame);
    }
    let was_written = |startup_id, frame| journal.was_written(JournalMark { frame, startup_id });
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
    world.write_value(writer, "last").unwrap();
    world.run_secs(1);

    for Native { node, .. } in &mut world.natives {
        node.on_snapshot_request();
        let state = node.outbox().snapshots.pop().unwrap();
        node.on_snapshot_made(state.into_snapshot(Default::default()).unwrap());
        assert!(node.snapshot().unwrap().data.len() > 2 * frame::FRAGMENT_BYTES);
    }

    let late_tab = world.add_learner();
    assert!(world.screen(late_tab).messages.iter().any(|traffic| traffic.kind == "snapshot"));
    let late_tab = world.reload(late_tab);
    assert_eq!(world.read_value(late_tab).as_deref(), Some("last"));
}
