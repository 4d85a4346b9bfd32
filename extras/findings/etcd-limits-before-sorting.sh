#!/bin/sh
# etcd 3.4.23 (Debian), also 3.5.30 and 3.7.1: a range with a sort target, a
# limit and the default order returns the wrong keys.
#
# Expected: `get --sort-by=CREATE` lists the oldest key first, so with
# `--limit=1` it returns the oldest key, such as the head of a queue.
#
# Seen: without `--order`, etcd takes the first limit + 1 keys by name, and
# sorts only those. A test with two keys passes. With more, the oldest job can
# starve. An explicit `--order=ASCEND` returns the right key.
#
# Runs one member on the loopback. Takes some seconds. Fails if this has changed.
set -eu
dir=$(mktemp -d)
member=""
finish() {
    [ -z "$member" ] || kill "$member" 2>/dev/null || true
    wait
    rm -rf "$dir"
}
trap finish EXIT
(cd "$dir" && apt-get -qq download etcd-server etcd-client)
for package in "$dir"/*.deb; do dpkg -x "$package" "$dir"; done
bin="$dir/usr/bin"

ports=$(python3 -c '
import socket
sockets = [socket.socket() for _ in range(2)]
for one in sockets: one.bind(("127.0.0.1", 0))
print(*(one.getsockname()[1] for one in sockets))')
# shellcheck disable=SC2086
set -- $ports
"$bin/etcd" --data-dir "$dir/data" --log-level error --initial-cluster "default=http://127.0.0.1:$2" \
    --listen-client-urls "http://127.0.0.1:$1" --advertise-client-urls "http://127.0.0.1:$1" \
    --listen-peer-urls "http://127.0.0.1:$2" --initial-advertise-peer-urls "http://127.0.0.1:$2" \
    >"$dir/member.log" 2>&1 &
member=$!
export ETCDCTL_ENDPOINTS="127.0.0.1:$1"
tries=0
until "$bin/etcdctl" endpoint health >/dev/null 2>&1; do
    tries=$((tries + 1))
    [ "$tries" -lt 60 ] || { echo "etcd did not start" >&2; exit 1; }
    sleep 0.5
done

for job in d c b a; do "$bin/etcdctl" put "jobs/$job" waiting >/dev/null; done
first() { "$bin/etcdctl" get --prefix jobs/ --sort-by=CREATE "$@" | sed -n 1p; }
unlimited=$(first)
limited=$(first --limit=1)
ordered=$(first --limit=1 --order=ASCEND)
echo "first key without a limit: $unlimited"
echo "with --limit=1: $limited"
echo "with --limit=1 --order=ASCEND: $ordered"
[ "$unlimited $limited $ordered" = "jobs/d jobs/b jobs/d" ]
