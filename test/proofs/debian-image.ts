// Builds the disk of a Debian system on the host, where that is far faster than under emulation.
import { execFile, spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, mkdtempSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";

const SUITE = "trixie";
const PACKAGES =
  "systemd-sysv udev dbus e2fsprogs linux-image-cloud-amd64 openssh-server sudo libatomic1 ca-certificates";
/** The engine, and the program of the containers' image. */
const DOCKER = "docker.io docker-cli docker-compose docker-buildx busybox-static";
/** Units that only lengthen an emulated boot. */
const MASKED =
  `ldconfig systemd-journal-catalog-update systemd-sysusers systemd-hwdb-update e2scrub_reap
  getty.target timers.target serial-getty@ modprobe@ user@ systemd-binfmt systemd-network-generator
  dev-hugepages.mount sys-kernel-debug.mount sys-kernel-tracing.mount`.replaceAll("\n", "");
const PROGRAMS = ["qemu-system-x86_64", "debootstrap", "mke2fs", "ssh", "apt-get"];
const CACHE = join(process.env.XDG_CACHE_HOME ?? join(homedir(), ".cache"), "mesh-30k");

/** Runs a script on the host, and rejects at its first failing command. */
export async function onHost(cwd: string, script: string): Promise<void> {
  await promisify(execFile)("bash", ["-ec", script], { cwd, maxBuffer: 2 ** 26 });
}

/** Why this host cannot build and boot the system, if it cannot. */
export function whyNoDebian(): string | undefined {
  if (process.arch !== "x64" || process.getuid?.() !== 0) return "it requires root on Debian x64";
  const missing = PROGRAMS.filter((name) => spawnSync("which", [name]).status !== 0);
  return missing.length === 0 ? undefined : `it requires ${missing.join(", ")}`;
}

/** A new directory for one machine. It is next to the cached system, because it has hard links to that. */
export function machineDirectory(): string {
  mkdirSync(CACHE, { recursive: true });
  return mkdtempSync(join(CACHE, "run-"));
}

/** Installs Debian from the mirror of the host's apt, unless it is cached. Returns its name in the cache. */
export async function cachedSystem(directory: string, packages: string): Promise<string> {
  const name = `${SUITE}-${createHash("sha256").update(packages).digest("hex").slice(0, 8)}`;
  if (existsSync(join(CACHE, name))) return name;
  await onHost(
    directory,
    `mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | head -1)
    debootstrap --variant=minbase ${SUITE} base $mirror
    # Keeps the packages from starting their servers on the host.
    printf '#!/bin/sh\\nexit 101\\n' > base/usr/sbin/policy-rc.d
    chmod +x base/usr/sbin/policy-rc.d
    DEBIAN_FRONTEND=noninteractive chroot base apt-get install -y --no-install-recommends \\
      -o Dpkg::Options::=--force-unsafe-io ${packages}
    chroot base apt-get clean
    mv base ../${name}`,
  );
  return name;
}

/** Writes `image`, `root/` with the kernel, and root's SSH `key`. The image also has the contents of `files/`. */
export async function buildImage(directory: string, hasDocker: boolean): Promise<void> {
  const packages = hasDocker ? `${PACKAGES} ${DOCKER}` : PACKAGES;
  await onHost(
    directory,
    `mkdir -p files/root/.ssh files/etc/systemd/network files/usr/bin files/usr/lib/node_modules
    # Debian's own Node is too old.
    cp "${process.execPath}" files/usr/bin/node
    cp -a "${dirname(process.execPath)}/../lib/node_modules/npm" files/usr/lib/node_modules
    for name in npm npx; do ln -s ../lib/node_modules/npm/bin/$name-cli.js files/usr/bin/$name; done
    ssh-keygen -q -t ed25519 -N '' -f key
    cp key.pub files/root/.ssh/authorized_keys
    echo small > files/etc/hostname
    echo '127.0.0.1 localhost small' > files/etc/hosts
    : > files/etc/resolv.conf
    echo '/dev/nvme0n1 / ext4 defaults 0 1' > files/etc/fstab
    # Only the machine's own card: networkd would take the containers' interfaces off their bridge.
    printf '[Match]\\nDriver=virtio_net\\n[Network]\\nDHCP=ipv4\\n' > files/etc/systemd/network/wired.network
    cp -al ../${await cachedSystem(directory, packages)} root
    # Writing through a hard link would change the cache.
    cp -al --remove-destination files/. root
    chroot root systemctl enable systemd-networkd
    chroot root systemctl mask ${MASKED}
    find root/usr/lib/systemd/system-generators -type f ! -name '*fstab*' -delete
    sed -i '/^ExecStart/s/$/ -s virtio -s net -s block/' root/usr/lib/systemd/system/systemd-udev-trigger.service
    mke2fs -q -t ext4 -d root image ${hasDocker ? "12G" : "2G"}`,
  );
}
