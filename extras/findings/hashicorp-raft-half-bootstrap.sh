#!/bin/sh
# hashicorp/raft 1.1.2 (Debian): a bootstrap that failed cannot be repeated.
#
# Expected: after `BootstrapCluster` returns a storage error, it can be called
# again once the storage works. `ErrCantBootstrap` means the job is already done.
#
# Seen: the term is stored first, the list of members second. If the second
# write fails, the term alone makes `HasExistingState` true, and the next attempt
# gets `ErrCantBootstrap`. Start-up code that trusts either goes on: `NewRaft`
# succeeds, but the node has no members, stays a follower and rejects writes.
#
# Upstream's source at 1837036 (June 2026) has the same two writes and check.
#
# Runs one member, with and without the failed write. Takes about 10 s.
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

type fullDisk struct{ raft.LogStore }

func (fullDisk) StoreLog(*raft.Log) error { return errors.New("disk full") }

func run(fail bool) {
	config := raft.DefaultConfig()
	config.LocalID, config.LogOutput = "a", io.Discard
	members := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}}}
	store, snapshots := raft.NewInmemStore(), raft.NewInmemSnapshotStore()
	_, transport := raft.NewInmemTransport("a")
	var logs raft.LogStore = store
	if fail {
		logs = fullDisk{store}
	}
	fmt.Println("bootstrap:", raft.BootstrapCluster(config, logs, store, snapshots, transport, members))

	exists, err := raft.HasExistingState(store, store, snapshots)
	must(err)
	err = raft.BootstrapCluster(config, store, store, snapshots, transport, members)
	fmt.Printf("  has state: %v; again: %v\n", exists, err)
	node, err := raft.NewRaft(config, &raft.MockFSM{}, store, store, snapshots, transport)
	must(err)
	leads(node)
	known := node.GetConfiguration()
	must(known.Error())
	fmt.Printf("  %v; members: %d; write: %v\n",
		node.State(), len(known.Configuration().Servers), node.Apply([]byte("x"), 0).Error())
	must(node.Shutdown().Error())
}

func main() {
	run(false)
	run(true)
}
GO
GO111MODULE=off GOPATH="$dir/lib/usr/share/gocode" go build -trimpath -o finding main.go
timeout 90 ./finding >seen
cat seen
diff - seen <<'SEEN'
bootstrap: <nil>
  has state: true; again: bootstrap only works on new clusters
  Leader; members: 1; write: <nil>
bootstrap: failed to append configuration entry to log: disk full
  has state: true; again: bootstrap only works on new clusters
  Follower; members: 0; write: node is not the leader
SEEN
