#!/bin/sh
# commands.sh ROOT: what the README tells people to run or read exists, and run-page finds every command.
set -eu
cd "$1"
echo "1..3"
failed=0
missing=$(grep -oP '(?<![\w/.-])(scripts|\.ci|tests|config|deploy|docs|src|include)/[A-Za-z0-9_./-]*[A-Za-z0-9_/]' README.md |
    sort -u | while read -r path; do [ -e "$path" ] || echo "$path"; done)
if [ -z "$missing" ]; then
    echo "ok 1 - every path in README.md exists"
else
    echo "not ok 1 - README.md names what does not exist: $missing"
    failed=1
fi
closed=$(grep -oE '(scripts|\.ci)/[A-Za-z0-9_-]+' README.md | sort -u | while read -r path; do
    [ ! -f "$path" ] || [ -x "$path" ] || echo "$path"
done)
if [ -z "$closed" ]; then
    echo "ok 2 - every script in README.md can be run"
else
    echo "not ok 2 - not executable: $closed"
    failed=1
fi
# run-page runs the fenced blocks, and pages/README.md runs the table of workers.
# shellcheck disable=SC2016 # the backticks are Markdown's
unrun=$(sed -E '/^```/,/^```$/d; /^\| (Celery|Python|Node|Java)/d' README.md |
    grep -E '^    |`(scripts/[a-z]+|harbinger[a-z-]*|sudo|kill|pip|npm|node|java|python3|celery|meson|rabbitmqctl) ' || true)
if [ -z "$unrun" ]; then
    echo "ok 3 - README.md has no command that the tests skip"
else
    echo "not ok 3 - move these commands into a block marked sh: $unrun"
    failed=1
fi
exit $failed
