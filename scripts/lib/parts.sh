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

# run_parts resume|again NAME...
run_parts() {
    local how=$1 id name passed_id counts first
    shift
    id=$(sources_id)
    mkdir -p "$passed_parts"
    for name; do
        passed_id=none
        if [ -e "$passed_parts/$name" ]; then read -r passed_id counts < "$passed_parts/$name"; fi
        if [ "$how" = resume ] && [ "$passed_id" = "$id" ]; then
            echo "== $name: passed earlier on the same sources; name the part to run it again"
            add_counts "$counts"
            continue
        fi
        rm -f "$passed_parts/$name"
        first=$(($(wc -l < "$logs/counts") + 1))
        phase "$name" "long_$name"
        counts=$(tail -n "+$first" "$logs/counts" | awk '{ p += $1; f += $2; s += $3 } END { if (p && !f) print p, 0, s }')
        if [ -n "$counts" ] && [ -n "$id" ] && [ "$(sources_id)" = "$id" ]; then echo "$id $counts" > "$passed_parts/$name"; fi
    done
}
