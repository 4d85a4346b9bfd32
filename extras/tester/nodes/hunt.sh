#!/usr/bin/env bash
# Searches for each planted bug of raft.py and durable.py, without shrinking. Prints the first failing seed, the check,
# and the CPU time of the command and its nodes, which includes the rerun of that seed. Fails if a bug is not found.
# Usage: extras/tester/nodes/hunt.sh QUORUMSCOPE [OPTION...]
quorumscope=$1
options=("${@:2}")
nodes=$(dirname "$0")
python=$(python3 -c 'import sys; print(sys.executable)')
out=$(mktemp -d)
trap 'rm -rf "$out"' EXIT
TIMEFORMAT='%U %S'
status=0

hunt() {
  { time "$quorumscope" test --jobs 1 --shrink-timeout 0s --out-dir "$out" "${options[@]}" "$@" >"$out/report"; } 2>"$out/time"
  [ $? = 1 ] || status=1
  check=$(sed -n 's/^Violated: \(.*\), at .*/\1/p' "$out/report")
  seed=$(sed -n 's/.* is for seed \(.*\)\./\1/p' "$out/report")
  echo "| \`$bug\` | ${seed:-not found} | $(awk 'END { printf "%.1f", $1 + $2 }' "$out/time") | $check |"
}

echo "| bug | first seed | CPU seconds | check |"
echo "| --- | ---: | ---: | --- |"
for bug in commit-old-term forget-vote commit-unverified truncate-always local-read \
  vote-twice vote-any-log skip-prev-term obey-old-leader answer-early; do
  hunt -- "$python" "$nodes/raft.py" "$bug"
done
for bug in unsaved-vote no-sync late-sync; do
  hunt --crashes power -- "$python" "$nodes/durable.py" file "$bug"
done
exit $status
