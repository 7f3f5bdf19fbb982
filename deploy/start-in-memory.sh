#!/bin/sh
# Starts a mesh whose data directory, MESH_DATA, is in memory. After a boot it first restores the newest backup.
#   sh start-in-memory.sh BACKUPS [options of start]
set -eu
backups=$1
shift
program=$(dirname "$0")/../runtime/index.js

if [ ! -e "$MESH_DATA" ]; then
  # Backups are named by their time, and an unfinished one ends in .part.
  newest=$(printf '%s\n' "$backups"/*Z | tail -n 1)
  if [ -d "$newest" ]; then node "$program" restore "$newest"; fi
fi
# A restored directory has one frozen file, and no journal until it has been thawed.
if [ -d "$MESH_DATA/frozen" ] && [ ! -e "$MESH_DATA/journal" ]; then
  set -- --thaw "$MESH_DATA"/frozen/*.mesh "$@"
fi
exec node "$program" start "$@"
