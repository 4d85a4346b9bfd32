"""The node of raft.py, which first writes some files. After a restart, it lists their sectors on stderr.

    python3 files.py methods|links|outside|scratch|lock-file|write-WAY OUTSIDE_DIRECTORY

Each sector is filled with one letter: o for old data, and n for new data.
"""

import ctypes
import json
import mmap
import os
import sys
import tempfile
import threading
import time
from pathlib import Path

import raft

SECTOR = 512
OLD = b"o" * SECTOR
NEW = b"n" * SECTOR
MS_ASYNC = 1
libc = ctypes.CDLL(None)


def create(name):
    """Returns a descriptor of a file with two synced sectors."""
    file = os.open(name, os.O_RDWR | os.O_CREAT)
    os.write(file, OLD * 2)
    os.fsync(file)
    return file


def overwrite(name):
    file = create(name)
    os.pwrite(file, NEW * 2, 0)
    return file


def overwrite_mapped(name):
    mapping = mmap.mmap(create(name), 0)
    mapping[:] = NEW * 2
    return mapping


def methods(_outside):
    libc.syncfs(overwrite("syncfs"))
    os.fsync(overwrite("fsync"))
    os.fdatasync(overwrite("fdatasync"))
    overwrite("unsynced")
    os.ftruncate(create("truncated"), 0)

    overwrite_mapped("msync").flush()
    mapping = overwrite_mapped("msync-async")
    libc.msync(ctypes.byref(ctypes.c_char.from_buffer(mapping)), len(mapping), MS_ASYNC)

    overwrite("dsync-range")
    os.pwrite(os.open("dsync-range", os.O_WRONLY | os.O_DSYNC), NEW, SECTOR)
    create("dsync-append")
    os.writev(os.open("dsync-append", os.O_WRONLY | os.O_APPEND | os.O_SYNC), [NEW[:100], NEW[100:]])

    create("renamed")
    os.fsync(overwrite("temporary"))
    os.rename("temporary", "renamed")
    create("replaced")
    Path("temporary").write_bytes(NEW * 2)
    os.rename("temporary", "replaced")
    os.mkdir("temporary")
    file = overwrite("temporary/file")
    os.rename("temporary", "sub")
    os.fsync(file)

    file = create("during-sync")
    threading.Thread(target=os.fsync, args=(file,)).start()
    time.sleep(0.001)
    os.pwrite(file, NEW * 2, 0)


def links(outside):
    os.symlink(outside, "directory-link")
    os.symlink(outside / "file", "file-link")
    os.link(outside / "file", "hard-link")


def sync_outside(outside):
    os.fsync(os.open(outside / "file", os.O_RDONLY))


def scratch(outside):
    """Writes outside the directory, but leaves nothing there."""
    with tempfile.NamedTemporaryFile(dir=outside) as file:
        Path(file.name).write_bytes(NEW)
    with tempfile.TemporaryFile(dir=outside) as file:
        file.write(NEW)
    Path(os.devnull).write_bytes(NEW)
    Path("/dev/stderr").write_text("")


def write_outside(way, outside):
    """Writes the file `state` outside the directory, and never syncs it."""
    state = outside / "state"
    if way == "absolute":
        state.write_bytes(NEW)
    elif way == "home":
        Path("~/state").expanduser().write_bytes(NEW)
    elif way == "temporary":
        Path(tempfile.gettempdir(), "state").write_bytes(NEW)
    elif way == "relative":
        Path(os.path.relpath(state)).write_bytes(NEW)
    elif way == "descriptor":
        os.write(os.open("state", os.O_RDWR | os.O_CREAT, dir_fd=os.open(outside, os.O_RDONLY)), NEW)
    elif way == "exclusive":
        os.write(os.open(state, os.O_WRONLY | os.O_CREAT | os.O_EXCL), NEW)
    elif way == "symlink":
        os.symlink(state, "link")
        Path("link").write_bytes(NEW)
    elif way == "rename":
        Path("temporary").write_bytes(NEW)
        os.rename("temporary", state)
    elif way == "shell":
        os.system(f"echo n >> '{state}'")


if sys.argv[1] == "lock-file":
    open("lock", "x").close()
elif sys.argv[1].startswith("write-"):
    write_outside(sys.argv[1].removeprefix("write-"), Path(sys.argv[2]))
elif os.listdir():
    sectors = {str(path): path.read_text()[::SECTOR] for path in Path().rglob("*") if path.is_file()}
    print(json.dumps(sectors), file=sys.stderr)
else:
    {"methods": methods, "links": links, "outside": sync_outside, "scratch": scratch}[sys.argv[1]](Path(sys.argv[2]))
raft.serve(raft.Raft(set()))
