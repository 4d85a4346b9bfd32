#!/bin/sh
# Quint 0.35.0 (npm @informalsystems/quint): `quint run` calls a specification
# ok that gets stuck.
#
# Expected: who comes from TLA+ knows that TLC stops with "Deadlock reached"
# when no step is possible any more, without being asked. Quint builds on TLA+
# and its run says "[ok]", so members that wait for each other for ever would
# have been found.
#
# Seen: a run that cannot go on just counts as a short one. Here Ann and Bob
# each take one of two locks and wait for the other, in every one of 50 runs.
# The answer is "[ok] No violation found" and exit code 0. Who wants to know
# must write an invariant for it: the same runs then do find the state.
#
# Uses the simulator in the package; the default one is downloaded when it runs.
# antlr4ts is pinned because Quint does not start with 0.5.0-dev, which npm may
# choose. Takes about a minute. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
npm install --silent --ignore-scripts --no-audit --no-fund --prefix "$dir" \
    @informalsystems/quint@0.35.0 antlr4ts@0.5.0-alpha.4
cat >"$dir/locks.qnt" <<'QUINT'
module locks {
  /// Who holds each lock; "" means free.
  var holder: str -> str

  action init = holder' = Map("left" -> "", "right" -> "")

  action take(who, lock) = all {
    holder.get(lock) == "",
    holder' = holder.set(lock, who),
  }

  /// Takes the second lock only with the first in hand.
  action takeSecond(who, first, second) = all {
    holder.get(first) == who,
    take(who, second),
  }

  action release(who) = all {
    holder == Map("left" -> who, "right" -> who),
    init,
  }

  action step = any {
    take("Ann", "left"), takeSecond("Ann", "left", "right"), release("Ann"),
    take("Bob", "right"), takeSecond("Bob", "right", "left"), release("Bob"),
  }

  val locksHaveHolders = holder.keys() == Set("left", "right")
  val notStuck = holder != Map("left" -> "Ann", "right" -> "Bob")
}
QUINT
check() { # INVARIANT: prints the verdict, fails as Quint does
    code=0
    timeout 300 "$dir/node_modules/.bin/quint" run --backend=typescript --seed=1 --max-samples=50 \
        --invariant="$1" "$dir/locks.qnt" >"$dir/output" 2>&1 || code=$?
    echo "$1: exit code $code"
    grep -E '^(\[(ok|violation)\]|Trace length)' "$dir/output"
    return "$code"
}
check locksHaveHolders
if check notStuck; then exit 1; fi
grep -q '^\[violation\]' "$dir/output"
