// The mistakes that fail a run, those that cause a warning, and `strict`.
import { randomUUID } from "node:crypto";
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { defineKind, event, refuse, signal } from "../../dist/index.js";
import { testMesh } from "../../dist/testing/index.js";
import { account, down } from "../support/runs.ts";

const DAY_MS = 86_400_000;

const kindsOf = (work, definition = {}) => ({
  account,
  job: defineKind({
    state: () => ({ status: "new", note: "" }),
    index: ({ status }) => ({ status }),
    events: { said: event() },
    signals: { go: signal() },
    ...definition,
    actions: { work, note: (ctx) => ctx.state.note, ...definition.actions },
  }),
});

/** A mesh that logs warnings, and their codes so far. */
async function logging(kinds, options = {}) {
  const mesh = await testMesh({ kinds, workers: 1, ...options });
  onTestFinished(() => mesh.stop());
  return { mesh, codes: () => JSON.stringify(mesh.logs()).match(/MESH_\w+/g) ?? [] };
}

async function play(mesh, key = "a") {
  await mesh.get("job", key, { oneWay: true }).work();
  await mesh.get("job", key).go().catch(String);
  await mesh.advance(5000);
}

const waitAfter = (change) => async (ctx) => {
  await change(ctx);
  await ctx.sleep(3000);
};

const MISTAKES = [
  ["MESH_HELD_BACK", "the new status", waitAfter((ctx) => (ctx.state.status = "waiting"))],
  ["MESH_HELD_BACK", "the event said", waitAfter((ctx) => ctx.emit("said"))],
  [
    "MESH_HELD_BACK",
    "call of account:b",
    waitAfter((ctx) => ctx.get(account, "b", { oneWay: true }).debit(1)),
  ],
  ["MESH_REPLAY_DIFFERS", "changed note", waitAfter((ctx) => (ctx.state.note = randomUUID()))],
  [
    "MESH_REPLAY_DIFFERS",
    'call "account:b.debit" with other arguments',
    async (ctx) => {
      await ctx.get(account, "b").debit(1, randomUUID());
      await ctx.sleep(2000);
    },
  ],
];

const send = async (ctx) => ctx.get(account, "b", { oneWay: true }).debit(1);
const REFUSED = [
  ["DECLINED", "no money", (ctx) => ctx.step("pay", async () => refuse("DECLINED", "no money"))],
  ["MESH_DELAY_IS_DATE", "schedule.at", (ctx) => ctx.schedule.after(ctx.now() + 60_000, "note")],
  [
    "MESH_INVALID_OPTION",
    "subtract ctx.now()",
    (ctx) => ctx.receive("go", { timeoutMs: ctx.now() + 60_000 }),
  ],
  ["MESH_STEP_NOT_AWAITED", 'step "mail"', (ctx) => void ctx.step("mail", () => {})],
  [
    "MESH_STEP_NOT_AWAITED",
    'step "mail 1"',
    (ctx) => [1, 2].forEach(async (to) => void (await ctx.step(`mail ${to}`, () => {}))),
  ],
  ["MESH_STEP_NOT_AWAITED", 'signal "go"', (ctx) => void ctx.receive("go")],
  [
    "MESH_STEP_NOT_AWAITED",
    'signal "go", so it has not waited',
    async (ctx) => {
      ctx.receive(["go"]);
      await ctx.step("pay", () => {});
    },
  ],
  ["MESH_HELD_BACK", "call of account:b", (ctx) => send(ctx).then(() => ctx.receive("go"))],
  [
    "MESH_HELD_BACK",
    "await that call",
    async (ctx) => {
      send(ctx);
      await Promise.all([ctx.sleep(60_000), ctx.step("mail", () => ctx.sleep(100))]);
    },
  ],
];

test.each(REFUSED)("%s fails the call at once, and names %s", async (code, subject, work) => {
  const noted = async (ctx) => {
    await work(ctx);
    ctx.state.note = "done";
  };
  const { mesh } = await logging(kindsOf(noted), { log: "silent" });
  const error = { code, message: expect.stringContaining(subject) };
  await expect(mesh.get("job", "a", { timeoutMs: 1000 }).work()).rejects.toMatchObject(error);
  await mesh.advance(DAY_MS);
  expect(await mesh.get("job", "a").note()).toBe("");
});

