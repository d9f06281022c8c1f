#!/usr/bin/env bash
# Runs a command with nginx, SeaweedFS and rclone on PATH. Those that this machine lacks are installed into FOLDER, from conda-forge.
#
#   scripts/with-cell-programs.sh FOLDER COMMAND...
set -euo pipefail

if [ $# -lt 2 ]; then
  echo 'usage: scripts/with-cell-programs.sh FOLDER COMMAND...' >&2
  exit 2
fi
case $1 in /*) folder=$1 ;; *) folder=$PWD/$1 ;; esac
shift
export PATH="$PATH:/usr/sbin:$folder/bin"

missing=()
for pair in nginx:nginx weed:seaweedfs rclone:rclone; do
  command -v "${pair%:*}" > /dev/null || missing+=("${pair#*:}")
done

if [ ${#missing[@]} -gt 0 ]; then
  if ! command -v micromamba > /dev/null; then
    echo "this needs ${missing[*]}: put them on PATH, or install micromamba, which then gets them from conda-forge" >&2
    exit 1
  fi
  echo "installing ${missing[*]} into $folder: a minute" >&2
  action=create
  [ ! -d "$folder/conda-meta" ] || action=install
  micromamba "$action" -y --quiet -p "$folder" --override-channels -c conda-forge "${missing[@]}"
fi
exec "$@"
