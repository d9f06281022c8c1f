#!/usr/bin/env bash
# `make pins`: writes requirements/*.txt from the bounds in pyproject.toml, for every platform and every Python from that of .python-version on.
# With --keep, a version changes only if the bounds require it. Needs `uv` on PATH.
set -euo pipefail

case "$*" in
  '') upgrade=--upgrade ;;
  --keep) upgrade=--no-upgrade ;;
  *) echo "pins: unknown option $*; the only one is --keep" >&2; exit 2 ;;
esac

python=$(< .python-version)

pin() {
  echo "requirements/$1.txt" >&2
  uv pip compile --quiet --universal --python-version "$python" --generate-hashes --no-annotate "$upgrade" \
    --custom-compile-command 'make pins' --output-file "requirements/$1.txt" "${@:2}"
}

pin runtime pyproject.toml
pin build --group build --constraints requirements/runtime.txt
pin dev pyproject.toml client/pyproject.toml --extra otel --extra mcp --group dev \
  --constraints requirements/runtime.txt --constraints requirements/build.txt
pin image pyproject.toml --extra otel --constraints requirements/dev.txt

# These are installed beside the main environment, and share its versions.
for group in audit bench browser cells charts docs typescript; do
  pin "$group" --group "$group" --constraints requirements/dev.txt
done

# These need other versions. Strands excludes the newest mcp, though it works with it.
pin frameworks client/pyproject.toml --all-extras --group examples --group model-clients \
  --overrides <(grep '^mcp==' requirements/dev.txt | cut -d ' ' -f 1)
for group in peers release; do
  pin "$group" --group "$group"
done
pin hosts --group hosts --no-deps
# Hermes does not run on the server's Python.
python=3.11 pin hermes --group hermes
