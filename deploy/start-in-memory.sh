#!/bin/sh
# Starts a mesh whose data directory, MESH_DATA, is in memory. After a boot it first restores the newest backup.
#   sh start-in-memory.sh BACKUPS [options of start]
set -eu
backups=$1
shift
program=$(dirname "$0")/../runtime/index.js

if [ ! -e "$MESH_DATA" ] || [ -e "$MESH_DATA/restore.part" ]; then
  # A backup's name ends in Z, and an unfinished one's in .part.
  any=$(printf '%s\n' "$backups"/*Z | tail -n 1)
  if [ -d "$any" ]; then node "$program" restore --latest "$backups"; fi
fi
exec node "$program" start "$@"
