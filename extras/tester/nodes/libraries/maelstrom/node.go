// Package maelstrom implements the parts that both adapters share: Maelstrom's
// protocol on stdin and stdout, and the lin-kv state machine.
package maelstrom

import (
	"crypto/rand"
	"encoding/json"
	"io"
	"math/big"
	"os"
	"sync"
	"sync/atomic"
)

// Body is the body of an outgoing message.
type Body map[string]any

// Message is an incoming message, with the fields that all bodies share.
type Message struct {
	Src       string `json:"-"`
	Type      string `json:"type"`
	MsgID     uint64 `json:"msg_id"`
	InReplyTo uint64 `json:"in_reply_to"`
	body      json.RawMessage
}

// Decode unmarshals the whole body into target.
func (m Message) Decode(target any) {
	Check(json.Unmarshal(m.body, target))
}

// Node connects the process to the tester. All methods except Receive are safe
// for concurrent use.
type Node struct {
	ID      string   `json:"node_id"`
	Members []string `json:"node_ids"`

	input      *json.Decoder
	outputLock sync.Mutex
	lastID     atomic.Uint64
}

// Init waits for the init message, calls start to recover the node's state,
// and then responds.
func Init(start func(*Node)) {
	n := &Node{input: json.NewDecoder(os.Stdin)}
	n.lastID.Store(uint64(Random(1 << 52)))
	message := n.Receive()
	// After a restart, a peer's message may precede init. Raft tolerates its loss.
	for message.Type != "init" {
		message = n.Receive()
	}
	message.Decode(n)
	start(n)
	n.Reply(message, Body{"type": "init_ok"})
}

// Receive waits for the next message. The process exits at the end of stdin.
func (n *Node) Receive() Message {
	var envelope struct {
		Src  string
		Body json.RawMessage
	}
	err := n.input.Decode(&envelope)
	if err == io.EOF {
		os.Exit(0)
	}
	Check(err)
	message := Message{Src: envelope.Src, body: envelope.Body}
	message.Decode(&message)
	return message
}

// Send writes one message to stdout.
func (n *Node) Send(dest string, body Body) {
	line := Encode(map[string]any{"src": n.ID, "dest": dest, "body": body})
	n.outputLock.Lock()
	defer n.outputLock.Unlock()
	Must(os.Stdout.Write(append(line, '\n')))
}

// Reply adds in_reply_to to body and sends it to the sender of request.
func (n *Node) Reply(request Message, body Body) {
	body["in_reply_to"] = request.MsgID
	n.Send(request.Src, body)
}

// NextID returns a nonzero id below 2^53, which any JSON parser keeps exact.
// The sequence starts at a random value, because responses and log entries
// with the ids of other nodes and earlier incarnations also reach this node.
func (n *Node) NextID() uint64 {
	return n.lastID.Add(1)
}

// Random returns a value in [0, limit) from the operating system's generator.
func Random(limit int64) int64 {
	return Must(rand.Int(rand.Reader, big.NewInt(limit))).Int64()
}

// Encode marshals value as JSON.
func Encode(value any) []byte {
	return Must(json.Marshal(value))
}

// Check panics on an error, so that the tester reports it as a node failure.
func Check(err error) {
	if err != nil {
		panic(err)
	}
}

// Must returns value, or panics on an error.
func Must[T any](value T, err error) T {
	Check(err)
	return value
}
