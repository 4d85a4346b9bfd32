#!/bin/sh
# Runs store.mjs as scripts often do: after a substitution, as a child, and in a pipeline.
here=$(dirname "$0")
node "$here/store.mjs" | cat
