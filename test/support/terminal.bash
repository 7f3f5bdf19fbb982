# Read by each shell of test/support/terminal.ts: what stands in for programs that are installed elsewhere, or would change the machine.
mesh-30k() { node "$MESH_PROGRAM" "$@"; }
# For package.test.ts npx is real; it takes longer than what it starts.
npx() {
  [[ $1 == --prefix ]] && shift 2
  "$@"
}
# Whether apt has each package that is to be installed, whatever is installed here; without lists it knows none at all.
apt-get() {
  [[ -z $(apt-cache madison bash 2>/dev/null) ]] ||
    command apt-get -o Dir::State::status=/dev/null --print-uris download "${@:3}"
}
# A home for somebody new, and nobody new.
useradd() {
  while (($#)) && [[ $1 != --home-dir ]]; do shift; done
  mkdir -p "$2"
}
# Everybody is who runs the test.
sudo() {
  while [[ $1 == -* ]]; do
    [[ $1 == -u ]] && shift
    shift
  done
  "$@"
}
# No test has an engine: what it would be told is printed.
docker() { echo "docker $*"; }
mail() { echo "mail $*"; }
# Units are enabled in a system of the test's own, which nothing boots; its log is empty.
systemctl() { command systemctl --root="$MESH_ROOT" enable "${@: -1}"; }
journalctl() { command journalctl --no-pager -n 0 "${@:1:2}"; }
