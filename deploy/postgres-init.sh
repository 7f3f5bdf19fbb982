#!/bin/sh
# The PostgreSQL image runs this once, on an empty data directory. It creates the tables and an append-only role.
set -eu
psql -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" -d "$POSTGRES_DB" -f /mesh/postgres-tables.sql -f /mesh/postgres-agents.sql \
  -f /mesh/postgres-nodes.sql
psql -v ON_ERROR_STOP=1 -U "$POSTGRES_USER" -d "$POSTGRES_DB" -v password="$MESH_STORE_PASSWORD" <<'SQL'
ALTER ROLE mesh_writer LOGIN PASSWORD :'password';
SQL
