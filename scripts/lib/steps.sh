# shellcheck shell=bash
# Runs the steps of scripts/test, several at a time, and counts their results. The caller sets `logs` to a folder.
#
# A run consists of phases, one after the other. A phase is a shell function that starts its steps with `need` or
# `beside`. Because these run in subshells, results are collected in files under $logs: each step appends its counts to
# `counts`, what has failed to `failures`, what was skipped to `skips`, and the times of its test programs to `times.tsv`.
# NAME.running exists while the step NAME runs.

: "${logs:?}"
mkdir -p "$logs"
rm -f "$logs"/*.running "$logs"/*.succeeded
: > "$logs/counts"
: > "$logs/failures"
: > "$logs/skips"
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
    cat "$logs/failures"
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

# logged NAME COMMAND...: runs the command with its output in the step's log.
logged() {
    local status=0
    touch "$logs/$1.running"
    "${@:2}" > "$logs/$1.log" 2>&1 || status=$?
    rm "$logs/$1.running"
    return $status
}

print_result() { # NAME ok|FAILED STARTED
    printf '%-24s%-8s%d s\n' "$1" "$2" $((SECONDS - $3))
}

print_end_of_log() { # NAME EXIT-CODE
    printf '    exit code %d; the end of %s:\n%s\n' "$2" "$logs/$1.log" "$(tail -n 40 "$logs/$1.log" | sed 's/^/    /')"
    echo "$1 failed; see $logs/$1.log" >> "$logs/failures"
}

# step NAME COMMAND...: prints one line when the command has ended, and the end of its output if it failed.
step() {
    local started=$SECONDS status=0
    logged "$@" || status=$?
    if [ $status -eq 0 ]; then
        print_result "$1" ok $started
        return
    fi
    print_result "$1" FAILED $started
    print_end_of_log "$1" $status
    return 1
}

# check NAME COMMAND...: a step that counts as one test.
check() {
    if step "$@"; then add_counts 1 0 0; else add_counts 0 1 0; fi
}

# suites NAME BUILD-DIR COMMAND...: a step that runs `run-suites BUILD-DIR NAME`, and counts the single tests that meson
# recorded. A failure that left no record is counted all the same.
suites() {
    local name=$1 records=$2/meson-logs/$1-with-cpu-time started=$SECONDS since status=0 passed failed skipped
    since=$(date +%s)
    logged "$name" "${@:3}" || status=$?
    read -r passed failed skipped < <(/usr/bin/python3 scripts/lib/outcomes.py counts "$since" "$records.json")
    /usr/bin/python3 scripts/lib/outcomes.py skips "$since" "$records.json" >> "$logs/skips"
    /usr/bin/python3 scripts/lib/times.py "$since" "$logs/times.tsv" "$name" "$records.json"
    if [ "${failed:-0}" -gt 0 ]; then
        print_result "$name" FAILED $started
        /usr/bin/python3 scripts/lib/outcomes.py failures "$since" "$records.json" >> "$logs/failures"
        echo "    $failed failed; the details are in $logs/failures, and follow at the end"
    elif [ $status -ne 0 ] || [ "${passed:-0}" -eq 0 ]; then
        failed=1
        print_result "$name" FAILED $started
        print_end_of_log "$name" $status
    else
        print_result "$name" ok $started
    fi
    add_counts "${passed:-0}" "$failed" "${skipped:-0}"
}

# alone COMMAND...: like `beside`, but waits for the command, and returns whether it has succeeded.
alone() {
    local status=0
    beside "$@"
    await "${groups[-1]}" || status=$?
    unset 'groups[-1]'
    return $status
}

# need NAME COMMAND...: a step without which nothing else makes sense. The run ends if it fails.
need() {
    if alone step "$@"; then return; fi
    add_counts 0 1 0
    stop_groups
    finish
}

progress_every=120 # seconds
last_progress=0

# Waits for a background job and returns whether it has succeeded. Meanwhile it prints the last line of each running step.
await() { # PID
    local file
    while is_running "$1"; do
        sleep 0.5
        [ $((SECONDS - last_progress)) -ge $progress_every ] || continue
        for file in "$logs"/*.running; do
            [ -e "$file" ] || continue
            printf '%-24sat %d:%02d %s\n' "$(basename "$file" .running)" $((SECONDS / 60)) $((SECONDS % 60)) \
                "$(echo started | grep -ah . - "${file%.running}.log" | tail -n 1 | tr -s ' ' | cut -c 1-100)"
        done
        last_progress=$SECONDS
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

list_times() {
    if [ -s "$logs/times.tsv" ]; then /usr/bin/python3 scripts/lib/times.py "$logs/times.tsv"; fi
}

# Lists what was skipped and what has failed, prints the counts and ends the run.
finish() {
    cat "$logs/skips" "$logs/failures"
    awk '{ passed += $1; failed += $2; skipped += $3 }
        END { printf "%d passed, %d failed, %d skipped\n", passed, failed, skipped; exit failed > 0 }' "$logs/counts"
    exit
}
