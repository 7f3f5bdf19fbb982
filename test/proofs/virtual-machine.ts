// An emulated machine. It reaches no network, and the host reaches it by SSH on loopback.
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePort } from "../support/nats-server.ts";
import { pause, until } from "../support/waiting.ts";

/** The proof's own limit for a boot, a command or a recovery, ms. The product keeps its default timeouts. */
export const MAX_WAIT_MS = 300_000;

const SSH = `-F none -i key -S control -o IdentityAgent=none -o BatchMode=yes -o LogLevel=ERROR
  -o UserKnownHostsFile=known-hosts -o StrictHostKeyChecking=accept-new root@127.0.0.1`;

export interface MachineSize {
  readonly cores: number;
  readonly memoryMiB: number;
  /** The limit for one command, ms. */
  readonly commandMs: number;
}

export interface Output {
  readonly isOk: boolean;
  readonly text: string;
}

const isRunning = (child?: ChildProcess): boolean =>
  child?.exitCode === null && child.signalCode === null;

async function kill(child?: ChildProcess): Promise<void> {
  if (child?.kill("SIGKILL")) await once(child, "exit");
}

export class VirtualMachine {
  readonly #directory: string;
  readonly #size: MachineSize;
  readonly #sshPort: number;
  /** The host's port for port 3000 of the guest's loopback, where the app listens. */
  readonly appPort: number;
  #qemu: ChildProcess | undefined;
  #tunnel: ChildProcess | undefined;

  private constructor(directory: string, size: MachineSize, sshPort: number, appPort: number) {
    this.#size = size;
    this.#directory = directory;
    this.#sshPort = sshPort;
    this.appPort = appPort;
  }

  /** A machine that is switched off, with the files of `buildImage` and a copy of its image as `disk`. */
  static async of(directory: string, size: MachineSize): Promise<VirtualMachine> {
    return new VirtualMachine(directory, size, await freePort(), await freePort());
  }

  async boot(): Promise<void> {
    const cwd = this.#directory;
    const { cores, memoryMiB } = this.#size;
    // The kernel has NVMe built in, so it needs no initrd.
    const options = `-accel tcg,thread=multi -cpu Nehalem -smp ${cores} -m ${memoryMiB} -nodefaults -display none -no-reboot
      -kernel root/vmlinuz -serial file:console -device virtio-rng-pci
      -drive file=disk,format=raw,if=none,id=disk -device nvme,drive=disk,serial=1
      -nic user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:${this.#sshPort}-:22`;
    // With fixed addresses, QEMU translates a library once instead of once for each process.
    const kernel =
      "root=/dev/nvme0n1 rootwait cryptomgr.notests console=ttyS0 quiet mitigations=off norandmaps";
    this.#qemu = spawn("qemu-system-x86_64", [...options.split(/\s+/), "-append", kernel], {
      cwd,
      stdio: ["ignore", "ignore", "inherit"],
    });
    rmSync(join(cwd, "control"), { force: true });
    const tunnel = `-M -N -o ConnectTimeout=20 -L 127.0.0.1:${this.appPort}:127.0.0.1:3000`;
    const isConnected = async (): Promise<boolean> => {
      await pause(500);
      if (!isRunning(this.#qemu)) throw new Error("QEMU has ended");
      if (!isRunning(this.#tunnel))
        this.#tunnel = spawn("ssh", this.#ssh(...tunnel.split(" ")), { cwd, stdio: "ignore" });
      return existsSync(join(cwd, "control"));
    };
    await until("the boot", isConnected, MAX_WAIT_MS).catch((error: Error) => {
      throw new Error(`${error.message}\n${readFileSync(join(cwd, "console"), "utf8")}`);
    });
  }

  #ssh(...words: string[]): string[] {
    return ["-p", `${this.#sshPort}`, ...SSH.split(/\s+/), ...words];
  }

  /** Runs lines in one shell as root, up to the first that fails. */
  attempt(...lines: string[]): Promise<Output> {
    const words = this.#ssh("-n", ["set -e", ...lines].join("\n"));
    const options = { cwd: this.#directory, timeout: this.#size.commandMs, maxBuffer: 2 ** 26 };
    return new Promise((resolve) => {
      execFile("ssh", words, options, (error, out, err) =>
        resolve({ isOk: error === null, text: `${out}${err}`.trim() }),
      );
    });
  }

  /** Like `attempt`, but rejects if a line fails. */
  async type(...lines: string[]): Promise<string> {
    const { isOk, text } = await this.attempt(...lines);
    if (!isOk) throw new Error(`${lines.join("; ")}: ${text}`);
    return text;
  }

  async reboot(): Promise<void> {
    // The connection may close before the command returns.
    await this.attempt("systemctl reboot");
    await until("the shutdown", () => !isRunning(this.#qemu), MAX_WAIT_MS);
    await kill(this.#tunnel);
    await this.boot();
  }

  /** Loses the guest's memory, with its page cache. Writes that have reached the virtual disk stay. */
  async cutPower(): Promise<void> {
    await kill(this.#qemu);
    await kill(this.#tunnel);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.cutPower();
  }
}
