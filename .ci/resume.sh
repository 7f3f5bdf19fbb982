# shellcheck shell=bash
# Runs the named steps that have not passed yet, and records each one that passes. Source it after steps.sh.
# The script defines `prepare`, calls `define_step` for each step, and ends with `run_steps "$@"`.

# A line for each step that has passed: its name, the commit, and its time in seconds.
readonly RECORD=.ci/release-record.txt

names=()
declare -A commands

# define_step NAME COMMAND...: the name of a shard ends in `-INDEX/COUNT`.
define_step() {
  names+=("$1")
  commands[$1]=$(printf '%q ' "${@:2}")
}

refuse() {
  echo "release-check: $1" >&2
  exit 2
}

# has_code_of COMMIT: whether the work tree equals that commit, apart from the record.
has_code_of() {
  git diff --quiet "$1" -- . ":!$RECORD" && [[ -z $(git ls-files --others --exclude-standard -- . ":!$RECORD") ]]
}

# has_shards_of COMMIT: whether the tests are divided as they were. Otherwise old and new shards could both miss a file.
has_shards_of() {
  git diff --quiet --no-renames --diff-filter=AD "$1" -- '*.test.ts' &&
    git diff --quiet "$1" -- .ci vitest.config.ts bench/benches.ts ":!$RECORD"
}

recorded_commit() {
  if [[ -e $RECORD ]]; then awk -v name="$1" '$1 == name { print $2 }' "$RECORD"; fi
}

# has_passed NAME SINCE: whether the step has passed on this code, or on a commit from SINCE to HEAD.
has_passed() {
  local name=$1 since=$2 commit
  commit=$(recorded_commit "$name")
  if [[ -z $commit ]] || ! git cat-file -e "$commit" 2>/dev/null; then return 1; fi
  if has_code_of "$commit"; then return 0; fi
  [[ -n $since ]] && git merge-base --is-ancestor "$since" "$commit" && git merge-base --is-ancestor "$commit" HEAD &&
    { [[ $name != */* ]] || has_shards_of "$commit"; }
}

# list_steps SINCE
list_steps() {
  local name commit state
  for name in "${names[@]}"; do
    commit=$(recorded_commit "$name")
    if has_passed "$name" "$1"; then state="passed at $commit"; else state="to run${commit:+; last passed at $commit}"; fi
    printf '%-32s %s\n' "$name" "$state"
  done
}

# run_and_record NAME COMMIT
run_and_record() {
  local name=$1 commit=$2 from=$SECONDS
  # Forget the earlier pass first, so that it does not outlive a failure.
  touch "$RECORD"
  awk -v name="$name" '$1 != name' "$RECORD" >"$tools/record" && mv "$tools/record" "$RECORD"
  echo "== step $name"
  eval "${commands[$name]}" || return
  if ! has_code_of "$commit"; then
    echo "$name: not recorded, because the work tree no longer equals $commit" | tee -a "$tools/failed" >&2
    return 1
  fi
  printf '%-32s %s %5d s\n' "$name" "$commit" "$((SECONDS - from))" >>"$RECORD"
}

# run_steps [--list] [--since COMMIT] [NAME...]
run_steps() {
  local since='' is_listing='' chosen=() name commit
  while (($# > 0)); do
    case $1 in
      --list) is_listing=1 ;;
      --since)
        since=$(git rev-parse --quiet --verify "${2:-}^{commit}") || refuse "--since: expected a commit, got ${2:-nothing}"
        shift
        ;;
      *)
        [[ -n $1 && -n ${commands[$1]:-} ]] || refuse "expected --list, --since COMMIT or a step that --list shows, got $1"
        chosen+=("$1")
        ;;
    esac
    shift
  done
  if [[ -n $is_listing ]]; then
    list_steps "$since"
    exit 0
  fi

  commit=$(git rev-parse --short=12 HEAD)
  has_code_of "$commit" || refuse "a step is recorded with its commit, so commit or remove what \`git status\` lists"
  if ((${#chosen[@]} == 0)); then
    for name in "${names[@]}"; do has_passed "$name" "$since" || chosen+=("$name"); done
  fi
  if ((${#chosen[@]} > 0)); then prepare; fi
  for name in "${chosen[@]}"; do check run_and_record "$name" "$commit"; done
  list_steps "$since"
  conclude
}
