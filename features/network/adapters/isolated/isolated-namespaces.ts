// Runs a program in Linux namespaces. It sees no other process, so it cannot signal or renice one. It sees only the
// listed files, and therefore no sockets. It has no network unless that is allowed.
import { spawnSync } from "node:child_process";
import { dirname, join } from "node:path";
import { outermost, type View } from "./isolated-view.ts";

/** System paths needed to load any program. */
const SYSTEM: readonly string[] = [
  ...["/bin", "/sbin", "/lib", "/lib32", "/lib64"],
  ...["/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib32", "/usr/lib64", "/usr/share/nodejs"],
  ...["/nix/store", "/etc/ld.so.cache", "/dev/null"],
  ...[process.execPath, join(dirname(process.execPath), "../lib")],
];
/** Files needed for host name resolution. */
const NAMES: readonly string[] = ["/etc/resolv.conf", "/etc/hosts", "/etc/nsswitch.conf"];

/**
 * Script arguments: working directory, visible paths, `--`, hidden paths, `--`, the program. The new root is mounted
 * over /sys, which exists on every system and is never made visible.
 */
const ENTER = `set -e
root=/sys
mount -t tmpfs -o mode=755 none $root
cwd=$1
shift
while [ "$1" != -- ]; do
  at=$root$1
  if [ -L "$1" ]; then
    mkdir -p "\${at%/*}"
    ln -s "$(readlink -f "$1")" "$at"
  elif [ -d "$1" ]; then
    mkdir -p "$at"
    mount --rbind "$1" "$at"
    mount -o remount,bind,ro "$at"
  elif [ -e "$1" ]; then
    mkdir -p "\${at%/*}"
    : > "$at"
    mount --bind "$1" "$at"
    mount -o remount,bind,ro "$at"
  fi
  shift
done
shift
while [ "$1" != -- ]; do
  if [ -d "$root$1" ]; then
    mount -t tmpfs -o mode=0 none "$root$1"
  elif [ -e "$root$1" ]; then
    mount --bind /dev/null "$root$1"
  fi
  shift
done
shift
mkdir -p $root/proc $root/.old "$root$cwd"
mount -t proc none $root/proc 2>/dev/null || :
cd $root
pivot_root . .old
umount -l /.old
cd "$cwd"
exec env -i setpriv --no-new-privs --bounding-set=-all --inh-caps=-all "$@"
`;

/** Wraps a command so that it runs in its own namespaces. */
export function inNamespaces(command: readonly string[], view: View, network: boolean): string[] {
  const flags = "--user --map-root-user --mount --pid --fork --kill-child --ipc".split(" ");
  const shown = outermost([...SYSTEM, ...(network ? NAMES : []), ...view.shown]);
  // Another process may fill a cache again. The module's own directory cannot be hidden.
  const caches = view.caches.filter((path) => !view.shown.includes(path));
  const hidden = outermost([...view.hidden, ...caches]);
  return [
    ...["unshare", ...flags, ...(network ? [] : ["--net"])],
    ...["sh", "-c", ENTER, "sh", view.cwd, ...shown, "--", ...hidden, "--", ...command],
  ];
}

let tried: { readonly why: string | undefined } | undefined;

/** Why namespaces are unavailable on this machine; undefined if they work. Tested once per thread. */
export function whyNoNamespaces(): string | undefined {
  if (tried === undefined) {
    const [program, ...args] = inNamespaces(
      ["true"],
      { cwd: "/", shown: [], hidden: [], caches: [] },
      false,
    );
    const { error, status, stderr } = spawnSync(program, args, { env: {}, encoding: "utf8" });
    const why = error?.message ?? (stderr.trim() || `exit ${status}`);
    tried = { why: status === 0 ? undefined : why };
  }
  return tried.why;
}
