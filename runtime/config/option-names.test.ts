import { expect, test } from "vitest";
import { knownMeshOptions } from "./option-names.ts";

test.each([
  [{ worker: 2 }, '"worker"; did you mean "workers"?'],
  [{ sectors: 2 }, '"sectors"; did you mean "topology.sectors"?'],
  [{ heartbeat: 2 }, 'did you mean "heartbeatMs"?'],
  [{ logLevel: "info" }, 'did you mean "log'],
  [{ topology: { agents: 10 } }, 'topology: unknown option "agents"; did you mean "total"?'],
  [{ topology: { clusters: 10 } }, 'did you mean "clustersPerSector"?'],
  [
    { supervision: { intensity: { maxRestart: 1 } } },
    'supervision.intensity: unknown option "maxRestart"; did you mean "maxRestarts"?',
  ],
  [{ mailbox: { constructor: 1 } }, "expected one of maxMessages, maxBytes, overflow"],
  [{ data: "d" }, 'did you mean "dataDir"?'],
  [{ values: "exact" }, 'unknown option "values"; remove it'],
  [{ heartbeatMs: null }, "heartbeatMs: expected a value"],
  [{ nodes: { tls: { cert: null } } }, "nodes.tls.cert: expected a value"],
])("%j is refused with what was probably meant", (options, text) => {
  expect(() => knownMeshOptions(options)).toThrow(text);
});

test("known options, and whatever is inside the user's own, pass unchanged", () => {
  const options = {
    agent: { http: {} },
    agentOptions: { a: 1 },
    store: "postgres://",
    watch: true,
  };
  expect(knownMeshOptions(options)).toBe(options);
});

test("inherited options and getters become plain, at every depth", () => {
  class Limits {
    #most = 5;
    get maxMessages() {
      return this.#most;
    }
  }
  const options = Object.assign(Object.create({ dataDir: "d" }), { mailbox: new Limits() });
  expect(knownMeshOptions(options)).toStrictEqual({ dataDir: "d", mailbox: { maxMessages: 5 } });
});
