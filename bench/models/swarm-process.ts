// Has every agent of a mesh ask a model once, in a fresh process, and answers with the time that took, ms.
import assert from "node:assert/strict";
import { createMesh } from "../../index.ts";
import { answer, question } from "../harness/processes.ts";
import { moduleUrl } from "../harness/threads.ts";

/** The size of the swarm, and its endpoint. */
export interface SwarmQuestion {
  readonly agents: number;
  readonly url: string;
  readonly model?: string;
  /** The number of the first agent, which is part of its prompt. */
  readonly first?: number;
}

const { agents, url, model = "mock", first = 0 } = question<SwarmQuestion>();
const kinds = moduleUrl("models/swarm-kinds");
const mesh = await createMesh({ kinds, llm: { url, model }, log: "silent" });
await Promise.all(
  Array.from({ length: agents }, (_, i) => mesh.get("voter", `${first + i}`).join()),
);
const { ready, elapsedMs } = await mesh.all("voter").vote();
await mesh.stop();
assert.equal(ready, agents);
answer(elapsedMs);
