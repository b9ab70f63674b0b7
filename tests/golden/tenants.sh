#!/bin/bash
# tenants.sh HARBINGER: tenants in traces, and fair share and max_running in `harbinger simulate`.
harbinger=$(readlink -f "$1")
# shellcheck source=tests/golden/golden.sh
. "$(dirname "$0")/golden.sh"

# flood N [SECONDS]: one tenant sends N jobs of SECONDS (1) at once. Then six quiet tenants send one job each, 2 s apart.
flood() {
    awk -v n="$1" -v seconds="${2:-1}" 'BEGIN {
        print "key,arrival,duration,customer"
        for (i = 0; i < n; i++) print "mail,0," seconds ",noisy"
        for (i = 0; i < 6; i++) print "mail," 2 * i + 0.5 "," seconds ",quiet" i
    }'
}
flood 100 > small.csv
flood 20000 | "$harbinger" trace convert --tenant customer --out deep.hbt 2> err || exit 1
small=(small.csv --tenant customer --workers 2 --history 0)
deep=(deep.hbt --workers 8 --history 0 --arms daemon -c fair.yaml --queue-type quorum)
printf 'backend: proxy\nfair: {tenant: ["header:tenant"]}\n' > fair.yaml

# has NAME EXPRESSION ARGUMENT...: the Python expression holds for the JSON's `runs`. `others` has their mean waits of "all others".
has() {
    local name=$1 expression=$2
    shift 2
    result "$name" "$("$harbinger" simulate "$@" --json 2> err | python3 -c "import json, sys
runs = json.load(sys.stdin)['runs']
others = [run.get('other_tenants', {}).get('mean_wait_ms') for run in runs]
assert ($expression), (others, runs)" 2>&1 || cat err)"
}

# says NAME TEXT COMMAND...: the command succeeds, and prints the text.
says() {
    local name=$1 text=$2
    shift 2
    result "$name" "$("$@" > out 2>&1 || echo "exit code $?"; grep -qF -- "$text" out || { echo "expected: $text"; cat out; })"
}

echo "1..26"
frozen=$here/../stored/traces/version-2.hbt
golden tenants_export 0 "$harbinger" trace export "$frozen"
"$harbinger" trace export "$frozen" | "$harbinger" trace convert --producer producer --size size --tenant tenant --out again.hbt 2> err
same "version 2 is written as it was frozen" "$frozen" again.hbt
"$harbinger" trace convert "$here/../stored/traces/0.2.0.hbt" --out plain.hbt 2> err
same "a trace without tenants keeps its bytes" "$here/../stored/traces/0.2.0.hbt" plain.hbt
says "info counts the tenants" "20006 jobs, 1 keys, 7 tenants" "$harbinger" trace info deep.hbt
echo '{"key": "a", "arrival": 0, "duration": 1, "org": {"id": 7}}' > one.json
says "a member of JSON is a tenant" '"tenants":1' "$harbinger" trace info one.json --tenant org.id --json
printf '%s 0 0 5 1 -1 -1 1 -1 -1 1 %s 9 -1 1 -1 -1 -1\n' 1 3 2 4 > two.swf
says "a field of SWF is a tenant" '"tenants":2' "$harbinger" trace info two.swf --format swf --tenant user --json
refuses "a trace has no columns" 2 "--format trace does not take --tenant" "$harbinger" trace info deep.hbt --tenant customer

golden tenants_table 0 "$harbinger" simulate "${small[@]}" --arms fifo,sept,sept-fair
# Under FIFO, the last two quiet jobs arrive at 8.5 and 10.5 s, and start at 52 s. With fair share, each gets the next free worker.
has "fair share serves the quiet tenants at once" "others == [42500, 42500, 500] and
[run['fair'] for run in runs] == [False, False, True]" "${small[@]}" --arms fifo,sept,sept-fair
has "the tenant with the most work comes first" \
    "runs[0]['top_tenants'][0] == {'name': 'noisy', 'n': 100, 'mean_wait_ms': 24500, 'p99_wait_ms': 49000}" "${small[@]}" --arms fifo
has "the default arms show fair share" "runs[-1]['arm'] == 'daemon:fair=true' and others[1] == 42500 and others[-1] == 500" \
    "${small[@]}" --set backend=proxy
has "fair.tenant applies to the daemon" "runs[-1]['arm'] == 'daemon:fair=false' and others[1] == 500 and others[-1] == 42500" \
    "${small[@]}" -c fair.yaml
has "also from --set" "others == [500]" "${small[@]}" --arms daemon --set 'backend=proxy,fair.tenant=[header:tenant]'
has "the sidecar's tiers reach past any backlog" "runs[-1]['arm'] == 'daemon:fair=true' and others[1] > 1900000 and others[-1] == 500 and
runs[-1]['ended_s'] == 2501" deep.hbt --workers 8 --history 0
# The first quiet job waits for the flood's 16 jobs in the top tier.
has "and let the start of a flood go first" "[run['top_tenants'][1]['mean_wait_ms'] for run in runs] == [7500, 7500, 500]" "${small[@]}" \
    --arms daemon:fair=true,sept-priorities:fair=true,sept-fair
says "an option that rules them out is named" "no fair share with work.respect_priority" "$harbinger" simulate "${small[@]}" \
    --set work.respect_priority=always
says "a trace without tenants gets a note" "trace convert --tenant" "$harbinger" simulate small.csv --history 0 -c fair.yaml
says "so does static mode" "fair share is simulated only in predictive mode" \
    "$harbinger" simulate "${small[@]}" -c fair.yaml --set mode=static,policy=paper

has "a flood beyond the window hides the quiet tenants" "others[0] > 1900000" "${deep[@]}"
has "spilling reaches them" "others == [500] and runs[0]['ended_s'] == 2501" "${deep[@]}" --set spill.enabled=true
seq 10000 | sed 's/.*/k,0,1,t&/; 1i key,arrival,duration,who' | "$harbinger" trace convert --tenant who --out many.hbt 2> err
has "10,000 tenants share pools, which are spilled like floods" "runs[0]['other_tenants']['n'] == 9995 and runs[0]['ended_s'] == 1250 and
runs[0]['daemon']['max_beyond_window'] == 0" many.hbt "${deep[@]:1}" --set spill.enabled=true

printf 'backend: proxy\nmax_running: {mail: 1}\n' > limit.yaml
has "max_running leaves a worker idle" "all(run['ended_s'] == 106 for run in runs[1:])" "${small[@]}" -c limit.yaml
# These jobs take an eighth of a second, because the simulator judges the waiting jobs again in each simulated second.
{ flood 20000 0.125 && echo "other,20,1,late"; } > kinds.csv
kinds=(kinds.csv --workers 8 --history 0 --arms daemon -c limit.yaml --queue-type quorum --group other=other)
has "a limited kind beyond the window hides another" "runs[0]['groups']['other']['max_wait_ms'] > 1900000" "${kinds[@]}"
has "spilling reaches a job behind a limited kind" "runs[0]['ended_s'] == 20006 / 8 and runs[0]['groups']['other']['max_wait_ms'] == 0" \
    "${kinds[@]}" --set spill.enabled=true
sed -i 's/mail: 1/mail: 0/' limit.yaml
has "a pause is ignored" "runs[0]['ended_s'] == 53" "${small[@]}" -c limit.yaml --arms daemon
says "with a note" "a pause is not simulated, so mail runs without a limit" "$harbinger" simulate "${small[@]}" -c limit.yaml
exit "$failed"
