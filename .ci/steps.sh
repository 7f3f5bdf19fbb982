# shellcheck shell=bash
# What the scripts of this directory share: timed steps, and the installation of the programs that tests need.
# Set TIME_LIMIT, in seconds, before sourcing this file. That overall limit turns a hang into a failure.
set -euo pipefail
exec </dev/null

# A service test whose program is missing fails instead of skipping.
export CI=true

# The runtimes besides Node. docs/platforms.md lists what runs on each.
readonly BUN=1.5.0 DENO=2.9.10

deadline=$((SECONDS + TIME_LIMIT))

# Everything that is installed outside the clone and the system's packages. It is removed at the end.
tools=$(mktemp -d)

# reporter.ts adds a command for each test file that fails.
export MESH_REPEAT_FILE=$tools/repeat

# print_file HEADING FILE: prints both, unless the file is empty.
print_file() {
  if [[ -s $2 ]]; then echo "== $1" && cat "$2"; fi
}

finish() {
  print_file "the time of each step" "$tools/times"
  print_file "these steps have failed" "$tools/failed"
  print_file "to repeat a failed test file" "$MESH_REPEAT_FILE"
  rm -rf "$tools"
}
trap finish EXIT

# step LIMIT COMMAND...: runs the command within LIMIT seconds and within the remaining overall time.
step() {
  local limit=$1 left=$((deadline - SECONDS)) from=$SECONDS status=0
  shift
  local name=$*
  # A shard names hundreds of files.
  if ((${#name} > 160)); then name="${name:0:160}..."; fi
  if ((left < 1)); then
    echo "no time left for: $name" | tee -a "$tools/failed" >&2
    return 124
  fi
  echo "== $name"
  timeout --kill-after=10 "$((limit < left ? limit : left))" "$@" || status=$?
  printf '%6d s  %s\n' "$((SECONDS - from))" "$name" >>"$tools/times"
  if ((status == 0)); then
    echo "== passed in $((SECONDS - from)) s: $name"
    return 0
  elif ((status == 124 || status == 137)); then
    echo "== stopped after $((SECONDS - from)) s: $name" >&2
  else
    echo "== failed with $status after $((SECONDS - from)) s: $name" >&2
  fi
  echo "$name" >>"$tools/failed"
  return "$status"
}

has_failed=0

# check COMMAND...: runs a step. If it fails, the script continues, and fails at `conclude`.
check() {
  "$@" || has_failed=1
}

# Ends the script with the result of all checks.
conclude() {
  if ((has_failed)); then exit 1; fi
  # An installation that succeeded when it was retried is no failure.
  rm -f "$tools/failed"
  echo "== all passed in $SECONDS s"
  exit 0
}

install() {
  local log status=0
  log=$(mktemp)
  step 360 npm ci 2>&1 | tee "$log" || status=$?
  # Retry only network failures; any other failure would repeat.
  if ((status != 0)) &&
    { ((status == 124)) ||
      grep -qE 'ECONN|ETIMEDOUT|EAI_AGAIN|ENOTFOUND|ERR_SOCKET|ENETUNREACH|E429|E50[0-9]|network' "$log"; }; then
    echo "== the network failed, trying once more"
    status=0
    step 360 npm ci || status=$?
  fi
  rm -f "$log"
  return "$status"
}

# The dashboard is tested in a real browser. If there is none, install Debian's where permitted.
browser() {
  local name
  for name in "${CHROMIUM:-}" chromium chromium-browser google-chrome-stable google-chrome; do
    if [[ -n $name ]] && command -v "$name" >/dev/null; then return 0; fi
  done
  if ! command -v apt-get >/dev/null || [[ $(id -u) != 0 ]]; then
    echo "== no browser, and none can be installed here: install chromium, or set CHROMIUM" >&2
    return 1
  fi
  export DEBIAN_FRONTEND=noninteractive
  step 60 apt-get update -qq
  step 180 apt-get install -y -qq --no-install-recommends chromium fonts-dejavu-core
}

# The store, TLS, multi-node meshes, NATS agents and devices are tested against real servers.
# Stop Debian's PostgreSQL package from starting its default cluster.
servers() {
  local missing=()
  [[ -n ${MESH_POSTGRES_BIN:-} ]] || compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || missing+=(postgresql-15)
  [[ -n ${NATS_SERVER:-} ]] || command -v nats-server >/dev/null || missing+=(nats-server)
  command -v pgbouncer >/dev/null || [[ -x /usr/sbin/pgbouncer ]] || missing+=(pgbouncer)
  command -v mosquitto >/dev/null || [[ -x /usr/sbin/mosquitto ]] || missing+=(mosquitto)
  command -v nginx >/dev/null || [[ -x /usr/sbin/nginx ]] || missing+=(nginx)
  command -v curl >/dev/null || missing+=(curl)
  command -v openssl >/dev/null || missing+=(openssl)
  command -v ps >/dev/null || missing+=(procps)
  command -v rclone >/dev/null || missing+=(rclone)
  command -v strace >/dev/null || missing+=(strace)
  command -v systemd-analyze >/dev/null || missing+=(systemd)
  if ((${#missing[@]} == 0)); then return 0; fi
  if ! command -v apt-get >/dev/null || [[ $(id -u) != 0 ]]; then
    echo "== not here, and cannot be installed: ${missing[*]}" >&2
    return 1
  fi
  export DEBIAN_FRONTEND=noninteractive
  mkdir -p /etc/postgresql-common
  [[ -e /etc/postgresql-common/createcluster.conf ]] ||
    echo 'create_main_cluster = false' >/etc/postgresql-common/createcluster.conf
  step 60 apt-get update -qq
  step 180 apt-get install -y -qq --no-install-recommends "${missing[@]}"
}

install_bun_and_deno() {
  # A release check has installed them for all its shards.
  if [[ $(bun --version 2>&1) == "$BUN" && $(deno --version 2>&1) == "deno $DENO "* ]]; then return 0; fi
  step 240 npm install --prefix "$tools" --no-save --no-audit --no-fund "bun@$BUN" "deno@$DENO"
}
export PATH="$tools/node_modules/.bin:$PATH"

# ruff, mypy and the Python client's libraries, in an environment whose python3 the tests find first.
install_python_tools() {
  # A release check has installed them for all its shards.
  if [[ -x $MESH_CI_VENV/bin/mypy ]]; then return 0; fi
  if ! python3 -c 'import sys; sys.exit(sys.version_info < (3, 15))'; then
    echo "== python3 has to be Python 3.15 or newer: see docs/platforms.md" >&2
    return 1
  fi
  step 120 python3 -m venv "$MESH_CI_VENV"
  step 240 "$MESH_CI_VENV/bin/pip" install --quiet --disable-pip-version-check --requirement .ci/python-tools.txt
}
export MESH_CI_VENV=${MESH_CI_VENV:-$tools/python}
export PATH="$MESH_CI_VENV/bin:$PATH"

# Known vulnerabilities in dependencies are reported but do not fail the run: some registries do not support audits,
# and a new advisory is not caused by the change under test.
report_vulnerabilities() {
  echo "== npm run audit"
  timeout --kill-after=10 60 npm run audit ||
    echo "== it found high ones, or has no answer from this registry: see above"
}

# Types, linters and the package's manifest. It requires `install_python_tools`.
check_source() {
  check step 180 npm run typecheck
  check step 120 npm run lint
  check step 120 npm run lint:python
  check step 120 npx --no-install publint --strict
}

# beside A B: runs both in parallel and fails if either does. Neither keeps two cores busy alone.
beside() {
  local other status=0
  "$1" &
  other=$!
  "$2" &
  wait $! || status=$?
  wait "$other" || status=$?
  return "$status"
}
