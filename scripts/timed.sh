#!/usr/bin/env bash
# scripts/timed.sh NAME COMMAND...: run a command, and add its duration to the table that `make times` shows.
set -uo pipefail
name=$1
shift
"$@"
status=$?
mkdir -p build
printf '%7d  %s%s\n' "$SECONDS" "$name" "$( ((status == 0)) || echo ' FAILED')" >>build/times.txt
exit "$status"
