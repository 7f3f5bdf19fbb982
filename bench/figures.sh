#!/bin/sh
# Measures the figures of docs/performance.md, and continues after a failure. Arguments go to `npm run bench`.
# A peer that fails is reported on stderr and left out. If a benchmark fails, the script exits with 1.
set -u
cd "$(dirname "$0")/.."
status=0
bench() { npm run --silent bench -- --runs 3 "$@"; }

bench working-day waiting-events act-at-t-computes "$@" || status=1
taskset -c 0 npm run --silent bench -- working-day.tells working-day.tells-ahead --runs 3 "$@" || status=1
bench workload.heartbeats workload.heartbeats-stored workload.heartbeats-async timer-heartbeats \
  workload.counter workload.ping-pong-cross --without nact --without "bare loop" --without 'trust "off"' "$@" || status=1

# Separate from the others, because PostgreSQL cannot start in the peers' user namespace.
sh bench/stored-actors/with-peers.sh --runs 3 --without stored-actors.sync --without Rivet "$@" || status=1
bench named.calls named.step named.peak-busy load.transfers devices.peak --without "called from its own process" "$@" || status=1
bench services.at worker-kill idle watch-services --without "a bare loop" "$@" || status=1
exit $status
