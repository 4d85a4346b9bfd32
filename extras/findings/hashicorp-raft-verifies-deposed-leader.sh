#!/bin/sh
# hashicorp/raft 1.1.2 (Debian): `VerifyLeader` succeeds on a deposed leader.
#
# Expected: success means that a majority still followed this node at some time
# after the call, so the read that follows misses no write of a newer leader.
#
# Seen: a reply to a heartbeat sent before the call counts too. One such reply
# is delayed while leadership is transferred and the old leader is cut off. The
# new leader commits "new". Only then is `VerifyLeader` called on the old one:
# it returns nil, and the read gives "old". `Barrier` returns an error instead.
# All this has to fit in the old leader's `LeaderLeaseTimeout`, which is raised
# here from 0.5 s to 2 s for the sake of busy machines.
#
# Upstream's source at 1837036 (June 2026) counts replies in the same way.
#
# Runs three members in one process. Takes about 15 s.
# Needs Go and the package lists of Debian 12. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
apt-get -qq download golang-github-hashicorp-raft-dev=1.1.2-1 \
    golang-github-armon-go-metrics-dev=0.3.4-1 golang-github-fatih-color-dev=1.7.0-1 \
    golang-github-hashicorp-go-hclog-dev=0.11.0-1 golang-github-hashicorp-go-msgpack-dev=0.5.5-1 \
    golang-github-hashicorp-go-immutable-radix-dev=1.3.1-3 golang-golang-x-sys-dev=0.3.0-1 \
    golang-github-hashicorp-golang-lru-dev=0.5.4-2 golang-github-mattn-go-isatty-dev=0.0.17-1 \
    golang-github-mattn-go-colorable-dev=0.1.13-1
for package in ./*.deb; do dpkg-deb -x "$package" lib; done
cat >main.go <<'GO'
package main

import (
	"errors"
	"fmt"
	"io"
	"log"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func leads(node *raft.Raft) bool {
	for i := 0; i < 500 && node.State() != raft.Leader; i++ {
		time.Sleep(10 * time.Millisecond)
	}
	return node.State() == raft.Leader
}

type register struct{ atomic.Value }

func (r *register) Apply(entry *raft.Log) any         { r.Store(string(entry.Data)); return nil }
func (*register) Snapshot() (raft.FSMSnapshot, error) { return nil, errors.New("unused") }
func (*register) Restore(io.ReadCloser) error         { return errors.New("unused") }

var members = raft.Configuration{Servers: []raft.Server{
	{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"},
}}

// link can delay one heartbeat reply from c; later replies to appends are lost.
type link struct {
	*raft.InmemTransport
	armed, cut    atomic.Bool
	held, release chan struct{}
}

func (*link) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (l *link) AppendEntries(id raft.ServerID, to raft.ServerAddress,
	request *raft.AppendEntriesRequest, reply *raft.AppendEntriesResponse) error {
	err := l.InmemTransport.AppendEntries(id, to, request, reply)
	if l.cut.Load() {
		return errors.New("reply lost")
	}
	heartbeat := request.PrevLogEntry == 0 && len(request.Entries) == 0
	if id == "c" && heartbeat && l.armed.Load() {
		l.cut.Store(true)
		close(l.held)
		<-l.release
	}
	return err
}

func run(name string, check func(*raft.Raft) raft.Future) {
	var links [3]*link
	var nodes [3]*raft.Raft
	var values [3]register
	for i, member := range members.Servers {
		_, transport := raft.NewInmemTransport(member.Address)
		links[i] = &link{InmemTransport: transport, held: make(chan struct{}), release: make(chan struct{})}
		for _, other := range links[:i] {
			transport.Connect(other.LocalAddr(), other.InmemTransport)
			other.Connect(member.Address, transport)
		}
		config := raft.DefaultConfig()
		config.LocalID, config.LogOutput = member.ID, io.Discard
		config.HeartbeatTimeout, config.ElectionTimeout = 2*time.Second, 2*time.Second
		config.LeaderLeaseTimeout = 2 * time.Second
		store := raft.NewInmemStore()
		node, err := raft.NewRaft(config, &values[i], store, store, raft.NewInmemSnapshotStore(), links[i])
		must(err)
		defer node.Shutdown()
		nodes[i] = node
	}
	a, b := nodes[0], nodes[1]
	must(a.BootstrapCluster(members).Error())
	leads(a)
	must(a.Apply([]byte("old"), 0).Error())
	for values[1].Load() != "old" || values[2].Load() != "old" {
		time.Sleep(10 * time.Millisecond)
	}

	links[0].armed.Store(true)
	<-links[0].held
	links[1].Disconnect("a")
	links[2].Disconnect("a")
	a.LeadershipTransferToServer("b", "b")
	leads(b)
	must(b.Apply([]byte("new"), 0).Error())

	result := check(a)
	time.Sleep(300 * time.Millisecond)
	close(links[0].release)
	ok := result.Error() == nil
	fmt.Printf("b committed %q; %s on a succeeds: %v; a holds %q\n", values[1].Load(), name, ok, values[0].Load())
}

func main() {
	run("VerifyLeader", (*raft.Raft).VerifyLeader)
	run("Barrier", func(node *raft.Raft) raft.Future { return node.Barrier(0) })
}
GO
GO111MODULE=off GOPATH="$dir/lib/usr/share/gocode" go build -trimpath -o finding main.go
timeout 90 ./finding >seen
cat seen
diff - seen <<'SEEN'
b committed "new"; VerifyLeader on a succeeds: true; a holds "old"
b committed "new"; Barrier on a succeeds: false; a holds "old"
SEEN
