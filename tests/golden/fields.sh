#!/bin/bash
# fields.sh HARBINGER: a table's columns become the jobs' fields in a trace, and `harbinger simulate` learns from them.
harbinger=$(readlink -f "$1")
frozen=$(dirname "$(readlink -f "$0")")/../stored/traces/version-3.hbt
# shellcheck source=tests/golden/golden.sh disable=SC1091
. "$(dirname "$0")/golden.sh"

printf '%s\n' 'key,arrival,duration,producer,size,tenant,"customer","note"' '"mail",0.000000,1.000000,,,"a","42","one, two"' \
    '"mail",0.500000,2.000000,,,,,"größe"' > frozen.csv
"$harbinger" trace export "$frozen" > exported.csv
same "version 3 is read" frozen.csv exported.csv
"$harbinger" trace convert frozen.csv --tenant tenant --fields customer,note --out made.hbt 2> err
same "and written" "$frozen" made.hbt
"$harbinger" trace convert frozen.csv --out plain.hbt 2> err
result "a trace without fields keeps version 1" "$(printf 'HBTRACE\1' | cmp -n 8 - plain.hbt 2>&1)"
"$harbinger" trace convert frozen.csv --fields customer,plan --out none.hbt 2> err
result "a missing column is named" "$(grep -q "no column 'plan'" err || cat err)$(find . -name none.hbt)"

# The first file is how release 0.3.0 exports these names. Its apostrophes belong to them.
cat > formulas.csv << 'END'
key,arrival,duration,producer,size,tenant,"=field"
"=SUM(1+1)",0.000000,1.000000,"+a",,"@b","-2+""3"",4"
"'=SUM(1+1)",1.000000,1.000000,"'",,"-/=c","-5"
"-/kind",2.000000,1.000000,"-",,,"a=b"
END
convert_formulas() { "$harbinger" trace convert "$1.csv" --producer producer --tenant tenant --fields '=field' --out "$1.hbt" 2> err; }
convert_formulas formulas
"$harbinger" trace export formulas.hbt > marked.csv
sed -E "s/(^|,)\"([=+@]|-2)/\\1\"'\\t\\2/g" formulas.csv > expected.csv
same "what a spreadsheet would evaluate is marked as text, and nothing else is" expected.csv marked.csv
convert_formulas marked
same "and is read back exactly" formulas.hbt marked.hbt

# One job in five has no customer, and is long.
python3 -c 'import random
random.seed(1)
print("key,arrival,duration,customer,shard")
for at in range(3000):
    customer = random.choice(["", "a", "b", "c", "d"])
    print("export", at, 0.1 if customer else 10, customer, random.randrange(4), sep=",")' > jobs.csv
"$harbinger" trace convert jobs.csv --fields shard,customer --out jobs.hbt 2> err
"$harbinger" trace convert jobs.csv --fields shard --out noise.hbt 2> err

# has NAME TRACE EXPRESSION: the Python expression holds for the `ratio` to FIFO and the `splits` of both arms.
has() {
    result "$1" "$("$harbinger" simulate "$2" --workers 2 --load 0.9 --arms "fifo,sept$4,sept-priorities$4" --json 2> err |
        python3 -c "import json, sys
fifo, *runs = json.load(sys.stdin)['runs']
for run in runs:
    ratio, splits = run['all']['mean_ms'] / fifo['all']['mean_ms'], [split['field'] for split in run.get('splits', [])]
    assert ($3), (run['arm'], ratio, splits)" 2>&1 || cat err)"
}
has "the arms find the field without an option" jobs.hbt "ratio < 0.6 and splits[0].endswith('customer')" ""
has "key.fields=off is FIFO" jobs.hbt "ratio == 1 and not splits" :key.fields=off
has "so is a field that tells nothing" noise.hbt "ratio == 1 and not splits" ""
# shellcheck disable=SC2154
exit "$failed"
