package main

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"libraries/maelstrom"
)

const (
	// The leader waits for each heartbeat's response before it sends the next.
	// With a longer timeout, a single lost message could start an election.
	rpcTimeout = electionTimeout / 2
	// Large enough for the backlog after a pause. Further requests are dropped.
	requestQueueSize = 1024
)

var (
	errTimeout     = errors.New("RPC timed out")
	errUnsupported = errors.New("not supported by this adapter")
)

// rpcBody decodes a request or a response into the value that a field points to.
type rpcBody struct {
	Args   any `json:"args"`
	Result any `json:"result"`
}

// transport implements raft.Transport. A server's address is its node id.
type transport struct {
	node     *maelstrom.Node
	requests chan raft.RPC
	// The response channel of each call in flight, by msg_id.
	calls sync.Map
}

func (t *transport) Consumer() <-chan raft.RPC { return t.requests }

func (t *transport) LocalAddr() raft.ServerAddress { return raft.ServerAddress(t.node.ID) }

func (t *transport) AppendEntries(_ raft.ServerID, target raft.ServerAddress, args *raft.AppendEntriesRequest, result *raft.AppendEntriesResponse) error {
	return t.call(target, "AppendEntries", args, result, rpcTimeout)
}

func (t *transport) RequestVote(_ raft.ServerID, target raft.ServerAddress, args *raft.RequestVoteRequest, result *raft.RequestVoteResponse) error {
	return t.call(target, "RequestVote", args, result, electionTimeout)
}

// AppendEntriesPipeline is unsupported because a pipeline needs ordered delivery.
func (*transport) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (*transport) InstallSnapshot(raft.ServerID, raft.ServerAddress, *raft.InstallSnapshotRequest, *raft.InstallSnapshotResponse, io.Reader) error {
	return errUnsupported
}

func (*transport) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	return errUnsupported
}

func (*transport) EncodePeer(_ raft.ServerID, peer raft.ServerAddress) []byte { return []byte(peer) }

func (*transport) DecodePeer(peer []byte) raft.ServerAddress { return raft.ServerAddress(peer) }

// SetHeartbeatHandler ignores the optional fast path, which would update the
// term concurrently with the library's main goroutine.
func (*transport) SetHeartbeatHandler(func(raft.RPC)) {}

func (t *transport) call(target raft.ServerAddress, method string, args, result any, timeout time.Duration) error {
	id := t.node.NextID()
	responses := make(chan maelstrom.Message, 1)
	t.calls.Store(id, responses)
	defer t.calls.Delete(id)
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	t.node.Send(string(target), maelstrom.Body{"type": method, "msg_id": id, "args": args})
	select {
	case response := <-responses:
		response.Decode(&rpcBody{Result: result})
		return nil
	case <-timer.C:
		return errTimeout
	}
}

// onRequest decodes request into args and queues it in order of arrival.
func (t *transport) onRequest(request maelstrom.Message, args any) {
	request.Decode(&rpcBody{Args: args})
	responses := make(chan raft.RPCResponse, 1)
	select {
	case t.requests <- raft.RPC{Command: args, RespChan: responses}:
		go func() {
			response := <-responses
			maelstrom.Check(response.Error)
			t.respond(request, response.Response)
		}()
	default:
	}
}

// onResponse ignores responses to expired calls and to earlier incarnations.
func (t *transport) onResponse(response maelstrom.Message) {
	if responses, ok := t.calls.LoadAndDelete(response.InReplyTo); ok {
		responses.(chan maelstrom.Message) <- response
	}
}

func (t *transport) respond(request maelstrom.Message, result any) {
	t.node.Reply(request, maelstrom.Body{"type": request.Type + "Response", "result": result})
}
