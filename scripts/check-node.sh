#!/bin/sh
# Fails with advice unless PATH has what the TypeScript client is tested with: Node.js 26 or newer, and npm.
needed=26
if ! version=$(node --version 2>/dev/null); then
	problem='there is no node on PATH'
elif major=${version%%.*} && [ "${major#v}" -lt "$needed" ]; then
	problem="$(command -v node) is $version"
elif ! command -v npm >/dev/null; then
	problem='there is no npm on PATH'
else
	exit 0
fi
echo "This needs Node.js $needed or newer with npm, but $problem. Get it from https://nodejs.org/en/download" >&2
exit 1
