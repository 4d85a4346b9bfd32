#!/bin/sh
# Tests a real cluster against its own OpenAPI document. Not part of ./test: it needs Python and PyPI.
#
# Usage: tests/schemathesis.sh path/to/quorumscope [raft|paxos|pbft|hotstuff|hybrid|federation|shards]
# EXAMPLES sets the requests for each operation, PORT the base port, and SCHEMATHESIS an installed program.
#
# Excluded: /raft/members, /faults, /federation/quarantine and /federation/demote break the cluster, /raft/transfer
# moves leadership away from the tested node, and /raft/commits and /watch stream endless responses.
set -eu
program=$1 kind=${2:-raft} port=${PORT:-7700} work=$(mktemp -d)
program=$(cd "$(dirname "$program")" && pwd)/$(basename "$program")
cluster=
trap '[ -z "$cluster" ] || { kill "$cluster"; wait "$cluster" || true; }; rm -rf "$work"' EXIT
trap 'exit 1' INT TERM
cd "$work"

if [ -z "${SCHEMATHESIS:-}" ]; then
    python3 -m venv python
    python/bin/pip install --quiet schemathesis==4.32.5 hypothesis==6.177.3
fi

case $kind in
federation) options="--nodes 3 --federation" status="federation status" ;;
shards) options="--nodes 3 --shards 4" status="shards show" ;;
*) options="--nodes 4 --protocol $kind" status="admin status" ;;
esac
export QUORUMSCOPE_CLIENT="$work/cluster/client.toml" QUORUMSCOPE_LOG=warn
# Schemathesis competes with the nodes for CPU. A long election timeout keeps that from causing an election.
QUORUMSCOPE_CONSENSUS_ELECTION_TIMEOUT=2s "$program" cluster --dir cluster $options --port "$port" >/dev/null &
cluster=$!
until [ -f "$QUORUMSCOPE_CLIENT" ]; do kill -0 "$cluster"; sleep 0.2; done

cat >schemathesis.toml <<'END'
# HTTP servers ignore unknown headers.
generation.allow-extra-parameters = false
# A schema cannot say that Session and Request-Number go together, so some requests that fit it are rejected.
checks.positive_data_acceptance.enabled = false
checks.negative_data_rejection.expected-statuses = ["4xx"]
END

tested=1
if [ "$kind" = federation ]; then
    cat >>schemathesis.toml <<'END'
# An agent stays visible as `ended` until its copies and its history are deleted.
checks.use_after_free.enabled = false
# The tester starts agents that fit on no node, and calls them.
[[operations]]
include-operation-id = "call"
checks.not_a_server_error.expected-statuses = ["2xx", "4xx", "503"]
checks.negative_data_rejection.expected-statuses = ["4xx", "503"]
END
    # The OpenAPI examples refer to this agent. Voters other than the tested one would redirect most requests.
    "$program" agent run counter --name visits --timeout 60s
    tested=$("$program" federation status | awk '/cluster/ { print substr($1, 2) }')
else
    "$program" kv set ready 1 --timeout 60s
fi
case $kind in raft | paxos) "$program" admin transfer n1 ;; esac

"${SCHEMATHESIS:-python/bin/schemathesis}" run "http://127.0.0.1:$((port + tested))/openapi.json" \
    --header "Authorization: Bearer $(cat cluster/admin.token)" \
    --exclude-path-regex '^/(faults|watch(/.*)?|raft/(members|transfer|commits)|federation/(quarantine|demote))$' \
    --max-examples "${EXAMPLES:-200}" --seed 1
"$program" $status
