// Dashboard panels for optional commands: the inbox, breakers, freeze.
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, assert, beforeAll, beforeEach, describe } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { COMMANDS } from "../../console/cli/commands.ts";
import { type Command, meshCommand } from "../../console/command/command.ts";
import { choice, flag, text } from "../../console/command/values.ts";
import { HttpServer } from "../../console/http-server.ts";
import { FakeMesh } from "../support/fake-mesh.ts";
import { until } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");

const TOKEN = "t".repeat(43);

let browser: Browser;
let server: HttpServer;
let fake: FakeMesh;
let page: Page;
/** Calls to the commands below, excluding those that only read. */
let asked: unknown[];
let items: object[];

beforeAll(async () => {
  browser = await openBrowser();
});

afterAll(() => browser?.close());

beforeEach(async () => {
  fake = new FakeMesh();
  fake.live.bytes = new Uint8Array(24);
  asked = [];
  items = [
    { itemId: "i-1", kind: "approval", text: "<b>Let it go?</b>", state: "open", comments: [] },
  ];
});

afterEach(async () => {
  await page.context().close();
  await server.close();
});

/** A command that takes an action and an id, and returns a list when called without them. */
function listing(
  name: string,
  actions: readonly [string, ...string[]],
  list: () => object,
): Command {
  return meshCommand({
    name,
    help: `Lists ${name}.`,
    parameters: {
      action: {
        schema: choice(["list", "show", ...actions]).optional(),
        help: "what to do",
        value: "action",
      },
      id: { schema: text("an id").optional(), help: "of what", value: "id" },
      comment: { schema: text("a comment").optional(), help: "why", value: "text" },
      by: { schema: text("a name").optional(), help: "who", value: "name" },
    },
    examples: [name],
    changes: true,
    run: (_, { action = "list", id, comment, by }) => {
      if (action === "list") return list();
      if (action === "show") return { item: items[0] };
      asked.push({ name, action, id, comment, by });
      items = [];
      return { done: true };
    },
    render: () => "decided",
  });
}

const freeze = meshCommand({
  name: "freeze",
  help: "Freezes.",
  parameters: { dryRun: { schema: flag().optional(), help: "say what it would do" } },
  examples: ["freeze"],
  changes: true,
  run: (_, { dryRun }) => {
    if (dryRun === true)
      return { dryRun, agents: { touched: 24, total: 24 }, inFlight: 10, notes: [] };
    asked.push("freeze");
    return { agents: 24 };
  },
  render: (data) => `MESH FROZEN: ${data.agents} agents paused`,
});

const circuits = meshCommand({
  name: "circuits",
  help: "Lists circuits.",
  parameters: {},
  examples: ["circuits"],
  changes: false,
  run: () => ({ circuits: [{ level: "cluster", target: "sector-2/cluster-1", state: "OPEN" }] }),
  render: () => "",
});

async function open(...more: readonly Command[]): Promise<void> {
  server = await HttpServer.open({
    address: { host: "127.0.0.1", port: 0 },
    token: TOKEN,
    commands: [...COMMANDS.filter(({ name }) => !more.some((one) => one.name === name)), ...more],
    mesh: Promise.resolve(fake.mesh),
  });
  page = await browser.newPage();
  await page.goto(server.url);
  await page.waitForSelector('#link[data-state="live"]');
}

async function reads(selector: string, pattern: RegExp): Promise<void> {
  await until(`${selector} reads ${pattern}`, async () =>
    pattern.test((await page.locator(selector).textContent()) ?? ""),
  );
}

describe("the inbox", () => {
  test("lists pending requests, and records a confirmed decision with a comment", async () => {
    await open(listing("inbox", ["approve", "deny", "comment"], () => ({ items })));
    await reads("#inbox-title", /Inbox \(1\)/);
    // Input from people and agents is rendered as text, even if it looks like markup.
    await reads("#inbox", /<b>Let it go\?<\/b>/);
    await page.click('#inbox button[data-action="approve"]');
    assert.deepEqual(asked, []);
    await reads("#dialog-body code", /inbox approve i-1/);
    await page.fill('#dialog input[aria-label="comment"]', "seen");
    await page.click("#dialog-confirm");
    await until("the decision", () => asked.length > 0);
    assert.deepEqual(asked, [
      { name: "inbox", action: "approve", id: "i-1", comment: "seen", by: undefined },
    ]);
    await reads("#dialog-body", /decided/);
    await page.click("#dialog-cancel");
    await reads("#inbox", /No pending approvals/);
  });

  test("a question that is left undecided changes nothing", async () => {
    await open(listing("inbox", ["approve", "deny", "comment"], () => ({ items })));
    await page.click('#inbox button[data-action="deny"]');
    await page.keyboard.press("Escape");
    await reads("#inbox-title", /Inbox \(1\)/);
    assert.deepEqual(asked, []);
  });
});

