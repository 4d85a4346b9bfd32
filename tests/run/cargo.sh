#!/bin/sh
# Stands in for cargo in run.test.mjs, which provides modules and a binary that are already compiled.
# Each build waits for a file with its name in $GATES, and fails with that file's text if it has any.
# Only a build of all pages has the engine of the figures.
case "$*" in
*"--profile dev"*) build=dev-laboratory ;;
*"--profile wasm-page"*quorumscope_engine*) build=release-pages ;;
*"--profile wasm-page"*) build=release-laboratory ;;
*) build=server ;;
esac
echo "$build $$" >>"$GATES/started"
printf '    Building [=====>     ] 41/82: quorumscope-lab\r' >&2
until [ -e "$GATES/$build" ]; do sleep 0.1; done
cat "$GATES/$build" >&2
[ ! -s "$GATES/$build" ]
