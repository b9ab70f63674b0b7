#!/bin/bash
# simulate_daemon.sh HARBINGER: the arm daemon of `harbinger simulate` follows the configuration.
harbinger=$(readlink -f "$1")
# shellcheck source=tests/golden/golden.sh
. "$(dirname "$0")/golden.sh"

# The first 400 jobs are the history. Then 6,000 jobs of a second arrive at once, and a short one a moment later.
awk 'BEGIN {
    print "key,arrival,duration"
    for (i = 0; i < 200; i++) print "long," 2 * i ",1\nshort," 2 * i + 1 ",0.001"
    for (i = 0; i < 6000; i++) print "long,1000,1"
    print "short,1000.5,0.001"
}' | "$harbinger" trace convert --format csv --out deep.trace || exit 1
deep=(deep.trace --workers 8 --windows 1)

# overtakes NAME LEAST MOST ARGUMENT...: every job starts once, and so many long jobs start before the short one.
overtakes() {
    local name=$1 least=$2 most=$3
    shift 3
    rm -f log
    "$harbinger" simulate "${deep[@]}" --arms daemon --log log "$@" > out 2> err
    result "$name" "$(cat err; awk -v least="$least" -v most="$most" '
        NR > 1 && !seen[$2]++ { n++ }
        $2 == 6000 { before = NR - 2 }
        END { if (n != 6001 || NR != 6002 || before < least || before > most) print n " jobs, " before " first" }' log 2>&1)"
}

# has NAME EXPRESSION ARGUMENT...: the Python expression holds for `doc`, the JSON, whose second or only run is `run`.
has() {
    local name=$1 expression=$2
    shift 2
    result "$name" "$("$harbinger" simulate "$@" --json 2>&1 | python3 -c "import json, sys
doc = json.load(sys.stdin)
run = doc['runs'][:2][-1]
assert ($expression), doc" 2>&1)"
}

echo 'backend: proxy' > held.yaml
printf 'backend: proxy\nspill: {enabled: true}\n' > spill.yaml
printf 'queues:\n  - name: a\n  - name: b\n    backend: proxy\n    intake: {channels: 1, window: 100}\n' > list.yaml

echo "1..34"
overtakes "by default RabbitMQ's priorities reach the short job" 8 8
overtakes "a classic queue's window grows" 8 8 -c held.yaml
overtakes "a quorum queue's window does not" 2001 2008 -c held.yaml --queue-type quorum
overtakes "few workers get a smaller window" 4001 4002 -c held.yaml --queue-type quorum --workers 2
overtakes "large bodies fill three quarters of the bytes" 5977 5984 -c held.yaml --body-bytes 1MiB
overtakes "spilling reaches the short job" 8 8 -c spill.yaml
overtakes "also behind large bodies" 8 8 -c spill.yaml --body-bytes 1MiB
overtakes "--set overrides the file" 2001 2008 -c spill.yaml --set spill.enabled=false --queue-type quorum
overtakes "--queue chooses an entry" 5901 5908 -c list.yaml --queue b
overtakes "shadow mode keeps the order" 6000 6000 -c spill.yaml --set mode=shadow
echo 'mode: static
static: {short: 0, long: 2}' > static.yaml
overtakes "static mode takes the file's levels" 8 8 -c static.yaml
overtakes "jobs that workers have prefetched stay ahead" 80 88 --prefetch 10
overtakes "the proxy narrows the prefetch" 8 8 -c held.yaml --prefetch 10
overtakes "unless that is turned off" 80 88 -c held.yaml --prefetch 10 --set proxy.narrow_windows=false
"$harbinger" simulate "${deep[@]}" --arms fifo,sept --csv > without
"$harbinger" simulate "${deep[@]}" --arms fifo,sept --csv -c list.yaml --queue b > with 2> err
same "a named arm ignores the configuration" with without

has "a body larger than the window idles no worker" "run['ended_s'] < 751" "${deep[@]}" -c held.yaml --body-bytes 1GiB
has "the deepest backlog includes spilled jobs" \
    "run['max_waiting'] == 5993 and run['daemon']['spilled'] == 5993 - 4000 and run['daemon']['max_beyond_window'] == 0" \
    "${deep[@]}" -c spill.yaml
has "and jobs beyond the window" "run['max_waiting'] == 5993 and run['daemon']['max_beyond_window'] == 1993" \
    "${deep[@]}" -c held.yaml --queue-type quorum
has "the default is the daemon's backend" "[r['arm'] for r in doc['runs']] == ['fifo', 'daemon'] and
run['daemon']['backend'] == 'sidecar'" "${deep[@]}"
has "a daemon that can have a reserve is shown with one" "doc['runs'][2]['arm'] == 'daemon:sept.reserve=auto'" \
    "${deep[@]}" -c held.yaml
has "but not if it has one" "len(doc['runs']) == 2" "${deep[@]}" -c held.yaml --set sept.reserve=1
has "a split says how it was made" "run['split'] == {'workers': 2, 'below_ms': 50}" \
    "${deep[@]}" --arms split:split.workers=2:split.below=50ms
has "the workers are fitted to the trace" "doc['workers_from'] == 'fitted' and run['workers'] == 8" deep.trace --history 0
has "with a load they are assumed" "doc['workers_from'] == 'assumed' and run['workers'] == 64" deep.trace --load 0.5
seq 300 | sed 's/.*/k&,&,2/; 1i key,arrival,duration' | "$harbinger" trace convert --format csv --out keys.trace
has "the arm queues takes more keys than there are levels" "run['all']['n'] == 300" \
    keys.trace --history 0 --workers 1 --arms queues

"$harbinger" simulate "${deep[@]}" -c held.yaml --queue-type quorum > out
result "the table says what is out of reach" "$(grep -q 'Up to 1993 jobs waited beyond the window' out || cat out)"
"$harbinger" simulate "${deep[@]}" --arms daemon,daemon:backend=proxy > out
result "the table calls the backends sidecar and proxy" \
    "$({ grep -q '^daemon: sidecar,' out && grep -q ': proxy,' out; } || cat out)"

refuses "a list needs --queue" 2 "which queue? Add --queue NAME" "$harbinger" simulate "${deep[@]}" -c list.yaml
refuses "--queue needs a file" 2 "--queue and --vhost choose a queue of --config FILE or of a recording" \
    "$harbinger" simulate "${deep[@]}" --queue a
refuses "an option of the daemon needs its arm" 2 "--set: backend applies only to the arm daemon; add that to --arms" \
    "$harbinger" simulate "${deep[@]}" --arms sept --set backend=proxy
refuses "an unknown type of queue" 2 "--queue-type: 'stream' is not classic or quorum" \
    "$harbinger" simulate "${deep[@]}" --queue-type stream
refuses "a lease with a prefetch" 1 "broker.lease can be simulated only with a prefetch of 1" \
    "$harbinger" simulate "${deep[@]}" --arms fifo:lease=1s --prefetch 2
refuses "too deep a backlog" 1 "more than 5000 jobs wait after 0 s: the workers are overloaded" \
    "$harbinger" simulate "${deep[@]}" -c spill.yaml --arms daemon --max-waiting 5000
"$harbinger" simulate "${deep[@]}" --arms daemon:backend=kafka > out 2> err
code=$?
result "a wrong value of the configuration" "$([ $code -eq 2 ] || echo "exit code $code"
    grep -q 'arm daemon: .*backend.*kafka' err || cat out err)"
exit "$failed"
