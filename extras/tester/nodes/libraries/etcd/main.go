// Command etcd serves lin-kv with etcd's raft and wal packages (version 3.4).
//
// One goroutine drives a RawNode. Writes go through the log, reads use
// ReadIndex, and the library forwards both to the leader. Runs are short, so
// the node never compacts its log or expires a request that was lost.
package main

import (
	"encoding/json"
	"strconv"
	"time"

	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"

	"libraries/maelstrom"
)

// The election timeout is 4 to 7 ticks, or 300 to 525 ms. Ticks are coarse
// because each wake-up costs CPU time under the tester.
const (
	tickInterval  = 75 * time.Millisecond
	electionTicks = 4
)

// proposal is the payload of a log entry.
type proposal struct {
	ID string `json:"id"`
	maelstrom.Command
}

type server struct {
	node    *maelstrom.Node
	raft    *raft.RawNode
	storage *storage
	store   maelstrom.Store
	applied uint64
	// Client requests, by proposal id or ReadIndex context.
	pending map[string]maelstrom.Message
	// Reads that the leader has confirmed, until applied reaches their index.
	reads []raft.ReadState
}

func main() {
	s := &server{store: maelstrom.Store{}, pending: map[string]maelstrom.Message{}}
	maelstrom.Init(s.start)
	inbox := make(chan maelstrom.Message)
	go func() {
		for {
			inbox <- s.node.Receive()
		}
	}()
	// With so few possible timeouts, nodes that tick in phase would often split the vote.
	timer := time.NewTimer(time.Duration(maelstrom.Random(int64(tickInterval))))
	for {
		for s.raft.HasReady() {
			s.onReady(s.raft.Ready())
		}
		select {
		case <-timer.C:
			timer.Reset(tickInterval)
			s.raft.Tick()
		case message := <-inbox:
			s.onMessage(message)
		}
	}
}

func (s *server) start(node *maelstrom.Node) {
	// A Raft id is the position in node_ids plus one, because 0 means "none".
	var self uint64
	var voters []uint64
	for i, member := range node.Members {
		voters = append(voters, uint64(i+1))
		if member == node.ID {
			self = voters[i]
		}
	}
	s.node = node
	s.storage = openStorage(voters)
	s.raft = maelstrom.Must(raft.NewRawNode(&raft.Config{
		ID:              self,
		ElectionTick:    electionTicks,
		HeartbeatTick:   1,
		Storage:         s.storage,
		MaxSizePerMsg:   4096,
		MaxInflightMsgs: 64,
		CheckQuorum:     true,
		PreVote:         true,
		ReadOnlyOption:  raft.ReadOnlySafe,
	}))
}

func (s *server) onMessage(message maelstrom.Message) {
	switch message.Type {
	case "raft":
		var body struct{ Message raftpb.Message }
		message.Decode(&body)
		// A node without a leader drops a forwarded proposal. The client times out.
		if err := s.raft.Step(body.Message); err != raft.ErrProposalDropped {
			maelstrom.Check(err)
		}
	case "read", "write", "cas":
		s.onRequest(message)
	}
}

// onRequest submits a request once. A retry could apply a write twice.
func (s *server) onRequest(request maelstrom.Message) {
	id := strconv.FormatUint(s.node.NextID(), 10)
	s.pending[id] = request
	switch {
	case s.raft.BasicStatus().Lead == raft.None:
		s.respond(id, maelstrom.Error(maelstrom.Unavailable, "no leader"))
	case request.Type == "read":
		s.raft.ReadIndex([]byte(id))
	default:
		// After an error, the proposal has been neither appended nor forwarded.
		if err := s.raft.Propose(maelstrom.Encode(proposal{id, request.Command()})); err != nil {
			s.respond(id, maelstrom.Error(maelstrom.Unavailable, err.Error()))
		}
	}
}

// onReady persists before it sends, so a crash cannot undo a vote or an
// acknowledgement that a peer has seen.
func (s *server) onReady(ready raft.Ready) {
	s.storage.save(ready.HardState, ready.Entries)
	for _, message := range ready.Messages {
		s.node.Send(s.node.Members[message.To-1], maelstrom.Body{"type": "raft", "message": message})
	}
	for _, entry := range ready.CommittedEntries {
		s.applied = entry.Index
		// Each new leader appends an empty entry.
		if len(entry.Data) > 0 {
			var p proposal
			maelstrom.Check(json.Unmarshal(entry.Data, &p))
			s.respond(p.ID, s.store.Apply(p.Command))
		}
	}
	var waiting []raft.ReadState
	for _, read := range append(s.reads, ready.ReadStates...) {
		id := string(read.RequestCtx)
		if read.Index > s.applied {
			waiting = append(waiting, read)
		} else if request, ok := s.pending[id]; ok {
			s.respond(id, s.store.Apply(request.Command()))
		}
	}
	s.reads = waiting
	s.raft.Advance(ready)
}

// respond ignores the ids of other nodes and earlier incarnations.
func (s *server) respond(id string, response maelstrom.Body) {
	if request, ok := s.pending[id]; ok {
		delete(s.pending, id)
		s.node.Reply(request, response)
	}
}
