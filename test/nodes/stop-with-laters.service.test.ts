// A node stops gracefully while its agent owes answers of `later`.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished } from "vitest";
import { agentModule, createMesh, until } from "../support/mesh.ts";
import { temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { testWith } from "../support/programs.ts";

const FOREMAN = "office/foreman";
/** Longer than the test may take, so that a stop which waits for a limit fails it. */
const LONG_MS = 600_000;

testWith("nats-server").each(["a task", "an ask to the other node"])(
  "the answer of %s reaches a draining agent",
  async (kind) => {
    const server = await NatsServer.start();
    onTestFinished(() => server.stop());
    let begun = 0;
    const start = async (name) => {
      const mesh = await createMesh({
        agent: agentModule("delegating"),
        tree: { office: { agents: { foreman: 1 } }, pool: { clusters: 3, agents: { crunch: 1 } } },
        workers: 1,
        log: "silent",
        nodes: {
          join: server.url,
          name,
          expected: 2,
          secret: "what the nodes of this test share",
          drainMs: LONG_MS,
        },
      });
      mesh.on("emit", () => begun++);
      onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
      return mesh;
    };
    const meshes = await Promise.all([start("a"), start("b")]);
    const hostOf = (agent) => meshes[0].nodes.hostOf(agent);
    const far = await until("a worker on the other node", () =>
      [1, 2, 3]
        .map((n) => `pool-${n}/crunch`)
        .find((each) => hostOf(each) && hostOf(FOREMAN) && hostOf(each) !== hostOf(FOREMAN)),
    );
    const [own, other] = hostOf(FOREMAN) === "a" ? meshes : meshes.toReversed();
    const releaseFile = join(temporaryDirectory(), "release");
    const to = kind === "a task" ? undefined : far;
    const answer = other.ask(FOREMAN, { to, releaseFile }, { timeoutMs: 100_000 });
    await until("the work", () => begun > 0);
    const stopped = own.stop({ deadlineMs: LONG_MS });
    // The sectors begin to leave meanwhile. An earlier release would only test less.
    await sleep(1000);
    writeFileSync(releaseFile, "");
    expect(await answer).toEqual({ state: 1, value: "done" });
    await stopped;
  },
);
