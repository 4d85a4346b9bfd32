#!/bin/sh
# Builds the adapters for etcd's raft and hashicorp/raft, and runs 20 seeds of each. They are the controls for false
# alarms. CI does not run this script.
# Usage: extras/tester/nodes/libraries/run.sh QUORUMSCOPE [OPTION...]
# The options go to `quorumscope test`. Journals go to quorumscope-test/LIBRARY by default.
# Needs these Debian 12 packages:
#   golang-go golang-etcd-server-dev golang-github-hashicorp-raft-dev golang-github-hashicorp-raft-boltdb-dev
set -eu
quorumscope=${1:?usage: run.sh QUORUMSCOPE [OPTION...]}
shift

build=$(mktemp -d)
trap 'rm -rf "$build"' EXIT
trap 'exit 130' INT TERM
mkdir "$build/src"
cp -R "$(dirname "$0")" "$build/src/libraries"
GO111MODULE=off CGO_ENABLED=0 GOPATH="$build:/usr/share/gocode" \
  go build -trimpath -o "$build/" libraries/etcd libraries/hashicorp

status=0
for library in etcd hashicorp; do
  # An option cannot be given twice, so omit the defaults that the caller overrides.
  seeds=--seeds=20
  out_dir=--out-dir=quorumscope-test/$library
  for option; do
    case ${option%%=*} in
      --seed | --seeds | --scenario) seeds= ;;
      --out-dir) out_dir= ;;
    esac
  done
  echo "$library:" >&2
  "$quorumscope" test $seeds $out_dir "$@" -- "$build/$library" || status=$?
done
exit "$status"
