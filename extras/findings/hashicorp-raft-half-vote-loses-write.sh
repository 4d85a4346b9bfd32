#!/bin/sh
# hashicorp/raft 1.1.2 (Debian): a vote stored halfway loses a committed write.
#
# Expected: a storage error while a member records its vote costs at most that
# election. A candidate that lacks a committed entry can never win.
#
# Seen: a vote is two writes, term and then candidate. If the second fails, the
# store pairs the new term with the candidate of an earlier vote. When that one
# asks in this term, it is taken to be asking again and gets the vote with no
# look at its log. Here it wins, and an acknowledged "new" is back to "old" on
# all three members. If the first write fails instead, it is not elected.
#
# Upstream's source at 1837036 (June 2026) has the same writes and the same order
# of checks. Its pre-vote, the default since 1.7.0, stops this sequence; with
# `PreVoteDisabled` the write is lost there too.
#
# Runs three members in one process, restarting them on their stores with
# timeouts that pick the candidate of each term. Takes about 30 s.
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

// disk returns an error for writes to one key, and leaves that key as it was.
type disk struct {
	*raft.InmemStore
	failing string
}

func (d disk) Set(key, value []byte) error {
	if string(key) == d.failing {
		return errors.New("disk full")
	}
	return d.InmemStore.Set(key, value)
}

func (d disk) SetUint64(key []byte, value uint64) error {
	if string(key) == d.failing {
		return errors.New("disk full")
	}
	return d.InmemStore.SetUint64(key, value)
}

type member struct {
	*raft.Raft
	id    raft.ServerID
	disk  disk
	link  *raft.InmemTransport
	value *register
}

// start runs m as a follower of candidate, or as the candidate of one election.
func (m *member) start(candidate *member) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = m.id, io.Discard
	config.ElectionTimeout, config.LeaderLeaseTimeout = time.Hour, time.Second
	_, m.link = raft.NewInmemTransport(raft.ServerAddress(m.id))
	if m != candidate {
		config.HeartbeatTimeout = time.Hour
		candidate.link.Connect(m.link.LocalAddr(), m.link)
	}
	snapshots := raft.NewInmemSnapshotStore()
	if m.Raft == nil {
		m.disk.InmemStore = raft.NewInmemStore()
		must(raft.BootstrapCluster(config, m.disk, m.disk, snapshots, m.link, members))
	}
	m.value = &register{}
	var err error
	m.Raft, err = raft.NewRaft(config, m.value, m.disk, m.disk, snapshots, m.link)
	must(err)
}

func (m *member) catchUp() {
	for m.value.Load() == nil {
		time.Sleep(10 * time.Millisecond)
	}
}

func elect(candidate, voter *member) bool {
	candidate.start(candidate)
	voter.start(candidate)
	return leads(candidate.Raft)
}

func stop(running ...*member) {
	for _, m := range running {
		must(m.Shutdown().Error())
	}
}

func run(failing string) {
	a, b, c := &member{id: "a"}, &member{id: "b"}, &member{id: "c"}

	// Term 2: c votes for a, and everyone gets "old".
	elect(a, c)
	must(a.Apply([]byte("old"), 0).Error())
	b.start(a)
	b.catchUp()
	stop(a, b, c)

	// Term 3: b wins without c's vote, then commits "new" without a.
	elect(b, a)
	a.catchUp()
	c.start(b)
	c.catchUp()
	stop(a)
	must(b.Apply([]byte("new"), 0).Error())
	fmt.Printf("committed %q; then c fails to store %s\n", b.value.Load(), failing)
	stop(b, c)

	// Term 4: c fails to record a vote for b. Its disk recovers, and a asks.
	c.disk.failing = failing
	fmt.Println("  b elected:", elect(b, c))
	stop(b, c)
	c.disk.failing = ""
	won := elect(a, c)
	fmt.Println("  a elected:", won)
	b.start(a)
	if won {
		must(a.Barrier(0).Error())
		for b.AppliedIndex() < a.LastIndex() || c.AppliedIndex() < a.LastIndex() {
			time.Sleep(10 * time.Millisecond)
		}
		b.catchUp()
		c.catchUp()
		fmt.Println("  values:", a.value.Load(), b.value.Load(), c.value.Load())
	}
	stop(a, b, c)
}

func main() {
	run("LastVoteTerm")
	run("LastVoteCand")
}
GO
GO111MODULE=off GOPATH="$dir/lib/usr/share/gocode" go build -trimpath -o finding main.go
timeout 90 ./finding >seen
cat seen
diff - seen <<'SEEN'
committed "new"; then c fails to store LastVoteTerm
  b elected: false
  a elected: false
committed "new"; then c fails to store LastVoteCand
  b elected: false
  a elected: true
  values: old old old
SEEN
