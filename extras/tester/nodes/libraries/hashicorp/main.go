// Command hashicorp serves lin-kv with hashicorp/raft (version 1.1) on BoltDB.
//
// A follower forwards each request to the leader once. Reads go through the
// log, because VerifyLeader also counts responses to heartbeats that were sent
// before the read began. Runs are short, so snapshots are disabled.
//
// The adapter does not hide two behaviours of the library. Rule them out before
// treating a failure as a false alarm:
//   - persistVote stores the term and the candidate in separate transactions.
//     After a crash between them, the previous candidate can get the vote of the
//     new term without a log comparison.
//   - A deposed leader's replication goroutine can wake from its backoff and
//     send one more request, with the old term but the node's current log.
package main

import (
	"encoding/json"
	"io"
	"math"
	"os"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb"

	"libraries/maelstrom"
)

const (
	databasePath = "raft.db"
	// The library randomises each timeout to between one and two times its value.
	electionTimeout = 300 * time.Millisecond
	// Clients wait this long for a response.
	requestTimeout = time.Second
)

type server struct {
	node      *maelstrom.Node
	transport *transport
	raft      *raft.Raft
}

func main() {
	s := &server{}
	maelstrom.Init(s.start)
	for {
		s.onMessage(s.node.Receive())
	}
}

func (s *server) start(node *maelstrom.Node) {
	s.node = node
	s.transport = &transport{node: node, requests: make(chan raft.RPC, requestQueueSize)}

	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(node.ID)
	config.HeartbeatTimeout = electionTimeout
	config.ElectionTimeout = electionTimeout
	config.LeaderLeaseTimeout = electionTimeout
	// The default is 50 ms, and each wake-up costs CPU time under the tester.
	config.CommitTimeout = 200 * time.Millisecond
	config.SnapshotThreshold = math.MaxUint64
	config.LogLevel = "INFO"

	snapshots := raft.NewDiscardSnapshotStore()
	if _, err := os.Stat(databasePath); os.IsNotExist(err) {
		s.bootstrap(config, snapshots)
	}
	// After a kill, the last transaction may be visible but not durable. The next
	// one would overwrite pages that the durable meta page still refers to.
	syncPath(databasePath)
	syncPath(".")
	db := maelstrom.Must(raftboltdb.NewBoltStore(databasePath))
	s.raft = maelstrom.Must(raft.NewRaft(config, stateMachine{maelstrom.Store{}}, db, db, snapshots, s.transport))
}

// bootstrap creates the database under a temporary name, because neither
// BoltDB's file initialisation nor BootstrapCluster is atomic.
func (s *server) bootstrap(config *raft.Config, snapshots raft.SnapshotStore) {
	const temporaryPath = databasePath + ".tmp"
	var members raft.Configuration
	for _, id := range s.node.Members {
		members.Servers = append(members.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	maelstrom.Check(os.RemoveAll(temporaryPath))
	db := maelstrom.Must(raftboltdb.NewBoltStore(temporaryPath))
	maelstrom.Check(raft.BootstrapCluster(config, db, db, snapshots, s.transport, members))
	maelstrom.Check(db.Close())
	maelstrom.Check(os.Rename(temporaryPath, databasePath))
}

func syncPath(path string) {
	file := maelstrom.Must(os.Open(path))
	maelstrom.Check(file.Sync())
	maelstrom.Check(file.Close())
}

// onMessage must not block, because its caller also delivers RPC responses.
func (s *server) onMessage(message maelstrom.Message) {
	switch message.Type {
	case "read", "write", "cas":
		go func() { s.node.Reply(message, s.route(message.Command())) }()
	case "Forward":
		var command maelstrom.Command
		message.Decode(&rpcBody{Args: &command})
		go func() { s.transport.respond(message, s.apply(command)) }()
	case "AppendEntries":
		s.transport.onRequest(message, &raft.AppendEntriesRequest{})
	case "RequestVote":
		s.transport.onRequest(message, &raft.RequestVoteRequest{})
	default:
		s.transport.onResponse(message)
	}
}

// route executes command on the leader. A retry could apply a write twice.
func (s *server) route(command maelstrom.Command) maelstrom.Body {
	leader := s.raft.Leader()
	if leader == "" || leader == s.transport.LocalAddr() {
		return s.apply(command)
	}
	var response maelstrom.Body
	if err := s.transport.call(leader, "Forward", command, &response, requestTimeout); err != nil {
		return maelstrom.Error(maelstrom.Indeterminate, err.Error())
	}
	return response
}

func (s *server) apply(command maelstrom.Command) maelstrom.Body {
	future := s.raft.Apply(maelstrom.Encode(command), 0)
	switch err := future.Error(); err {
	case nil:
		return future.Response().(maelstrom.Body)
	case raft.ErrNotLeader:
		// The library returns this error only before it appends the entry.
		return maelstrom.Error(maelstrom.Unavailable, err.Error())
	default:
		return maelstrom.Error(maelstrom.Indeterminate, err.Error())
	}
}

// stateMachine implements raft.FSM.
type stateMachine struct{ store maelstrom.Store }

func (m stateMachine) Apply(entry *raft.Log) any {
	var command maelstrom.Command
	maelstrom.Check(json.Unmarshal(entry.Data, &command))
	return m.store.Apply(command)
}

func (stateMachine) Snapshot() (raft.FSMSnapshot, error) { return nil, errUnsupported }

func (stateMachine) Restore(io.ReadCloser) error { return errUnsupported }
