// What `restore` starts at a reload replaces what the earlier version had started: children, timers and loops of tells.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { call, createMesh, until } from "../support/mesh.ts";

const SITE = "depot/site-1";

/** A site that spawns a child for each stored name; "" is a child without a name. `restore` is the code of that hook. */
function source(version: number, restore = "begin"): string {
  return `
    const child = { init: () => ({}), receive: () => ({ state: 1, value: ${version} }) };
    function spawn(ctx, name) {
      ctx.watch(ctx.spawn(child, name === "" ? {} : { name }));
    }
    function begin(names, ctx) {
      for (const name of names) spawn(ctx, name);
      ctx.tell(ctx.self, "poll");
      return { names, loops: 0, terminated: 0, isEnding: false };
    }
    export const site = {
      init: (ctx) => begin(["first"], ctx),
      snapshot: ({ names }) => names,
      restore: ${restore},
      signal: (state) => void state.terminated++,
      async receive(state, message, ctx) {
        if (message === "poll" && state.isEnding) state.loops++;
        else if (message === "poll") {
          await ctx.timers.sleep(2);
          ctx.tell(ctx.self, "poll");
        } else if (message === "end") state.isEnding = true;
        else if (message === "fail" && ${version} === 2) throw new Error("a bad release");
        else if (message.add !== undefined) state.names.push(message.add);
        const name = message.add ?? message.job;
        if (name !== undefined) spawn(ctx, name);
        return { state: 1, value: state };
      },
    };`;
}

async function start() {
  const directory = mkdtempSync(join(tmpdir(), "mesh-starts-"));
  const file = join(directory, "depot.mjs");
  writeFileSync(file, source(1));
  const tree = { depot: { agents: { site: 2 } } };
  const mesh = await createMesh({
    agent: file,
    tree,
    workers: 1,
    log: "silent",
    dataDir: join(directory, "data"),
  });
  onTestFinished(async () => {
    await mesh.stop({ deadlineMs: 0 });
    rmSync(directory, { recursive: true, force: true });
  });
  for (const message of [{ add: "second" }, { add: "" }, { job: "job" }])
    await call(mesh, SITE, message);

  function reload(restore?: string, windowMs = 0) {
    writeFileSync(file, source(2, restore));
    return mesh.reload("depot.mjs", { windowMs });
  }
  /** The name and version of each child. Also checks that one loop runs, and that the site has heard of no end. */
  async function children(): Promise<string[]> {
    // A turn that is open at the reload is followed by the switch, so this is handled by the version that stays.
    await call(mesh, SITE, "end");
    await call(mesh, SITE, "read");
    expect(await call(mesh, SITE, "read")).toMatchObject({ loops: 1, terminated: 0 });
    const listed = (await mesh.inspect(SITE)).children?.listed ?? [];
    const described = listed.map(
      async ({ address }) =>
        `${address.split("/")[1] ?? "unnamed"} ${await call(mesh, address, {})}`,
    );
    return (await Promise.all(described)).sort();
  }
  return { mesh, reload, children };
}

test.each([
  ["a synchronous", "begin"],
  ["an asynchronous", "(names, ctx) => ctx.timers.sleep(5).then(() => begin(names, ctx))"],
])(
  "%s restore replaces the children that it spawns again, and keeps a handler's other ones",
  async (_, restore) => {
    const { reload, children } = await start();
    await reload(restore);
    expect(await children()).toEqual(["first 2", "job 1", "second 2", "unnamed 2"]);
  },
);

test("a restore that spawns nothing keeps all children", async () => {
  const { reload, children } = await start();
  await reload("(names, ctx) => ({ ...begin([], ctx), names })");
  expect(await children()).toEqual(["first 1", "job 1", "second 1", "unnamed 1"]);
});

test("a restore that throws leaves none of its children", async () => {
  const { mesh, reload, children } = await start();
  // Without their loops the sites are idle, so they switch together.
  for (const site of [SITE, "depot/site-2"]) {
    await call(mesh, site, "end");
    await until("its loop's end", async () => Object(await call(mesh, site, "read")).loops === 1);
  }
  const restore = `(names, ctx) => {
    for (const name of names) spawn(ctx, name);
    if (names.length === 1) throw new Error("the second site cannot be restored");
    return { names };
  }`;
  expect(await reload(restore)).toMatchObject([{ outcome: "reverted" }]);
  expect(await children()).toEqual(["first 1", "job 1", "second 1", "unnamed 1"]);
});

test("a rollback replaces the children of the rejected version", async () => {
  const { mesh, reload, children } = await start();
  const restore = '(names, ctx) => (spawn(ctx, "extra"), begin(names, ctx))';
  const reloaded = reload(restore, 600_000).catch((error) => error);
  const hasSwitched = async () =>
    JSON.stringify((await mesh.inspect(SITE)).children).includes("/extra");
  await until("the switch", hasSwitched);
  await until("the failure", () =>
    call(mesh, "depot/site-2", "fail").then(
      () => false,
      () => true,
    ),
  );
  await reloaded;
  expect(await children()).toEqual(["first 1", "job 1", "second 1", "unnamed 1"]);
});
