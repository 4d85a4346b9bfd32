//! Tests backups whose snapshots are taken at every combination of steps of a move.

use super::*;

/// One minute, by which time a mover has given up and asks the target to reject the range.
const AFTER_MOVER_TIMEOUT: MonoTime = MonoTime(60_000_000);

/// The groups after one step, and the length of each key's latest value.
struct ClusterSnapshot {
    groups: [Group; 3],
    index: LogIndex,
    lengths: Vec<usize>,
}

/// Splits a range, moves it away, has one move back rejected, and then moves it back. One value grows at each step.
fn snapshots_after_each_step(keys: &[String]) -> Vec<ClusterSnapshot> {
    let mut groups = Groups::new(Settings { chunk_bytes: 1, ..Settings::new(2) });
    let mut snapshots = Vec::<ClusterSnapshot>::new();
    let mut lengths = vec![1; keys.len()];
    for key in keys {
        groups.write(key, 1, None);
    }
    let mut write_and_snapshot = |groups: &mut Groups| {
        let key_index = snapshots.len() % keys.len();
        if matches!(groups.write(&keys[key_index], lengths[key_index] + 1, None), ShardResponse::Written(_)) {
            lengths[key_index] += 1;
        }
        snapshots.push(ClusterSnapshot {
            groups: groups.groups.clone(),
            index: groups.index,
            lengths: lengths.clone(),
        });
    };

    write_and_snapshot(&mut groups);
    groups.execute(GroupId::Global, Command::Split(Slot(Slot::of_key(&keys[1]).0 + 1)));
    for (to, rejected_at) in [(2, None), (1, Some(4)), (1, None)] {
        write_and_snapshot(&mut groups);
        groups.execute(GroupId::Global, Command::Move(Slot(0), to));
        let mut mover = Mover::new(groups.map().moves()[0], Rules::default(), MonoTime(0));
        for step in 0.. {
            write_and_snapshot(&mut groups);
            let now = if rejected_at == Some(step) { AFTER_MOVER_TIMEOUT } else { MonoTime(0) };
            let Some((_, id, request)) = mover.next_request(now) else { break };
            let response = match request {
                ShardRequest::Query(query) => groups.group_mut(id).query(query),
                ShardRequest::Command(command) => groups.execute(id, command),
            };
            mover.on_response(MonoTime(0), response);
        }
        assert_eq!(groups.map().group_of(Slot(0)) == GroupId::Shard(to), rejected_at.is_none());
    }
    snapshots
}

#[test]
fn backup_during_move_is_consistent_or_rejected() {
    let mut keys: Vec<_> = keys_in_g1().take(3).chain(["abc".into()]).collect();
    keys.sort_by_key(|key| Slot::of_key(key));
    let snapshots = snapshots_after_each_step(&keys);
    let mut rejected_backups = 0;
    for (start, backup_start) in snapshots.iter().enumerate() {
        let later = &snapshots[start..];
        for (g1_copy, g2_copy) in later.iter().flat_map(|g1_copy| later.iter().map(move |g2_copy| (g1_copy, g2_copy))) {
            let case = (backup_start.index, g1_copy.index, g2_copy.index);
            let mut copies = [backup_start.groups[0].clone(), g1_copy.groups[1].clone(), g2_copy.groups[2].clone()];
            if resolve_moves(backup_start.index, &mut copies).is_err() {
                assert!(g1_copy.index > backup_start.index || g2_copy.index > backup_start.index, "{case:?}");
                rejected_backups += 1;
                continue;
            }

            let map = copies[0].map().unwrap();
            assert!(map.moves().is_empty() && copies.iter().all(|copy| copy.store.ranges_in_transit() == (None, None)));
            assert_eq!(copies.iter().map(|copy| copy.usage().keys).sum::<u64>(), keys.len() as u64, "{case:?}");
            for (key, length) in keys.iter().zip(&backup_start.lengths) {
                let slot = Slot::of_key(key);
                let serving_groups: Vec<_> =
                    [1, 2].into_iter().filter(|number| copies[usize::from(*number)].store.serves(slot)).collect();
                assert!(
                    serving_groups.len() == 1 && map.group_of(slot) == GroupId::Shard(serving_groups[0]),
                    "{case:?}"
                );
                let value = copies[usize::from(serving_groups[0])].store.keys.get(&(slot, key.clone())).unwrap();
                assert!(value.bytes.len() >= *length, "{key} has lost a write: {case:?}");
            }
        }
    }
    assert!(rejected_backups > 0);
}
