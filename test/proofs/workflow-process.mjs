// A node with the kinds of `workflow-kinds.mjs`, in a process that `workflow-nodes.ts` can kill.
import { createMesh } from "../../dist/index.js";
import { answerRequests } from "../support/answer-requests.mjs";

const { effects, ...options } = JSON.parse(process.argv[2]);
process.env.WORKFLOW_EFFECTS = effects;
const kinds = new URL("../agents/workflow-kinds.mjs", import.meta.url);
const mesh = await createMesh({ ...options, kinds, log: "silent", maxActive: 600 });

const actions = {
  call: (name, action, args, options) => mesh.named.call(name, action, args, options),
  runs: () => mesh.named.runs.list({ limit: 10_000 }),
  replay: () => mesh.deadLetters.replayAll({ reason: "refused" }),
  letters: () =>
    mesh.deadLetters
      .list({ limit: 10_000 })
      .filter(({ node }) => node === options.nodes.name)
      .map(({ target }) => target),
  sectors: () => mesh.nodes.status().nodes.find(({ here }) => here)?.sectors,
};

answerRequests(actions);
