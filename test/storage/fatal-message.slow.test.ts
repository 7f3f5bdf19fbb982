// A durable message that ends the whole process, as a native library's crash does.
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { temporaryDirectory } from "../support/named.ts";

const PACKAGE = new URL("../../dist/index.js", import.meta.url);

const AGENT = `export default {
  init: () => ({ read: [] }),
  receive(state, file) {
    if (file === "bad") process.kill(process.pid, "SIGKILL");
    if (file !== "list") state.read.push(file);
    return { state: 1, value: state.read };
  },
  snapshot: (state) => state,
  restore: (state) => state,
};`;

const APP = `import { createMesh } from "${PACKAGE}";
const topology = { sectors: 1, clustersPerSector: 1, agentsPerCluster: 1 };
const mesh = await createMesh({ agent: "./agent.mjs", topology, dataDir: "data", workers: 1, log: "silent" });
if (process.argv[2] === "0") await Promise.all(["bad", "good"].map((file) => mesh.tell(0, file, { durable: true })));
const { value } = await mesh.ask(0, "list", { timeoutMs: 60_000 });
while (mesh.deadLetters.list().length === 0) await new Promise((resolve) => setTimeout(resolve, 10));
console.log(JSON.stringify([value, mesh.deadLetters.list().map(({ reason, message }) => [reason, message])]));
await mesh.stop();`;

test("becomes poison, and the message that only waited behind it is handled", () => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "agent.mjs"), AGENT);
  writeFileSync(join(cwd, "app.mjs"), APP);
  const start = (number) =>
    spawnSync(process.execPath, ["app.mjs", `${number}`], { cwd, timeout: 60_000 });
  // The first death counts no attempt, because nothing shows which turn was open.
  for (let number = 0; number < 4; number++) expect(start(number).signal).toBe("SIGKILL");
  expect(JSON.parse(String(start(4).stdout))).toEqual([["good"], [["poison", "bad"]]]);
});

/** Its continuation ends the process or the worker, long after the turn is on disk. */
const LATE_AGENT = `import { later, ready } from "${PACKAGE}";
const END = { process: () => process.kill(process.pid, "SIGKILL"), worker: () => process.exit(1) };
export default {
  init: () => ({}),
  receive: (_, file, ctx) => (file === "bad" ? later(ctx.timers.sleep(300).then(END[process.env.ENDS])) : ready([])),
};`;

test.each([
  ["process", 4],
  ["worker", 0],
])("whose later ends the %s becomes poison", (ENDS, deaths) => {
  const cwd = temporaryDirectory();
  writeFileSync(join(cwd, "agent.mjs"), LATE_AGENT);
  writeFileSync(join(cwd, "app.mjs"), APP);
  const options = { cwd, env: { ...process.env, ENDS }, timeout: 60_000 };
  const start = (number) => spawnSync(process.execPath, ["app.mjs", `${number}`], options);
  let last = start(0);
  for (let number = 1; number <= deaths && last.signal === "SIGKILL"; number++)
    last = start(number);
  expect(String(last.stdout), String(last.stderr)).toBe('[[],[["poison","bad"]]]\n');
});

/** Each upload goes to an intake, which passes it on to the decoder in its cluster. `STAGE` says which one dies of a bad upload. */
const PIPELINE = `import { defineAgent, ready } from "${PACKAGE}";
const stored = { snapshot: (state) => state, restore: (state) => state };
function read(stage, upload) {
  if (upload === "bad" && process.env.STAGE === stage) process.kill(process.pid, "SIGKILL");
}
export const decoder = defineAgent({
  init: () => ({ decoded: 0 }),
  receive(state, upload) {
    read("decoder", upload);
    return ready(upload === "count" ? state.decoded : ++state.decoded);
  },
  ...stored,
});
export const intake = defineAgent({
  init: () => ({ uploads: 0 }),
  receive(state, upload, ctx) {
    if (process.env.STAGE === "none") return ctx.timers.sleep(3_600_000);
    read("intake", upload);
    state.uploads++;
    ctx.tell(ctx.find(decoder), upload);
  },
  ...stored,
});`;

const UPLOADS = 200;
const PIPELINE_APP = `import { createMesh } from "${PACKAGE}";
const tree = { office: { clusters: 2, agents: { intake: 1, decoder: 1 } } };
const mesh = await createMesh({ agent: "./agent.mjs", tree, dataDir: "data", workers: 2, log: "silent" });
if (process.env.STAGE === "none") {
  const uploads = Array.from({ length: ${UPLOADS} }, (_, i) => (i === ${UPLOADS / 2} ? "bad" : i));
  await Promise.all(uploads.map((upload, i) => mesh.tell(mesh.select("intake")[i % 2], upload, { durable: true })));
  process.kill(process.pid, "SIGKILL");
}
let decoded = 0;
while (mesh.deadLetters.list().length === 0 || decoded + mesh.deadLetters.list().length < ${UPLOADS}) {
  await new Promise((resolve) => setTimeout(resolve, 10));
  const answers = await Promise.all(mesh.select("decoder").map((each) => mesh.ask(each, "count", { timeoutMs: 60_000 })));
  decoded = answers[0].value + answers[1].value;
}
console.log(JSON.stringify([decoded, mesh.deadLetters.list().map(({ reason, message }) => [reason, message])]));
await mesh.stop();`;

test.each(["intake", "decoder"])(
  "in the %s becomes poison alone, although each death undoes the turns of other messages too",
  (stage) => {
    const cwd = temporaryDirectory();
    writeFileSync(join(cwd, "agent.mjs"), PIPELINE);
    writeFileSync(join(cwd, "app.mjs"), PIPELINE_APP);
    const start = (STAGE: string) =>
      spawnSync(process.execPath, ["app.mjs"], {
        cwd,
        env: { ...process.env, STAGE },
        timeout: 60_000,
      });
    let last = start("none");
    // At most four deaths in the first stage, and then three if the tell has reached the disk.
    for (let starts = 0; starts < 8 && last.signal === "SIGKILL"; starts++) last = start(stage);
    expect(String(last.stdout), String(last.stderr)).toBe(`[${UPLOADS - 1},[["poison","bad"]]]\n`);
  },
  240_000,
);
