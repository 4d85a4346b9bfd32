package main

import (
	"io"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
	"go.etcd.io/etcd/wal"
	"go.etcd.io/etcd/wal/walpb"

	"libraries/maelstrom"
)

const walDir = "wal"

// storage serves the log from memory and persists it in a write-ahead log.
type storage struct {
	*raft.MemoryStorage
	wal       *wal.WAL
	recovered raftpb.HardState
	voters    []uint64
}

func openStorage(voters []uint64) *storage {
	// The tester copies a file at each sync, and the default is 64 MB.
	wal.SegmentSizeBytes = 128 << 10
	s := &storage{MemoryStorage: raft.NewMemoryStorage(), voters: voters}
	if !wal.Exist(walDir) {
		s.wal = maelstrom.Must(wal.Create(nil, walDir, nil))
		return s
	}
	err := s.replay()
	// Like etcd, repair only a torn last record, and only once.
	if err == io.ErrUnexpectedEOF && wal.Repair(nil, walDir) {
		err = s.replay()
	}
	maelstrom.Check(err)
	// After a kill, replay can read records that were never synced. The node will
	// acknowledge them without another write, so they must survive a power loss.
	maelstrom.Check(s.wal.Sync())
	return s
}

// InitialState supplies the fixed membership, so the log needs no bootstrap
// entries that a crash could leave incomplete.
func (s *storage) InitialState() (raftpb.HardState, raftpb.ConfState, error) {
	return s.recovered, raftpb.ConfState{Voters: s.voters}, nil
}

func (s *storage) replay() error {
	s.wal = maelstrom.Must(wal.Open(nil, walDir, walpb.Snapshot{}))
	_, state, entries, err := s.wal.ReadAll()
	if err != nil {
		maelstrom.Check(s.wal.Close())
		return err
	}
	s.recovered = state
	return s.Append(entries)
}

// save syncs, unless only the commit index has changed.
func (s *storage) save(state raftpb.HardState, entries []raftpb.Entry) {
	maelstrom.Check(s.wal.Save(state, entries))
	maelstrom.Check(s.Append(entries))
}
