#!/usr/bin/env bash
# Prints the Python that make builds its environment with: the one that PYTHON names, or else the oldest sound one on PATH.
set -euo pipefail

is_supported='import sys; sys.exit(sys.version_info < (3, 11))'
# Before 3.11.5, `re` matches this wrongly, unless a distribution has repaired it. engram avoids such patterns, but other
# packages may not. Without ensurepip, a Python cannot create an environment.
is_sound='import ensurepip, re, sys; sys.exit(re.fullmatch("(?:ab?c)*+", "a") is not None)'

exit_if_passes() {
  if "$1" -c "$2" 2> /dev/null; then
    echo "$1"
    exit 0
  fi
}

[ -z "${PYTHON:-}" ] || exit_if_passes "$PYTHON" "$is_supported"
for check in "$is_sound" "$is_supported"; do
  while read -r python; do
    exit_if_passes "$python" "$check"
  done < <(type -aP python3.11 python3.12 python3.13 python3.14 python3.15 python3)
done
echo 'engram needs Python 3.11 or newer: none was found on PATH. Name one: make PYTHON=/path/to/python' >&2
exit 1
