#!/bin/sh
# install.sh BUILD: `meson install` brings the programs, their manual pages, a unit that calls that daemon, and
# libraries that other programs can be built with; `ninja uninstall` takes all of it away.
set -u
build=$1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
echo "1..7"
failed=0
said=$(DESTDIR="$work" meson install -C "$1" --no-rebuild 2>&1) || { echo "$said" | sed 's/^/# /'; exit 1; }

uninstall() {
    said=$(ninja -C "$build" uninstall 2>&1) || left="$said"
    left=${left:-}$(find "$work" -mindepth 2)
    if [ -z "$left" ]; then
        echo "ok 7 - ninja uninstall leaves nothing"
    else
        echo "not ok 7 - ninja uninstall leaves:"
        echo "$left" | sed 's/^/# /'
        failed=1
    fi
}

missing=$(for file in harbinger harbinger.1 harbingerd harbingerd.8 harbinger.yaml.5 harbingerd.service getting-started.md operating.md protocol.md harbinger.proto harbinger-minimal.yaml harbinger.bash _harbinger lab-report plot \
    README.md LICENSE sept-short.svg worker.py worker.mjs worker.c consume.go \
    send.py harbinger_report.h; do
    [ "$(find "$work" ! -path '*/share/harbinger/clients/*' ! -path '*/examples/*README.md' -type f -name "$file" | wc -l)" -eq 1 ] || echo "$file"
done)
if [ -z "$missing" ]; then
    echo "ok 1 - everything is installed"
else
    echo "not ok 1 - not installed: $missing"
    failed=1
fi
unit=$(find "$work" -name harbingerd.service)
called=$(sed -n 's/^ExecStart=\([^ ]*\) .*/\1/p' "$unit")
if [ -n "$called" ] && [ -x "$work$called" ]; then
    echo "ok 2 - the unit calls the daemon"
else
    echo "not ok 2 - the unit calls '$called'"
    failed=1
fi

docs=$(dirname "$(find "$work" -name operating.md)")
links=$(cd "$docs" && find . ../../harbinger/clients/CONTRACT.md -type f -name '*.md' -exec grep -HoP '\]\((?![a-z]+:)\K[^\s)#]+' {} + | sed -E 's|[^/]*:||; s|^\./||' | sort -u)
broken=$(echo "$links" | while read -r link; do [ -e "$docs/$link" ] || echo "$link"; done; find "$docs" -xtype l)
if echo "$links" | grep -q '^img/' && echo "$links" | grep -q '/CONTRACT.md$' && grep -qE '\]\([a-z-]+\.md' "$docs/README.md" && [ -z "$broken" ]; then
    echo "ok 3 - the links of the installed pages lead to installed files"
else
    echo "not ok 3 - the installed pages have lost their links, or link to what is missing: $broken"
    failed=1
fi

clients=$(find "$work" -path '*/share/harbinger/clients')
# The contract differs in its links, which the previous check has followed.
wrong=$(diff -rq -x CONTRACT.md -x __pycache__ -x '.*_cache' -x '*.egg-info' -x build -x dist -x node_modules -x target \
    "$(dirname "$0")/../../../deploy/clients" "$clients" 2>&1; find "$clients" -type l -o -name __pycache__ -o -name node_modules)
if [ -z "$wrong" ]; then
    echo "ok 4 - the sources of the worker packages are installed as real files, without caches"
else
    echo "not ok 4 - the installed sources of the worker packages differ:"
    echo "$wrong" | sed 's/^/# /'
    failed=1
fi

# A sanitizer's runtime would have to be linked into the other program as well, and adds symbols.
if [ "${HARBINGER_PLAIN:-1}" = 0 ]; then
    echo "ok 5 - another program is built with the installed library # SKIP only in a plain build"
    echo "ok 6 - what the headers declare is visible, and nothing else # SKIP only in a plain build"
    uninstall
    exit $failed
fi
pc=$(dirname "$(find "$work" -name harbinger.pc)")
flags=$(PKG_CONFIG_SYSROOT_DIR="$work" PKG_CONFIG_PATH="$pc" pkg-config --cflags --libs harbinger)
libs=$(dirname "$(find "$work" -name libharbinger.so)")
# shellcheck disable=SC2086 # flags are words
if cc -Wall -Werror "$(dirname "$0")/embed.c" -o "$work/embed" $flags &&
    said=$(LD_LIBRARY_PATH="$libs" "$work/embed") && [ "${said#* }" = "0 1" ]; then
    echo "ok 5 - another program is built with the installed library"
else
    echo "not ok 5 - another program is built with the installed library: $flags: ${said:-}"
    failed=1
fi

include=$(dirname "$(find "$work" -name broker.h)")
for library in libharbinger libharbinger-client; do
    nm -D --defined-only "$libs/$library.so" || echo "- - unreadable:$library.so"
done | awk '{print $3}' | sort -u > "$work/visible"
grep -hoE '\bhb_[a-z0-9_]+\(' "$include"/*.h | tr -d '(' | sort -u > "$work/declared"
differ=$(comm -3 "$work/declared" "$work/visible" | tr -s '\t\n' ' ')
if [ -s "$work/visible" ] && [ -z "$differ" ]; then
    echo "ok 6 - what the headers declare is visible, and nothing else"
else
    echo "not ok 6 - only declared, or only visible: $differ"
    failed=1
fi
uninstall
exit $failed
