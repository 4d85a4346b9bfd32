#!/bin/sh
# Searches for each bug of raft.py for up to three minutes. Prints the time, the failed check and the shrunken size.
# Usage: tests/nodes/hunt.sh QUORUMSCOPE [OPTION...]
quorumscope=$1
shift
for bug in commit-old-term forget-vote commit-unverified truncate-always local-read \
  vote-twice vote-any-log skip-prev-term obey-old-leader answer-early; do
  began=$(date +%s)
  found=$(timeout 180 "$quorumscope" test "$@" -- python3 "$(dirname "$0")/raft.py" "$bug" | grep -E '^(Violated|It had|No check|[0-9]+ of)')
  echo "$bug, $(($(date +%s) - began)) s:" ${found:-not found}
done
