# shellcheck shell=bash
# Runs a long test run in parts, and remembers the parts that have passed. It builds on steps.sh.
#
# A part NAME is the shell function long_NAME. When it passes, $passed_parts/NAME gets the identity of the sources and the
# part's counts. A later run on the same sources takes over these counts instead of running the part again.

: "${logs:?}" "${passed_parts:?}"

# Prints a hash of the files that git does not ignore. Outside a checkout it prints nothing, and no part is remembered.
sources_id() {
    git rev-parse --git-dir > /dev/null 2>&1 || return 0
    git ls-files -z --cached --others --exclude-standard | sort -z | xargs -0 sha256sum 2> /dev/null | sha256sum | cut -c 1-32
}

# has_passed NAME: takes over the counts of a part that has passed on these sources.
has_passed() {
    local passed_id counts
    [ -e "$passed_parts/$1" ] && read -r passed_id counts < "$passed_parts/$1" && [ "$passed_id" = "$sources" ] || return 1
    echo "== $1: passed earlier on the same sources; name the part to run it again"
    add_counts "$counts"
}

# remember NAME: records a part that has just ended, if it has passed and the sources are still the same.
remember() {
    local counts
    counts=$(awk -v part="$1" '$4 == part { p += $1; f += $2; s += $3 } END { if (p && !f) print p, 0, s }' "$logs/counts")
    if [ -n "$counts" ] && [ -n "$sources" ] && [ "$(sources_id)" = "$sources" ]; then echo "$sources $counts" > "$passed_parts/$1"; fi
}

# A phase that starts the parts in `due` side by side, and waits for them in their order.
run_due_parts() {
    local label group first
    local -A groups_of
    for label in "${due[@]}"; do
        rm -f "$passed_parts/$label"
        first=${#groups[@]}
        "long_$label"
        groups_of[$label]=${groups[*]:first}
    done
    for label in "${due[@]}"; do
        for group in ${groups_of[$label]}; do await "$group" || add_counts 0 1 0; done
        remember "$label"
    done
    groups=()
}

# run_parts resume|again STAGE...: a stage is the names of the parts that run side by side, the shortest first.
run_parts() {
    local how=$1 sources stage name due
    shift
    sources=$(sources_id)
    mkdir -p "$passed_parts"
    for stage; do
        due=()
        for name in $stage; do
            if [ "$how" != resume ] || ! has_passed "$name"; then due+=("$name"); fi
        done
        if [ ${#due[@]} -gt 0 ]; then phase "${due[*]}" run_due_parts; fi
    done
}
