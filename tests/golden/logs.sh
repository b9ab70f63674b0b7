#!/bin/bash
# logs.sh HARBINGER: `trace` and `simulate` take job logs as they are, and every reader refuses an endless line.
harbinger=$(readlink -f "$1")
# shellcheck source=tests/golden/golden.sh
. "$(dirname "$0")/golden.sh"

says() { # NAME TEXT ARGUMENT...
    local name=$1 text=$2
    shift 2
    "$harbinger" "$@" > out 2>&1
    result "$name" "$(grep -qF -- "$text" out || echo "no '$text' in: $(cat out)")"
}

endless() { yes | tr -d '\n'; }

# Three workers each start a job every 10 s.
awk 'BEGIN {
    print "Task;Queued At;Started At;Finished At"
    for (i = 0; i < 60; i++) {
        at = int(i / 3) * 10
        printf "%s;%d;%d;%d,5\n", i % 3 ? "mail" : "report", at, at, at + (i % 3 ? 0 : 4)
    }
}' > jobs.csv
printf 'what,at,from,to\na,1/2/2026 0:00,1/2/2026 0:01,1/2/2026 0:02\nb,1/3/2026 0:00,1/3/2026 0:00,1/3/2026 0:01\n' > named.csv
named=(--key what --arrival at --start from --end to named.csv)
printf 'task,received,runtime\na,46357.25,1\nb,46357.5,2\n' > serial.csv
printf '[{"name":"a","received":1,"runtime":2}]' > jobs.json
printf '[2026-12-01 11:39:30,000: INFO/ForkPoolWorker-1] Task a[1] succeeded in 3s: None\n' > worker.log

echo "1..28"
says "a table needs no options" "60 jobs, 2 keys, over 190 s" trace info jobs.csv
says "the chosen columns are named" "key from 'Task', arrival from 'Queued At'" trace info jobs.csv
says "columns can be named" "work 120 s" trace info "${named[@]}" --date-order mdy
says "--date-order" "over 86400 s" trace info "${named[@]}" --date-order mdy
says "--unit days leaves durations in seconds" "work 3 s" trace info --unit days serial.csv
says "--format json" "work 2 s" trace info --format json jobs.json
says "--format celery-log" "work 3 s" trace info --format celery-log worker.log
refuses "a Celery log has no columns" 2 "--format celery-log does not take --key" \
    "$harbinger" trace info --format celery-log --key a worker.log
refuses "an unknown mark" 2 "--decimal: 'dot' is neither point nor comma" "$harbinger" trace info --decimal dot jobs.csv

printf '{"task":"a","start":%s,"duration":{"seconds":%s,"millis":%s}}\n' 0 1.5 1500 10 2 2000 20 0.25 250 30 1 500 > twice.json
says "a time in two units counts once" "work 5.25 s" trace info twice.json
printf 'key,start,end\nop=get region=eu tier=1,0,2\nop=put region=eu tier=1,1,4\n' > pairs.csv
says "pairs in the first cell leave a table a table" "work 5 s" trace info pairs.csv
printf 'Starting, please wait\nkey=a start=0 end=2 note="a, b"\nkey=b start=1 end=4 note="c, d"\n' > banner.log
says "a banner with a comma is no header" "work 5 s" trace info banner.log

printf 'key=a start=0 end=0.125 duration=125\nkey=b start=1 end=3.5 duration=2500\n' > ms.log
doubt="ms.log: read in s, most durations are longer than the jobs' timestamps allow; add --duration-unit ms if that is their unit,"
doubt+=" or --duration-unit s if they are right"
refuses "trace info doubts a unit" 1 "$doubt" "$harbinger" trace info ms.log
refuses "and so does simulate" 1 "$doubt" "$harbinger" simulate ms.log
says "the advice works" "work 2.625 s" trace info --format logfmt --duration-unit ms ms.log
says "--force" "work 2625 s" trace info --force ms.log

says "simulate counts the workers of a log" '"workers":3,' simulate jobs.csv --json
says "and says where the number is from" '"workers_from":"observed"' simulate - --json < jobs.csv
says "also with a load" '"workers":3,' simulate jobs.csv --json --load 0.9
says "--workers overrides it" '"workers":2,' simulate jobs.csv --json --workers 2
"$harbinger" trace convert jobs.csv --out jobs.hbt 2> /dev/null
"$harbinger" simulate jobs.hbt --workers 1 --csv > trace.out
"$harbinger" simulate jobs.csv --workers 1 --csv > log.out 2> /dev/null
same "a log gives the figures of its trace" trace.out log.out
"$harbinger" simulate <(cat jobs.hbt) --workers 1 --csv > pipe.out
same "a trace may come from a pipe" trace.out pipe.out
refuses "a trace has no columns" 2 "--format trace does not take --key" "$harbinger" simulate jobs.hbt --key a
refuses "nor has a generator" 2 "--key applies to a FILE, not to --generate" "$harbinger" simulate --generate toy --key a

printf 'mail: 0\nreport: 2\n' > plain.map
printf '\357\273\277---\r\n"mail": 0 # see: below\r\n  report : "2"\r\n' > windows.map
for map in plain windows; do
    "$harbinger" simulate jobs.hbt --workers 1 --arms static --map $map.map --csv > $map.out
done
same "a map may have a byte order mark, quotes and comments" plain.out windows.out

refuses "an endless map" 1 "standard input:1: a line of more than 4096 bytes" \
    "$harbinger" simulate jobs.hbt --map - < <(endless)
refuses "an endless journal" 1 "standard input:1: a line of more than 65536 bytes" \
    "$harbinger" replay --config /dev/null - < <(endless)
refuses "an endless log" 1 "standard input:1: a line of more than 16777216 bytes" "$harbinger" simulate - < <(endless)
exit "$failed"
