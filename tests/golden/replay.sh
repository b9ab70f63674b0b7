#!/bin/bash
# replay.sh HARBINGER: what `harbinger replay` says of a small journal, and of what is none.
harbinger=$(readlink -f "$1")
# shellcheck source=tests/golden/golden.sh
. "$(dirname "$0")/golden.sh"

replay=("$harbinger" replay --config /dev/null --set policy=paper)

refused() { # NAME TEXT FILE
    refuses "$1" 1 "$2" "${replay[@]}" "$3"
}

echo "1..17"
head='time_ns\tevent\tkey\tlevel\tms\treason\n'
{
    printf '%b' "$head"
    for i in 1 2 3 4 5 6; do
        printf '%d\tlearned\tshop/mail\t-\t12.5\t-\n%d\tlearned\tshop/report\t-\t900\t-\n' "${i}000" "${i}500"
    done
    printf '7000\tjob\tshop/mail\t1\t-\tunready\n'
    printf '8000\ttimeout\tshop/mail\t-\t-\t-\n'
    printf '9000\tjob\t\t1\t-\tinvalid_key\n'
} > journal.tsv
golden replay_text 0 "${replay[@]}" journal.tsv --out again.tsv
same "the same options, the same journal" journal.tsv again.tsv
golden replay_others 0 "${replay[@]}" - --json --set predictor.min_samples=3 --set predictor.global_min_samples=3 \
    --set predictor.boundary_refresh_every=1 < journal.tsv
"${replay[@]}" journal.tsv --set mode=shadow --out shadow.tsv > out
result "a mode that is named applies to all jobs" "$(grep -q 'shop/mail.*shadow$' shadow.tsv || cat shadow.tsv)"
"$harbinger" replay --config /dev/null journal.tsv --set mode=shadow --out shadow.tsv > out
"$harbinger" replay --config /dev/null shadow.tsv --out again.tsv > out
same "otherwise a shadow journal is replayed in shadow mode" shadow.tsv again.tsv
"$harbinger" replay --config /dev/null shadow.tsv --set mode=predictive > out
result "and shows what predictive mode would change" "$(grep -q 'another estimate: 1,' out || cat out)"
printf '9500\tlearned\tshop/new\t-\t5000\t-\n9600\tjob\tshop/new\t1\t-\tunready\n' | cat journal.tsv - > more.tsv
"$harbinger" replay --config /dev/null more.tsv --out plain.tsv > out
"$harbinger" replay --config /dev/null more.tsv --set key.chain=true --out chained.tsv > out
result "key.chain applies" "$([ -s chained.tsv ] || echo "no output"; cmp -s plain.tsv chained.tsv && echo "no difference")"
refused "no file" "nowhere: No such file or directory" nowhere
: > empty
refused "an empty file" "empty: the journal is empty" empty
printf 'key,arrival\n' > table
refused "another file" "table:1: this is not a journal of harbingerd (journal.path)" table
head -c -3 journal.tsv > cut.tsv
refused "a line that is cut off" "cut.tsv:16: the line is cut off" cut.tsv
printf '%bnonsense\n' "$head" > wrong
refused "a wrong line" "wrong:2: this is not a journal line" wrong
printf '%b9\tjob\ta\t1\t-\tx\n8\tjob\ta\t1\t-\tx\n' "$head" > back
refused "a clock that went back" \
    "back:3: earlier than the line before: a daemon was started in between; replay each part by itself" back
refuses "no place for the output" 1 "none/x: No such file or directory" "${replay[@]}" journal.tsv --out none/x
refuses "a full disk" 1 "/dev/full: No space left on device" "${replay[@]}" journal.tsv --out /dev/full
"${replay[@]}" journal.tsv --set predictor.min_sample=3 2> err
code=$?
result "an unknown option" "$([ $code -eq 1 ] || echo "exit code $code"
    grep -q "unknown key 'predictor.min_sample' (nearest: 'predictor.min_samples')" err || cat err)"
refuses "two files" 2 "name one journal, or - for standard input" "$harbinger" replay journal.tsv journal.tsv
exit "$failed"
