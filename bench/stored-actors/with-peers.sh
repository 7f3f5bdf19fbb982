#!/bin/sh
# Installs workerd, Rivet and Restate (540 MB), and runs the benchmarks stored-actors.* with them. Arguments go to
# `npm run bench`. It needs Linux, strace and a built clone.
set -eu
cd "$(dirname "$0")/../.."
peers=$PWD/node_modules/.cache/stored-actor-peers

mkdir -p "$peers"
cp bench/stored-actors/peers/* dist/bench/stored-actors/unit.js "$peers"
# Without install scripts, one of which would report the download. The binaries come in packages of their own.
(cd "$peers" && npm install --ignore-scripts --engine-strict --no-audit --no-fund >&2)

# A network with only a loopback interface. The peers' telemetry is turned off, but Restate also looks for a newer release.
exec unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh \
  npm run --silent bench -- stored-actors --peers "$peers" "$@"
