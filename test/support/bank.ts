// Runs transfers in processes of `bank-process.mjs`, and checks the accounts against what was acknowledged.

import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { pause, until } from "./mesh.ts";

/** More than a mesh with `maxActive: 16` has rows for. */
const ACCOUNTS = 60;
const PATIENCE_MS = 90_000;
/** The errors after which a call may or may not have run. */
const UNCERTAIN = ["MESH_TIMEOUT", "MESH_CALL_UNCERTAIN"];

export class Bank {
  /** By transfer. */
  outcomes = new Map();
  acknowledged = 0;
  #firstId = 0;

  #onEnd;

  /** `onEnd` registers a clean-up. */
  constructor(onEnd) {
    this.#onEnd = onEnd;
  }

  /** Starts a process with these options of `createMesh`, whose clocks are `apartMs` ahead. */
  async start({ apartMs, ...options }, program = new URL("./bank-process.mjs", import.meta.url)) {
    const child = fork(program, [JSON.stringify(options)], {
      execArgv: [],
      ...(apartMs && {
        env: {
          ...process.env,
          NODE_OPTIONS: `--import ${new URL("./clock-apart.mjs", import.meta.url)}`,
          CLOCK_APART_MS: String(apartMs),
        },
      }),
    });
    this.#onEnd(() => void child.kill("SIGKILL"));
    const closed = once(child, "close");
    const waiting = [];
    const answer = () => new Promise((resolve, reject) => waiting.push({ resolve, reject }));
    child.on("exit", () => {
      for (const { reject } of waiting) reject(new Error("the bank's process has ended"));
    });
    child.on("message", ({ id, value, error, transfer, outcome }) => {
      if (transfer !== undefined) this.outcomes.set(transfer, outcome);
      else if (error === undefined) waiting[id].resolve(value);
      else waiting[id].reject(new Error(error));
      if (outcome === "acknowledged") this.acknowledged++;
    });
    await answer();
    const ask = (action, ...args) => {
      const id = waiting.length;
      child.send({ id, action, args }, (error) => error && waiting[id].reject(error));
      return answer();
    };
    const kill = async () => {
      child.kill("SIGKILL");
      await closed;
    };
    const transfer = () => {
      this.#firstId += 1_000_000;
      return ask("transfer", this.#firstId, ACCOUNTS);
    };
    return { ask, kill, transfer, signal: (signal) => child.kill(signal) };
  }

  /** Waits for this many further acknowledgements. */
  progress(count = 100) {
    const wanted = this.acknowledged + count;
    return until("transfers go on", () => this.acknowledged >= wanted, PATIENCE_MS);
  }

  /** Every acknowledged transfer took effect once, no refused one did, and any other did wholly or not at all. */
  async audit(node, alsoExpected = [], outcomes = this.outcomes) {
    const idsWith = (wanted) => [...outcomes].flatMap(([id, got]) => (got === wanted ? id : []));
    const endMs = performance.now() + PATIENCE_MS / 2;
    let faults = {};
    for (;;) {
      const accounts = await node.ask("read", ACCOUNTS);
      const [sent, received] = ["sent", "received"].map((list) => accounts.flatMap((a) => a[list]));
      const [debited, credited] = [new Set(sent), new Set(received)];
      faults = {
        lost: idsWith("acknowledged").filter((id) => !debited.has(id)),
        notCredited: sent.filter((id) => !credited.has(id)),
        notDebited: received.filter((id) => !debited.has(id)),
        stillScheduled: accounts.filter(({ scheduled }) => scheduled > 0),
        refused: idsWith("REFUSED").filter((id) => debited.has(id)),
        debitedTwice: sent.filter((id, i) => sent.indexOf(id) !== i),
        creditedTwice: received.filter((id, i) => received.indexOf(id) !== i),
      };
      // One-way and scheduled calls may still be on their way.
      if (Object.values(faults).flat().length === 0 || performance.now() > endMs) break;
      await pause(200);
    }
    assert.deepEqual(
      Object.entries(faults).filter(([, ids]) => ids.length > 0),
      [],
    );
    const expected = ["acknowledged", "REFUSED", ...UNCERTAIN, ...alsoExpected];
    assert.deepEqual(
      [...new Set(outcomes.values())].filter((got) => !expected.includes(got)),
      [],
    );
  }
}
