#!/bin/sh
# Tests a real cluster against its own OpenAPI document. Not part of ./test: it needs Python and PyPI.
#
# Usage: tests/schemathesis.sh path/to/quorumscope [raft|paxos|pbft|hotstuff|hybrid]
#
# Left out: /raft/members and /faults dismantle the cluster, /raft/transfer moves the leader away from the tested node,
# and /raft/commits never ends its answer.
set -eu
program=$1 protocol=${2:-raft} port=${PORT:-7700} work=$(mktemp -d)
program=$(cd "$(dirname "$program")" && pwd)/$(basename "$program")
cluster=
trap '[ -z "$cluster" ] || { kill "$cluster"; wait "$cluster" || true; }; rm -rf "$work"' EXIT
cd "$work"

python3 -m venv python
python/bin/pip install --quiet schemathesis==4.32.5 hypothesis==6.177.3

export QUORUMSCOPE_CLIENT="$work/cluster/client.toml" QUORUMSCOPE_LOG=warn
# The tester takes the processor from the nodes. That must not cause an election.
QUORUMSCOPE_CONSENSUS_ELECTION_TIMEOUT=2s \
    "$program" cluster --dir cluster --nodes 4 --protocol "$protocol" --port "$port" >/dev/null &
cluster=$!
until [ -f "$QUORUMSCOPE_CLIENT" ]; do kill -0 "$cluster"; sleep 0.2; done
"$program" kv set ready 1 --timeout 60s
case $protocol in raft | paxos) "$program" admin transfer n1 ;; esac

cat >schemathesis.toml <<'END'
# HTTP servers ignore unknown headers.
generation.allow-extra-parameters = false
# A schema cannot say that Session and Request-Number go together, so some requests that fit it are refused.
checks.positive_data_acceptance.enabled = false
checks.negative_data_rejection.expected-statuses = ["4xx"]
END
python/bin/schemathesis run "http://127.0.0.1:$((port + 1))/openapi.json" \
    --header "Authorization: Bearer $(cat cluster/admin.token)" \
    --exclude-path-regex '^/(faults|raft/(members|transfer|commits))$' \
    --max-examples "${EXAMPLES:-200}" --seed 1
"$program" admin status
