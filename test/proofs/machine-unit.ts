// A systemd unit of the deployment page on the virtual machine, and the faults that both units suffer.
import assert from "node:assert/strict";
import { consoleOf } from "../support/snippets.ts";
import { pause, until } from "../support/waiting.ts";
import { MAX_WAIT_MS, type Output, type VirtualMachine } from "./virtual-machine.ts";

/** A fault, and a function that injects it and rejects if a check fails. */
export type MachineStep = readonly [string, () => Promise<{ count: string; outcome: string }>];

/** The commands of a snippet of the deployment page. `journalctl -f` would never end. */
export function pageLines(beginning: string): string[] {
  const { typed } = consoleOf("docs/deployment.md", beginning);
  return typed.map((line) => line.replace(/^(journalctl .*) -f$/, "$1"));
}

export class MachineUnit {
  readonly #machine: VirtualMachine;
  readonly #name: string;
  readonly #user: string;

  constructor(machine: VirtualMachine, name: string, user: string) {
    this.#machine = machine;
    this.#name = name;
    this.#user = user;
  }

  /** Runs a command of mesh-30k as the unit's user. It skips npx, which is slow under emulation. */
  command(words: string): Promise<Output> {
    return this.#machine.attempt(
      `cd /opt/${this.#user}`,
      `sudo -u ${this.#user} node_modules/.bin/mesh-30k ${words} --data /var/lib/${this.#name}/data`,
    );
  }

  /** Repeats a command until its output is accepted. */
  async shows(words: string, accepts: (text: string) => boolean): Promise<void> {
    let text = "";
    const probe = async (): Promise<boolean> => {
      ({ text } = await this.command(words));
      return accepts(text);
    };
    await until(words, probe, MAX_WAIT_MS).catch(() => assert.fail(`${words} shows: ${text}`));
  }

  #property(name: string): Promise<string> {
    return this.#machine.type(`systemctl show -P ${name} ${this.#name}`);
  }

  /** Waits until the unit is ready, or has had to restart. */
  async triedToStart(): Promise<void> {
    const probe = async (): Promise<boolean> => {
      await pause(2000);
      const state = await this.#property("ActiveState");
      return /^(active|failed)$/.test(state) || (await this.#property("NRestarts")) !== "0";
    };
    await until(`the start of ${this.#name}`, probe, MAX_WAIT_MS);
  }

  /** Fails if the unit is down or has crashed since the boot, which a restart would otherwise hide. */
  async mustRun(): Promise<void> {
    await this.triedToStart();
    assert.equal(await this.#property("NRestarts"), "0", `${this.#name} has crashed`);
    assert.equal(await this.#property("ActiveState"), "active");
  }

  /** The time of the last start, and the memory since then. */
  async usage(): Promise<string> {
    const read = async (name: string): Promise<number> => Number(await this.#property(name));
    const mib = async (name: string): Promise<number> => Math.round((await read(name)) / 2 ** 20);
    const readyUs = await read("ActiveEnterTimestampMonotonic");
    const seconds = Math.round((readyUs - (await read("ExecMainStartTimestampMonotonic"))) / 1e6);
    return `ready in ${seconds} s; at most ${await mib("MemoryPeak")} of ${await mib("MemoryMax")} MiB`;
  }

  /** Types the snippet that installs the unit. Before the start, it sets the page's limit for a machine with 1 GB. */
  async install(beginning: string): Promise<void> {
    const limit = `sudo systemctl set-property ${this.#name} MemoryMax=600M`;
    const lines = pageLines(beginning);
    await this.#machine.type(
      ...lines.flatMap((line) => (/ --now /.test(line) ? [limit, line] : line)),
    );
    assert.equal(Number(await this.#property("MemoryMax")), 600 * 2 ** 20);
  }

  async reboot(): Promise<void> {
    await this.#machine.reboot();
    const log = await this.#machine.type(`journalctl -b -1 -u ${this.#name} -o cat _PID=1`);
    assert.match(log, /Deactivated successfully/);
    assert.doesNotMatch(log, /Failed with result/);
    await this.mustRun();
  }

  async cutPower(): Promise<void> {
    // The control: a cut that kept this write could not show a missing sync either.
    await this.#machine.type("echo kept > $(mktemp /root/unsynced.XXXXXX)");
    await this.#machine.cutPower();
    await this.#machine.boot();
    const kept = await this.#machine.type("find /root -maxdepth 1 -name 'unsynced.*' -size +0");
    assert.equal(kept, "", "the power cut has kept a write that was not synced");
    await this.mustRun();
  }

  /** Fills the only disk as root, so the blocks that ext4 reserves are taken too. */
  async fillDisk(): Promise<void> {
    const { text } = await this.#machine.attempt(
      "fallocate -l 2G /filler || true",
      "sync",
      "cat /dev/zero >> /filler",
    );
    assert.match(text, /cat: .*No space left/);
  }

  async freeDisk(): Promise<void> {
    await this.#machine.type("rm /filler", "sync");
  }

  async checkFiles(): Promise<void> {
    const { isOk, text } = await this.command("check");
    assert(isOk, text);
  }
}