test.each([false, true])(
  "an action may leave a step behind that has begun; with a crash: %s",
  async (crashes) => {
    const { mesh } = await logging(
      kindsOf(async (ctx) => {
        const price = ctx.step("price", () => ctx.sleep(DAY_MS));
        const stock = await ctx.step("stock", () => ctx.sleep(5000).then(() => 0));
        ctx.state.note = stock === 0 ? "sold out" : await price;
      }),
      { log: "silent" },
    );
    await mesh.get("job", "a", { oneWay: true }).work();
    await mesh.advance(2000);
    if (crashes) await mesh.crash();
    await mesh.advance(10_000);
    expect(await mesh.get("job", "a").note()).toBe("sold out");
  },
);

test.each([
  ["a short sleep", (ctx) => ctx.sleep(59_000)],
  ["a look for a signal", (ctx) => ctx.receive("go", { timeoutMs: 0 })],
  [
    "a receive that has lost a race before it expires",
    async (ctx) => {
      await Promise.race([ctx.receive("go", { timeoutMs: 2000 }), ctx.sleep(1000)]);
      await ctx.sleep(5000);
    },
  ],
  [
    "a long timeout",
    (ctx) => Promise.race([ctx.step("pay", () => ctx.sleep(10)), ctx.sleep(DAY_MS)]),
  ],
  [
    "a long back-off",
    (ctx) =>
      ctx.step("pay", ({ attempt }) => attempt < 2 && down(), { attempts: 2, backoffMs: 600_000 }),
  ],
])("a run may hold back a one-way call through %s", async (_, wait) => {
  const { mesh } = await logging(
    kindsOf((ctx) => send(ctx).then(() => wait(ctx))),
    { log: "silent" },
  );
  await mesh.get("job", "a", { oneWay: true }).work();
  await mesh.advance(DAY_MS);
  expect(await mesh.get("account", "b").balance()).toBe(99);
});

describe.each([
  ["call of account:b", send],
  ["the event said", async (ctx) => ctx.emit("said")],
])("a run that holds back %s", (subject, ask) => {
  const REACTIONS = {
    "changes its state": (ctx) => (ctx.state.note = "expired"),
    refuses: () => refuse("EXPIRED"),
    "calls another agent": (ctx) => ctx.get(account, "b").debit(50),
  };
  async function waiting(react) {
    const work = async (ctx) => {
      await ask(ctx);
      if (await ctx.receive("go", { timeoutMs: DAY_MS })) ctx.state.note = "approved";
      else return react(ctx);
    };
    const { mesh } = await logging(kindsOf(work), { log: "silent" });
    await mesh.get("job", "a", { oneWay: true }).work();
    await mesh.advance(DAY_MS / 2);
    return mesh;
  }

  test.each(Object.keys(REACTIONS))(
    "fails when its receive expires, before it %s",
    async (name) => {
      const mesh = await waiting(REACTIONS[name]);
      await mesh.advance(DAY_MS);
      expect(await mesh.named.runs.list()).toMatchObject([
        { status: "failed", error: expect.stringMatching(`in vain.*${subject}`) },
      ]);
      const [note, balance] = [mesh.get("job", "a").note(), mesh.get("account", "b").balance()];
      expect([await note, await balance]).toEqual(["", 100]);
    },
  );

  test("finishes if its signal comes", async () => {
    const mesh = await waiting(REACTIONS.refuses);
    await mesh.get("job", "a").go();
    await mesh.advance(DAY_MS);
    expect(await mesh.get("job", "a").note()).toBe("approved");
  });
});

describe.each(MISTAKES)("%s names %s", (code, subject, work) => {
  test("and fails a strict test once, even if the log is silent", async () => {
    const mesh = await testMesh({ kinds: kindsOf(work), strict: true, log: "silent" });
    const message = expect.stringMatching(new RegExp(`^job\\.work .*${subject}`));
    await mesh.get("job", "a", { oneWay: true }).work();
    await expect(mesh.advance(5000)).rejects.toMatchObject({ code, message });
    await mesh.stop();
  });
});

test("a warning is logged once for all agents, and changes no result", async () => {
  const { mesh, codes } = await logging(kindsOf(MISTAKES[0][2], { idleMs: 1000 }));
  for (const key of ["a", "b"]) await mesh.get("job", key, { oneWay: true }).work();
  await mesh.advance(5000);
  expect([codes(), await mesh.named.runs.list()]).toEqual([["MESH_HELD_BACK"], []]);
});

