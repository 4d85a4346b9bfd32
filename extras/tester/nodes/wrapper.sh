#!/bin/sh
# Runs store.mjs like a typical wrapper script: after a command substitution, as a child process, and in a pipeline.
here=$(dirname "$0")
node "$here/store.mjs" | cat
