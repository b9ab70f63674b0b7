#!/bin/sh
# results.sh ROOT: each folder of docs/measurements/results that has runs also has all that its HTML report needs.
set -eu
cd "$1"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
n=0 failed=0
for folder in $(find docs/measurements/results -name 'runs*.json' -exec dirname {} + | sort -u); do
    n=$((n + 1))
    if scripts/lab/lab-report "$folder" "$work/$n.html" && grep -q '<svg' "$work/$n.html"; then
        echo "ok $n - $folder"
    else
        echo "not ok $n - $folder"
        failed=1
    fi
done
echo "1..$n"
[ $n -gt 0 ] || failed=1
exit $failed
