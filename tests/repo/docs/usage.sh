#!/bin/sh
# usage.sh ROOT: --help of what people call by hand is output and a success, a wrong argument is neither.
set -u
cd "$1" || exit 1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
n=0 failed=0

ends_with() { # CODE FULL EMPTY NAME COMMAND...: the exit code, which stream has text and which has none
    code=$1 full=$2 empty=$3 name=$4
    shift 4
    "$@" > "$work/out" 2> "$work/err"
    got=$?
    n=$((n + 1))
    if [ $got -eq "$code" ] && grep -qF "$name" "$work/$full" && [ ! -s "$work/$empty" ]; then
        echo "ok $n - $*"
    else
        echo "not ok $n - $*: exit code $got"
        sed 's/^/# /' "$work/out" "$work/err"
        failed=1
    fi
}

echo "1..7"
ends_with 0 out err "demo [--backend sidecar|proxy] [--policy paper|sept] [--one-name] [--short-worker] [--json] [--stay]:" scripts/demo --help
ends_with 2 err out "demo [--backend sidecar|proxy] [--policy paper|sept] [--one-name] [--short-worker] [--json] [--stay]:" scripts/demo --nonsense
ends_with 2 err out "'--backend kafka' is not a valid argument" scripts/demo --backend kafka
ends_with 2 err out "short-worker needs the sidecar" scripts/demo --short-worker --backend proxy
ends_with 2 err out "short-worker needs the sidecar" scripts/demo --policy paper --short-worker
ends_with 0 out err "rabbit-node start DIR" scripts/lab/rabbit-node --help
ends_with 2 err out "rabbit-node start DIR" scripts/lab/rabbit-node
exit $failed
