# Sourced by each shell of test/support/terminal.ts: stubs for programs that are not installed or would change the machine.
mesh-30k() { node "$MESH_PROGRAM" "$@"; }
# Only package.test.ts uses the real npx, which takes longer than the program it starts.
npx() {
  [[ $1 == --prefix ]] && shift 2
  "$@"
}
# Checks that apt has each requested package, installed or not. Skipped when apt has no package lists.
apt-get() {
  [[ -z $(apt-cache madison bash 2>/dev/null) ]] ||
    command apt-get -o Dir::State::status=/dev/null --print-uris download "${@:3}"
}
# Creates the home directory, but no user.
useradd() {
  while (($#)) && [[ $1 != --home-dir ]]; do shift; done
  mkdir -p "$2"
}
# Runs the command as the user who runs the test.
sudo() {
  while [[ $1 == -* ]]; do
    [[ $1 == -u ]] && shift
    shift
  done
  "$@"
}
# Tests have no container engine, so print the command instead.
docker() { echo "docker $*"; }
mail() { echo "mail $*"; }
# Units are enabled under a test root that is never booted, so its journal is empty.
systemctl() { command systemctl --root="$MESH_ROOT" enable "${@: -1}"; }
journalctl() { command journalctl --no-pager -n 0 "${@:1:2}"; }
