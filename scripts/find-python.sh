#!/usr/bin/env bash
# Prints the Python that make builds its environment with: the one that PYTHON names, or that of .python-version, or else a newer one.
set -euo pipefail

version=$(< "${BASH_SOURCE[0]%/*}/../.python-version")
minor=${version#3.}
check="import sys; sys.exit(1) if sys.version_info < (3, $minor) else print(sys.executable)"

# Within the project, pyenv runs only the version of .python-version; elsewhere it runs the user's own.
exit_if_supported() {
  if "$1" -c "$check" 2> /dev/null || (cd / && "$1" -c "$check" 2> /dev/null); then
    exit 0
  fi
}

if [ -n "${PYTHON:-}" ]; then
  exit_if_supported "$PYTHON"
  echo "engram needs Python $version or newer, which PYTHON=$PYTHON is not" >&2
  exit 1
fi
while read -r python; do
  exit_if_supported "$python"
done < <(type -aP "python$version" "python3.$((minor + 1))" python3)
echo "engram needs Python $version or newer: none was found on PATH. Name one: make PYTHON=/path/to/python" >&2
exit 1