test.each(["settle", "stop"])("%s rejects too", async (control) => {
  const mesh = await testMesh({ kinds: kindsOf(MISTAKES[0][2]), strict: true, log: "silent" });
  await mesh.get("job", "a", { oneWay: true }).work();
  await mesh.get("job", "a").note();
  await expect(mesh[control]()).rejects.toMatchObject({ code: "MESH_HELD_BACK" });
});

const CORRECT = {
  async "keeps a step's random value and the date in its state"(ctx) {
    ctx.state.note = [await ctx.step("id", () => randomUUID()), ctx.now()];
    await ctx.sleep(2000);
    ctx.state.note.push(await ctx.receive("go"), ctx.now());
    await ctx.sleep(2000);
    ctx.state.status = "done";
    ctx.emit("said");
  },
  async "changes its state while a step waits for its retry"(ctx) {
    const retried = ({ attempt }) => (attempt < 2 ? down() : "ok");
    const count = async () => {
      for (let i = 0; i < 2; i++) ctx.state.note += await ctx.sleep(1500);
    };
    await Promise.all([ctx.step("call", retried, { attempts: 2, backoffMs: 4000 }), count()]);
  },
  "returns its receive": (ctx) => ctx.receive("go"),
  "chains its receive": (ctx) => ctx.receive("go").then(String),
  async "awaits its receive later"(ctx) {
    const approval = ctx.receive("go");
    await ctx.sleep(2000);
    await approval;
  },
  async "ends while a receive has lost a race"(ctx) {
    await ctx.receive("go");
    await Promise.race([ctx.receive("go"), ctx.sleep(2000)]);
  },
  async "ends while a step has lost a race"(ctx) {
    await Promise.race([ctx.step("slow", () => ctx.sleep(2000)), ctx.sleep(100)]);
  },
  async "has not awaited a step that has ended"(ctx) {
    ctx.step("mail", () => {});
    await ctx.sleep(2000);
  },
  async "fails before an awaited step has begun"(ctx) {
    await Promise.all([ctx.step("mail", () => {}), down()]);
  },
};

test.each(Object.keys(CORRECT))("a run that %s causes no warning", async (name) => {
  await using mesh = await testMesh({ kinds: kindsOf(CORRECT[name]), strict: true, log: "silent" });
  await play(mesh);
  expect(await mesh.named.runs.list()).toHaveLength(Number(name.startsWith("fails")));
});

test.each([
  [true, 2],
  [false, 1],
])("with strict: %s, a run that waits briefly has %i attempts", async (strict, attempts) => {
  const work = vi.fn((ctx) => ctx.receive("go"));
  await using mesh = await testMesh({ kinds: kindsOf(work), strict });
  await play(mesh);
  expect(work).toHaveBeenCalledTimes(attempts);
  expect(await mesh.named.runs.list()).toEqual([]);
});

describe("a deploy", () => {
  const before = async (ctx) => {
    ctx.state.note = "old";
    await ctx.receive("go");
    await ctx.receive("go");
  };
  const after = async (ctx) => {
    ctx.state.note = "new";
    await ctx.receive("go");
    await ctx.receive("go");
  };

  test("of a changed action warns while its runs wait, and fails no strict test", async () => {
    const { mesh, codes } = await logging(kindsOf(before), { strict: true });
    const deploy = async (work) => {
      await mesh.redeploy({ kinds: kindsOf(work) });
      await mesh.advance(1000);
    };
    await mesh.get("job", "a", { oneWay: true }).work();
    await deploy(before);
    expect(codes()).toEqual([]);
    await deploy(after);
    expect(codes()).toEqual(["MESH_CODE_CHANGED"]);
    // The run has followed the new code to its next wait, so later starts are silent.
    await mesh.get("job", "a").go();
    await mesh.advance(DAY_MS);
    await deploy(after);
    expect(codes()).toEqual(["MESH_CODE_CHANGED"]);
  });
});

test("an index without fields keeps an agent that was only read out of a list", async () => {
  const index = ({ status }) => (status === "new" ? {} : { status });
  const work = (ctx) => void Object.assign(ctx.state, { status: "open" });
  await using mesh = await testMesh({ kinds: kindsOf(work, { index }) });
  await mesh.get("job", "read").note();
  await mesh.get("job", "used").work();
  await mesh.advance(DAY_MS);
  const keys = [];
  for await (const { key } of mesh.find("job", {}, { orderBy: "status" })) keys.push(key);
  expect(keys).toEqual(["used"]);
});
