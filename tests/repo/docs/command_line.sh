#!/bin/sh
# command_line.sh HARBINGERD CONF_GEN: what harbingerd says to people, and with which exit code; and what it does not.
set -u
daemon=$1 gen=$2
# shellcheck source=tests/lib/tap.sh
. "$(dirname "$0")/../../lib/tap.sh"

queues='queues=[{name: jobs}]'

refused() { # NAME LINE ARGUMENT...: exit code 2 and exactly this line
    name=$1 line=$2
    shift 2
    said=$("$daemon" --check --set "$queues" "$@" 2>&1)
    code=$?
    result "$name" "$([ "$code:$said" = "2:$line" ] || echo "exit code $code: $said")"
}

echo "1..23"
refused "a mistyped parameter of the URI" "--set: amqp.uri: unknown parameter 'heartbeet'" \
    --set "amqp.uri=amqp://user:secret@host/?heartbeet=5"
refused "a virtual host with a slash" "--set: amqp.uri: a / in the virtual host's name is written %2f" \
    --set "amqp.uri=amqp://h/a/b"
refused "a port that is none" "--set: amqp.uri: the port is not a number from 1 to 65535" \
    --set "amqp.uri=amqp://h:x/"
refused "one of several URIs" "--set: amqp.uri: entry 2 of the list: unknown parameter 'x'" \
    --set "amqp.uri=[amqp://h/, amqp://h/?x=1]"
refused "a URI where a host belongs, without its password" \
    "--set: proxy.upstream: '***@h:5672' is not HOST:PORT; example: rabbit.example:5672" \
    --set "proxy.upstream=amqp://user:secret@h:5672"
refused "names where we listen, all at once" \
    "--set: http.listen: 'web' is not an IP address in 'web:9690' (put an IPv6 address in brackets); use 0.0.0.0 for all interfaces
--set: proxy.listen: '*' is not an IP address in '*:5673' (put an IPv6 address in brackets); use 0.0.0.0 for all interfaces" \
    --set backend=proxy --set http.listen=web:9690 --set "proxy.listen=*:5673"
printf 'mode: static\namqp:\n  uri: amqp://h:0\n' > "$work/wrong.yaml"
refused "the place in the file" "$work/wrong.yaml:3:3: amqp.uri: the port is not a number from 1 to 65535" \
    -c "$work/wrong.yaml"
refused "a password file that is not there" \
    "--set: amqp.password_file: '$work/none' cannot be read: No such file or directory" \
    --set "amqp.password_file=$work/none"
refused "a password file that is a folder" \
    "--set: amqp.password_file: '$work' cannot be read: Is a directory" --set "amqp.password_file=$work"
refused "a password file without a password" \
    "--set: amqp.password_file: the first line of '/dev/null' is empty" --set amqp.password_file=/dev/null
refused "authorities that are not there" \
    "--set: amqp.ca_file: authorities '$work/none': No such file or directory" \
    --set amqp.uri=amqps://h --set "amqp.ca_file=$work/none"
refused "all files that are not there, at once" \
    "--set: amqp.ca_file: authorities '$work/none': No such file or directory
--set: amqp.certificate: certificate '$work/none': No such file or directory
--set: proxy.certificate: certificate '$work/none': No such file or directory
--set: rpc.certificate: certificate '$work/none': No such file or directory
--set: rpc.token_file: '$work/none' cannot be read: No such file or directory
--set: admin.token_file: '$work/none' cannot be read: No such file or directory" \
    --set backend=proxy --set proxy.listen=127.0.0.1:5673 --set rpc.listen=127.0.0.1:50051 --set amqp.uri=amqps://h \
    --set "amqp.ca_file=$work/none" --set "amqp.certificate=$work/none" --set "proxy.certificate=$work/none" \
    --set "rpc.certificate=$work/none" --set "rpc.key=$work/none" --set "rpc.token_file=$work/none" \
    --set "admin.token_file=$work/none"
refused "a section as an option" \
    "--set: 'intake' is a section; expected one of its options; example: --set intake.channels=0" \
    --set intake=5

openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -passout pass:secret -subj /CN=harbinger \
    -keyout "$work/locked.key" -out "$work/locked.pem" 2> /dev/null
said=$("$daemon" --check --set "$queues" --set amqp.uri=amqps://h --set "amqp.certificate=$work/locked.pem" \
    --set "amqp.key=$work/locked.key" 2>&1 < /dev/null)
result "a key with a passphrase, which nobody is asked for" \
    "$(echo "$said" | grep -q "private key with a passphrase '$work/locked.key'" || echo "it said: $said")"

echo secret > "$work/password"
said=$("$daemon" --check --set "$queues" --set "amqp.password_file=$work/password" \
    --set "amqp.uri=amqp://u:p%40@h/v?heartbeat=5" 2>&1) ||
    said="exit code $?: $said"
result "a right configuration is right" "$([ "$said" = "the settings: ok
  queue 'jobs' in vhost 'v'" ] || echo "$said")"
sample=$(dirname "$0")/../../../config/harbinger.yaml
said=$("$daemon" --check -c "$sample" 2>&1) || said="exit code $?: $said"
result "so is the sample file" "$([ "$said" = "$sample: ok
  queue 'jobs' in vhost '/'" ] || echo "$said")"
said=$("$daemon" --print-config --set "$queues" --set "amqp.password_file=$work/none" 2>&1 > /dev/null) || said="exit code $?: $said"
result "printing needs no password" "$said"
said=$("$daemon" --help 2>&1 > "$work/help") || said="exit code $?: $said"
result "--help is output" "$said$([ -s "$work/help" ] || echo "nothing on standard output")"
"$gen" help > "$work/table"
said=$("$daemon" --help-config 2>&1 | diff - "$work/table")
result "--help-config is the table" "$said"
"$daemon" --nonsense > "$work/out" 2> "$work/said"
code=$?
result "a wrong argument is 2, on standard error" \
    "$([ $code = 2 ] && [ ! -s "$work/out" ] && [ -s "$work/said" ] || echo "exit code $code: $(cat "$work/out")")"

: > "$work/log"
# Nobody listens there: it tries to connect until it is told to stop.
"$daemon" --set "$queues" --set http.listen= --set amqp.uri=amqp://user:sesame@127.0.0.1:1/ \
    --set log.format=json 2> "$work/log" &
pid=$!
i=0
until [ "$(grep -c link.down "$work/log")" -ge 4 ] || [ $i = 100 ]; do
    i=$((i + 1))
    sleep 0.1
done
arguments=$(tr '\0' ' ' < /proc/$pid/cmdline)
kill $pid
said=
wait $pid || said="exit code $?"
case $arguments in
*sesame* | '') said="ps shows: $arguments" ;;
*amqp://user:\*\*\*@127.0.0.1:1/*) ;;
*) said="ps shows: $arguments" ;;
esac
result "no password among the arguments" "$said"
result "none in the log, which is JSON" "$(grep -q link.down "$work/log" || echo "nothing in the log")$(grep sesame "$work/log")$(
    python3 -c 'import json, sys; [json.loads(line) for line in sys.stdin]' < "$work/log" 2>&1)"
publish=$(grep link.down "$work/log" | grep -c '"publish"')
result "a retry is told once, not for each link" "$([ "$publish" -le 1 ] || echo "$publish retries of the second link")"
exit $failed
