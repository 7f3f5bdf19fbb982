// What must not pile up in a process that runs for months.
import { existsSync, readdirSync, readFileSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { MAX_LETTER_BYTES } from "../../actors/inspection/recent-letters.ts";
import { createMesh, until } from "../support/mesh.ts";
import { projectWith } from "../support/project.ts";

const CLERK = `
  export const clerk = {
    init: () => ({}),
    receive(_, text, ctx) {
      if (text === "stop") ctx.stop();
      else if (text === "emit") ctx.emit("large", "x".repeat(50_000));
      else ctx.log.info({}, text);
    },
  };`;

function optionsOfClerk() {
  const { directory } = projectWith({ "agent.js": CLERK });
  return {
    agent: join(directory, "agent.js"),
    tree: { office: { agents: { clerk: 1 } } },
    dataDir: join(directory, "data"),
    logFile: join(directory, "mesh.log"),
    log: "info",
  } as const;
}

test.runIf(existsSync("/dev/fd"))("a stop closes every file that the mesh has opened", async () => {
  const options = optionsOfClerk();
  const descriptorsAfterRun = async (): Promise<number> => {
    const mesh = await createMesh(options);
    await mesh.ask("office/clerk", "hello");
    await mesh.stop();
    return readdirSync("/dev/fd").length;
  };
  // The first run opens what Node keeps for the whole process.
  const first = await descriptorsAfterRun();
  for (let run = 0; run < 3; run++) await descriptorsAfterRun();
  await until("the descriptors are closed", () => readdirSync("/dev/fd").length <= first);
});

test("a log file that is truncated continues at its start", async () => {
  const options = optionsOfClerk();
  await using mesh = await createMesh(options);
  await mesh.ask("office/clerk", "before");
  truncateSync(options.logFile);
  await mesh.ask("office/clerk", "after");
  const lines = readFileSync(options.logFile, "utf8").trimEnd().split("\n");
  expect(lines.map((line) => JSON.parse(line).msg).join()).toMatch(/^(?!.*before).*after/);
});

test("large dead letters are all counted, and only the newest are kept", async () => {
  await using mesh = await createMesh({ ...optionsOfClerk(), dataDir: undefined });
  await mesh.ask("office/clerk", "stop");
  const text = "x".repeat(50_000);
  for (let i = 1; i <= 500; i++) {
    const listed = new Promise((resolve) => {
      const off = mesh.on("deadLetter", () => resolve(off()));
    });
    await mesh.tell("office/clerk", { i, text });
    await listed;
  }
  const kept = mesh.deadLetters.list({ limit: 500 });
  expect(kept.length * text.length).toBeLessThanOrEqual(MAX_LETTER_BYTES);
  expect(kept[0].message).toEqual({ i: 500, text });
  expect(mesh.deadLetters.summary().total.stopped).toBe(500);
});

test("large events that have no listener are kept only up to 16 MiB", async () => {
  await using mesh = await createMesh({ ...optionsOfClerk(), dataDir: undefined });
  for (let i = 0; i < 400; i++) await mesh.ask("office/clerk", "emit");
  let heard = 0;
  mesh.on("emit", () => heard++);
  await until("the kept events arrive", () => heard > 300);
  expect(heard * 50_000).toBeLessThan(17 * 2 ** 20);
});
