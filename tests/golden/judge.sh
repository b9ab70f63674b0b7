#!/bin/bash
# judge.sh HARBINGER: what `harbinger lab judge` makes of measured runs, here of a few messages that can be checked by hand.
harbinger=$(readlink -f "$1")
# shellcheck source=tests/golden/golden.sh
. "$(dirname "$0")/golden.sh"

# run SEED ARM WAIT...: messages of 10 ms (or $took) that waited for so many ms, one after the other; the second one is long
run() {
    local dir=runs/seed-$1/$2 seq=0 wait
    shift 2
    mkdir -p "$dir"
    printf 'seq\tservice\tjob_type\tphase\tplanned_ms\tsubmit_ns\tfirst_start_ns\tstart_ns\tend_ns\tattempts\thandler_ms\tdone\n' > "$dir/messages.tsv"
    for wait; do
        printf '%d\tcheckout\t%s\t%d\t%d\t%d000000\t%d000000\t%d000000\t%d000000\t1\t%s\t1\n' $seq \
            "$([ $seq = 1 ] && echo export_report || echo send_sms)" $((seq / 2)) $((10 + seq)) $((1000 * seq)) \
            $((1000 * seq + wait)) $((1000 * seq + wait)) $((1000 * seq + wait + 10)) "${took:-10}" >> "$dir/messages.tsv"
        seq=$((seq + 1))
    done
    echo '{"workers": 1}' > "$dir/run.json"
}

cat > x.yaml <<'END'
name: by hand
measured: true
trace: prodflow
groups: {export: [export_report]}
criteria:
  A: {metric: mean, arm: new, base: old, change: -0.15}
  B: {metric: max_wait, of: export, arm: new, base: old, max_ratio: 2}
  C: {metric: mean, arm: other, base: old, change: -0.15}
  D: {metric: mean, arm: never, base: old, change: -0.15}
gates: {both: [A, B], later: [A, C]}
END
echo "1..11"
run 7 old 90 90 90 90    # latencies of 100 ms
run 8 old 190 190 190 190 # of 200 ms
run 7 new 40 90 40 40    # a mean of 62.5 ms: -37.5 %
took=11 run 8 new 90 190 90 90 # of 125 ms: -37.5 %, although its handlers took a tenth longer
run 7 other 0 0 0 0      # one seed alone decides nothing
golden judge 0 "$harbinger" lab judge x.yaml runs
result "the figures are kept beside the runs" "$(diff <(printf '%s\n' runs-7.json runs-8.json seed-7 seed-8 summary.json) <(ls runs))"
"$harbinger" lab report runs
result "a page of measured runs" "$(/usr/bin/python3 "$here/check_page.py" runs/report.html 'measured on real servers' open pass '+5.0 %' \
    'other (1 of 2 seeds)' 'other: 0.01 s, 0.01 s' 2>&1)"
sed 's/^trace:.*/unit: window\nwindows: 2/; /^groups/d; s/of: export, //' x.yaml > w.yaml
refuses "windows of two seeds" 1 "by hand: with windows as units there is one seed" "$harbinger" lab judge w.yaml runs
mkdir one && cp -r runs/seed-7 one
"$harbinger" lab judge w.yaml one --json > out # new has means of 75 and 50 ms in the two windows
result "windows of one seed" "$(grep -q '"unit":"window","units":2,.*"point":-0.375,' out || cat out)"
sed 's/^gates/interval: {block: 3}\n&/' w.yaml > b.yaml
"$harbinger" lab judge b.yaml one --json > out 2>&1
result "fewer windows than a block decide nothing" "$(grep -q '"arm":"new","base":"old","status":"insufficient"' out || cat out)"
rm runs/seed-8/new/run.json
"$harbinger" lab judge x.yaml runs --json --out elsewhere > out
result "a run without run.json does not count" "$(grep -c '"insufficient"' out | grep -v '^0$' > /dev/null || cat out; [ -e elsewhere/summary.json ] || ls)"
printf 'x\n' >> runs/seed-7/old/messages.tsv
refuses "a line that is none" 1 "runs/seed-7/old/messages.tsv:6: this row is not a finished message" "$harbinger" lab judge x.yaml runs
refuses "no runs" 1 "nowhere: there is no finished run of harbinger lab prodflow or replay" "$harbinger" lab judge x.yaml nowhere
refuses "lab run cannot measure" 2 "this experiment uses measured runs; evaluate it with 'harbinger lab judge'" "$harbinger" lab run x.yaml
sed '/^measured/d; s/arm: [a-z]*, base: old/arm: sept/' x.yaml > y.yaml
refuses "lab judge does not simulate" 2 "this experiment is simulated; run it with 'harbinger lab run'" "$harbinger" lab judge y.yaml runs
exit "$failed"
