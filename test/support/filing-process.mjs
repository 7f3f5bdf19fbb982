// A mesh or node with the kinds of `filing-kinds.mjs`, in a process that a test can kill.
import { createMesh } from "../../dist/index.js";
import { answerRequests } from "./answer-requests.mjs";

const { outage, ...options } = JSON.parse(process.argv[2]);
process.env.FILING_OUTAGE = outage;
const kinds = new URL("../agents/filing-kinds.mjs", import.meta.url);
const mesh = await createMesh({ ...options, kinds, log: "silent", maxActive: 600 });

answerRequests({
  async send(keys, count, length) {
    for (let number = 0; number < count; number++) {
      const key = keys[number % keys.length];
      await mesh.get("archive", key, { oneWay: true }).file(number, "x".repeat(length));
    }
  },
  filed: (keys) => Promise.all(keys.map((key) => mesh.get("archive", key).filed())),
  failedCalls: (of) => mesh.deadLetters.summary(of).failedCalls,
  replay: (filter) => mesh.deadLetters.replayAll(filter),
  discard: (filter) => mesh.deadLetters.discard(filter),
  flush: () => mesh.journal.flushed(),
  sectors: () => mesh.nodes.status().nodes.find(({ here }) => here)?.sectors,
});
