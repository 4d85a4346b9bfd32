#!/bin/sh
# pysyncobj 0.3.17 (PyPI): one member's wall clock releases everybody's locks.
#
# Expected: ReplLockManager holds a lock as long as its owner lives and is
# connected; "lock will be released automatically if no response from holder
# for more than autoUnlockTime seconds". A member whose clock is wrong harms
# at most its own locks.
#
# Seen: each member sends its own time.time() in every prolongation, and every
# replica compares it with the times of all locks. One member whose clock is
# ahead by more than autoUnlockTime, and which never asks for a lock, deletes
# the locks of all others. A second member, whose clock is right, then gets a
# lock that the first one still holds and prolongs.
#
# Runs three members on the loopback, once with equal clocks and once with the
# idle member's clock 30 s ahead. Takes about 30 s. Fails if this has changed.
set -eu
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
python3 -m pip install --quiet --disable-pip-version-check --target "$dir/lib" pysyncobj==0.3.17
cat > "$dir/member.py" <<'PYTHON'
"""A member: `member.py SECONDS_AHEAD OWN_PORT OTHER_PORT...`, driven by lines on its standard input."""
import sys, time

ahead, ports = float(sys.argv[1]), sys.argv[2:]
true_time = time.time
time.time = lambda: true_time() + ahead  # What a wrong clock tells this process.

from pysyncobj import SyncObj
from pysyncobj.batteries import ReplLockManager

locks = ReplLockManager(autoUnlockTime=10)
addresses = [f"127.0.0.1:{port}" for port in ports]
cluster = SyncObj(addresses[0], addresses[1:], consumers=[locks])
while not cluster.isReady():
    time.sleep(0.05)
print("ready", flush=True)
for line in sys.stdin:
    if line.strip() == "acquire":
        print(locks.tryAcquire("the lock", sync=True, timeout=5), flush=True)
    else:
        break
locks.destroy()
cluster.destroy()
PYTHON
cat > "$dir/main.py" <<'PYTHON'
import socket, subprocess, sys, time

def free_ports(count):
    sockets = [socket.socket() for _ in range(count)]
    for one in sockets:
        one.bind(("127.0.0.1", 0))
    ports = [str(one.getsockname()[1]) for one in sockets]
    for one in sockets:
        one.close()
    return ports

def second_gets_the_lock(ahead):
    ports = free_ports(3)
    members = []
    try:
        for own in range(3):
            order = [ports[own]] + [port for port in ports if port != ports[own]]
            shift = ahead if own == 2 else 0
            members.append(subprocess.Popen(
                [sys.executable, sys.argv[1], str(shift), *order],
                stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        for member in members:
            assert member.stdout.readline() == "ready\n"

        def acquire(member):
            member.stdin.write("acquire\n")
            member.stdin.flush()
            return member.stdout.readline().strip() == "True"

        assert acquire(members[0]), "the first member gets the free lock"
        time.sleep(6)  # Each member prolongs every 2.5 s, less than autoUnlockTime.
        return acquire(members[1])
    finally:
        for member in members:
            member.kill()
            member.wait()

same, wrong = second_gets_the_lock(0), second_gets_the_lock(30)
print(f"equal clocks: the second member gets the held lock: {same}")
print(f"idle third member 30 s ahead: the second member gets the held lock: {wrong}")
sys.exit(0 if (same, wrong) == (False, True) else "the behaviour has changed")
PYTHON
PYTHONPATH="$dir/lib" timeout 100 python3 "$dir/main.py" "$dir/member.py"