test("a freeze shows the affected agents, and runs only after confirmation", async () => {
  await open(freeze);
  await page.click("#freeze");
  await reads("#dialog-body", /stops all 24 active agents at their next message boundary/);
  await reads("#dialog-body", /Touches 24 of 24 agents, 10 messages are in flight/);
  await page.click("#dialog-cancel");
  assert.deepEqual(asked, []);
  await page.click("#freeze");
  await page.click("#dialog-confirm");
  await reads("#dialog-body", /MESH FROZEN: 24 agents paused/);
  assert.deepEqual(asked, ["freeze"]);
});

test("thaw is offered while anything is frozen, and freeze while anything is not", async () => {
  await open();
  assert.isTrue(await page.locator("#freeze").isVisible());
  assert.isTrue(await page.locator("#thaw").isHidden());
  const all = { scope: "all", sinceMs: 1, agents: 24, late: [] };
  fake.status_ = { state: "frozen", frozen: [all] };
  await reads("#status", /FROZENall, 24 agents/);
  assert.isTrue(await page.locator("#freeze").isHidden());
  await page.click("#thaw");
  await reads("#dialog-body", /resume where they stopped, with 10 queued messages/);
});

describe("the newest operation", () => {
  const counts = { planned: 0, sent: 0, ready: 0, acted: 0, conflict: 0, failed: 0, skipped: 0 };
  const wave = {
    ...({ id: "op-1", verb: "sync", strategy: "wave", hold: false } as const),
    createdMs: 1,
    arrivalMs: undefined,
    endedMs: 201,
    moments: undefined,
    sectors: { expected: 3, confirmed: 1 },
    clusters: { expected: 6, reached: 0 },
    agents: { selected: 24, ...counts },
  };

  test("explains when too few sectors confirmed", async () => {
    fake.live.past = [{ ...wave, end: "gate-failed" }];
    await open();
    await reads("#operation", /200ms, .* ago, too few sectors confirmed, no agent was asked/);
  });

  test("counts an agent as TRANSIT only if it was sent the message", async () => {
    const agents = { selected: 24, ...counts, planned: 14, sent: 4, ready: 5, failed: 1 };
    fake.live.past = [{ ...wave, end: "aborted", agents }];
    await open();
    await reads("#operation", /READY 5.*TRANSIT 5of which failed 1planned 14/);
  });
});

test("breakers colour the clusters that they cover", async () => {
  await open(circuits);
  await page.click("#columns >> text=Breaker");
  await reads("#legend", /half-open/);
  await page.focus("#cells");
  // The cluster with the open breaker comes after the eight agents of sector 1.
  const words: string[] = [];
  await until("the open breaker", async () => {
    await page.keyboard.press("ArrowRight");
    words.push((await page.locator("#spoken").textContent()) ?? "");
    return words.at(-1)?.startsWith("sector-2/cluster-1") && words.at(-1)?.endsWith("· open");
  });
  assert.match(words[0], /^sector-1\/cluster-1\/agent-\d · closed$/);
});

test("an action is not offered if the mesh has no command for it", async () => {
  const optional = ["inbox", "conflicts", "quarantine", "freeze", "thaw", "breakers", "circuits"];
  server = await HttpServer.open({
    address: { host: "127.0.0.1", port: 0 },
    token: TOKEN,
    commands: COMMANDS.filter(({ name }) => !optional.includes(name)),
    mesh: Promise.resolve(fake.mesh),
  });
  page = await browser.newPage();
  await page.goto(server.url);
  await page.waitForSelector('#link[data-state="live"]');
  for (const hidden of ["#inbox", "#conflicts", "#quarantine", "#freeze", "#thaw"])
    assert.isTrue(await page.locator(hidden).isHidden(), hidden);
  assert.isTrue(await page.locator("#columns >> text=Breaker").isHidden());
});
