import { expect, test } from "vitest";
import { unknownOptions } from "./unknown-options.ts";

test.each([
  [{ worker: 2 }, '"worker"; did you mean "workers"?'],
  [{ sectors: 2 }, '"sectors"; did you mean "topology.sectors"?'],
  [{ heartbeat: 2 }, 'did you mean "heartbeatMs"?'],
  [{ logLevel: "info" }, 'did you mean "log'],
  [{ topology: { agents: 10 } }, '"topology.agents"; did you mean "topology.total"?'],
  [{ topology: { clusters: 10 } }, 'did you mean "topology.clustersPerSector"?'],
  [{ supervision: { intensity: { maxRestart: 1 } } }, '"supervision.intensity.maxRestarts"?'],
  [{ mailbox: { constructor: 1 } }, "known options: maxMessages, maxBytes, overflow"],
])("%j is reported with what was probably meant", (options, text) => {
  expect(unknownOptions(options)).toEqual([expect.stringContaining(text)]);
});

test("known options, and whatever is inside the user's own, are not reported", () => {
  const options = {
    agent: { http: {} },
    agentOptions: { a: 1 },
    store: "postgres://",
    watch: true,
  };
  expect(unknownOptions(options)).toEqual([]);
});
