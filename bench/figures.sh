#!/bin/sh
# Measures the table of the README and then the figures of docs/performance.md, and continues after a failure.
# Arguments go to `npm run bench`.
# A peer that fails is reported on stderr and left out. If a benchmark fails, the script exits with 1.
set -u
cd "$(dirname "$0")/.."
status=0
bench() { npm run --silent bench -- --runs 3 "$@"; }

bench headline --markdown "$@" || status=1
echo >&2
bench working-day.tells working-day.tells-ahead waiting-events "$@" || status=1
bench workload.heartbeats workload.heartbeats-stored workload.heartbeats-async timer-heartbeats \
  workload.counter workload.ping-pong-cross --without nact --without "bare loop" --without 'trust "off"' "$@" || status=1
bench workload.ask-paced workload.delegate workload.tell-text "$@" || status=1
bench journal.delay journal.size journal.memory event-backlog members "$@" || status=1
bench named.calls named.step named.awaited-call-1 named.awaited-call-64 "$@" || status=1
exit $status
