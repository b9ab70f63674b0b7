# shellcheck shell=bash
# Runs the steps of scripts/test, several at a time, and counts their results. The caller sets `logs` to a folder.
#
# A run consists of phases, one after the other. A phase is a shell function that starts its steps with `need` or
# `beside`. Because these run in subshells, results are collected in files under $logs: each step appends its counts to
# `counts`, what has failed to `failures`, and the times of its test programs to `times.tsv`. NAME.running exists while the
# step NAME runs.

: "${logs:?}"
mkdir -p "$logs"
rm -f "$logs"/*.running "$logs"/*.succeeded
: > "$logs/counts"
: > "$logs/failures"
: > "$logs/times.tsv"

groups=() # the process groups of the running phase
label=-   # marks the counts of the steps that start from now on

# A long run uses each process ID several times, so `kill -0` and `wait` cannot be trusted with a job that has ended.
is_running() { # PID
    grep -qx "$1" <<< "$(jobs -rp)"
}

# Ends what `beside` has started, with all its processes. A terminal's Ctrl-C does not reach their process groups.
stop_groups() {
    local group
    for group in "${groups[@]}"; do
        if is_running "$group"; then kill -TERM -- "-$group" 2> /dev/null; fi
    done
    wait
}

interrupted() { # EXIT-CODE
    trap '' HUP INT TERM
    stop_groups
    echo "interrupted"
    exit "$1"
}
trap 'interrupted 129' HUP
trap 'interrupted 130' INT
trap 'interrupted 143' TERM

# beside COMMAND...: runs it in the background, in a process group of its own, until the end of the phase at the latest.
beside() {
    set -m
    (
        set +m
        trap 'exit 143' TERM # bash runs the trap after the current command, which lets that command clean up
        "$@" && : > "$logs/$BASHPID.succeeded"
    ) < /dev/null &
    groups+=($!)
    set +m
}

add_counts() { # PASSED FAILED SKIPPED
    echo "$* $label" >> "$logs/counts"
}

# step NAME COMMAND...: prints one line when the command has ended, and the end of its output if it failed.
step() {
    local name=$1 started=$SECONDS status=0
    shift
    touch "$logs/$name.running"
    "$@" > "$logs/$name.log" 2>&1 || status=$?
    rm "$logs/$name.running"
    if [ $status -eq 0 ]; then
        printf '%-24sok      %d s\n' "$name" $((SECONDS - started))
        return
    fi
    printf '%-24sFAILED  %d s, exit code %d; the end of %s:\n%s\n' "$name" $((SECONDS - started)) $status "$logs/$name.log" \
        "$(tail -n 40 "$logs/$name.log" | sed 's/^/    /')"
    echo "$name failed; see $logs/$name.log" >> "$logs/failures"
    return 1
}

# check NAME COMMAND...: a step that counts as one test.
check() {
    if step "$@"; then add_counts 1 0 0; else add_counts 0 1 0; fi
}

# suites NAME BUILD-DIR COMMAND...: a step that runs `run-suites BUILD-DIR NAME`, and counts the single tests that meson
# recorded. A failure that left no record is counted all the same.
suites() {
    local name=$1 records=$2/meson-logs/$1-with-cpu-time since status=0 passed failed skipped details
    since=$(date +%s)
    step "$name" "${@:3}" || status=$?
    read -r passed failed skipped < <(/usr/bin/python3 scripts/lib/count.py "$since" "$records.junit.xml")
    /usr/bin/python3 scripts/lib/times.py "$since" "$logs/times.tsv" "$name" "$records.json"
    if [ $status -ne 0 ]; then
        details=$(/usr/bin/python3 scripts/lib/failures.py "$since" "$records.json")
        echo "$details"
        grep -aE '^    [^ ]|^      (not ok |# because: )' <<< "$details" | sed 's/; the end of what it said:$//' >> "$logs/failures"
    fi
    if [ -z "$failed" ] || { [ $status -ne 0 ] && [ "$failed" -eq 0 ]; }; then failed=1; fi
    add_counts "${passed:-0}" "$failed" "${skipped:-0}"
}

# need NAME COMMAND...: a step without which nothing else makes sense. The run ends if it fails.
need() {
    local status=0
    beside step "$@"
    await "${groups[-1]}" || status=$?
    unset 'groups[-1]'
    [ $status -ne 0 ] || return 0
    add_counts 0 1 0
    stop_groups
    finish
}

next_progress=300

# Waits for a background job and returns whether it has succeeded. Every five minutes it prints the last line of each running step.
await() { # PID
    local file
    while is_running "$1"; do
        sleep 0.5
        [ $SECONDS -ge $next_progress ] || continue
        for file in "$logs"/*.running; do
            [ -e "$file" ] || continue
            printf '%-24safter %d min: %s\n' "$(basename "$file" .running)" $((SECONDS / 60)) \
                "$(grep -a . "${file%.running}.log" | tail -n 1 | tr -s ' ' | cut -c 1-100)"
        done
        next_progress=$((next_progress + 300))
    done
    rm "$logs/$1.succeeded" 2> /dev/null
}

# The CPU seconds that the whole machine has used. A shell's own accounting would miss the brokers, which are detached.
cpu_seconds() {
    awk -v ticks="$(getconf CLK_TCK)" '$1 == "cpu" { printf "%d\n", ($2 + $3 + $4 + $7 + $8) / ticks }' /proc/stat
}

# phase TITLE FUNCTION: runs the function, waits for all that it started, and prints how long that took.
phase() {
    local started=$SECONDS cpu group took
    cpu=$(cpu_seconds)
    "$2"
    for group in "${groups[@]}"; do
        await "$group" || add_counts 0 1 0 # it was killed before it could count
    done
    groups=()
    took=$((SECONDS - started))
    printf '== %s: %d min %02d s; the machine used %d CPU seconds\n' "$1" $((took / 60)) $((took % 60)) $(($(cpu_seconds) - cpu))
}

# Lists the costliest test programs, repeats what has failed, prints the last line and ends the run.
finish() {
    if [ -s "$logs/times.tsv" ]; then /usr/bin/python3 scripts/lib/times.py "$logs/times.tsv"; fi
    cat "$logs/failures"
    awk '{ passed += $1; failed += $2; skipped += $3 }
        END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' "$logs/counts"
    exit
}
