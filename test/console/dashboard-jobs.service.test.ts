// An operator's jobs on the page that `mesh-30k dashboard` opens. The tests share one mesh, and each has its own lamps.
import { EventEmitter } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect } from "vitest";
import type { Mesh } from "../../index.ts";
import { DESK, shareBrowser } from "../support/dashboard.ts";
import { commandLine } from "../support/embedded.ts";
import { agentModule, createMesh } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const newPage = shareBrowser();
const dataDir = mkdtempSync(join(tmpdir(), "mesh-"));
const signals = new EventEmitter();

let mesh: Mesh;
let url: string;
let serving: Promise<unknown>;

beforeAll(async () => {
  mesh = await createMesh({
    agent: agentModule("street-lamps"),
    tree: {
      street: { clusters: 1, agents: { lamp: ["p16", "p17", "p18", "p19"] } },
      park: { clusters: 2, agents: { lamp: 3 } },
    },
    dataDir,
    workers: 1,
    log: "silent",
    watchdogMs: 60_000,
  });
  url = await new Promise((onOutput) => {
    serving = commandLine(dataDir, "dashboard", { signals, onOutput });
  }).then((line) => /http\S+/.exec(line)[0]);
});

afterAll(async () => {
  signals.emit("SIGINT");
  await serving;
  await mesh.stop();
  rmSync(dataDir, { recursive: true });
});

const open = async (options = {}) => (await newPage({ ...DESK, ...options })).goto(url);

test("a conflict that another operator has decided meanwhile stays as it is", async () => {
  await mesh.ask("street/lamp-p16", "conflict");
  const dashboard = await open();
  const { page } = dashboard;
  await page.click("#conflicts [data-action=resolve]");
  await page.check("[value=received]");
  const id = (await mesh.conflicts.list())[0].record.conflictId;
  const first = await commandLine(dataDir, `conflicts resolve ${id} --keep expected --by anna`);
  expect(first.code).toBe(0);
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", /already decided, by anna: the expected value/);
  expect((await mesh.conflicts.get(id)).resolution).toMatchObject({ by: "anna", value: 1 });
});

test("an approval shows the whole request and its comments, as text", async () => {
  const about = { reason: "<img src=x> ".repeat(30), amount: 48_250, account: "DE02 1203 0000" };
  const { itemId } = await mesh.inbox.open({ kind: "approval", text: "Pay the invoice?", about });
  const dashboard = await open();
  const { page } = dashboard;
  await dashboard.reads("#inbox li", "Pay the invoice?");
  await mesh.inbox.comment(itemId, "<b>checked</b> with the bank", { by: "bert" });
  await page.click(`#inbox [data-key="${itemId}"] [data-action=approve]`);
  await dashboard.reads("#dialog-body", "bert: <b>checked</b> with the bank");
  expect(JSON.parse(await page.textContent("#dialog pre"))).toEqual(about);
  expect(await page.locator("#dialog :is(img, b)").count()).toBe(0);
  await dashboard.shoot("approval");
  const whole = /"amount": 48250,\s+"account": "DE02 1203 0000".*with the bank/s;
  expect((await commandLine(dataDir, `inbox show ${itemId}`)).stdout).toMatch(whole);
  await dashboard.confirm(whole);
});

test("the restart of an agent whose restore throws is a failure", async () => {
  const lamp = "street/lamp-p19";
  await mesh.ask(lamp, { level: 7 });
  await mesh.ask(lamp, "corrupt");
  const dashboard = await open();
  await dashboard.find(lamp);
  await dashboard.page.click("#agent-restart");
  await dashboard.page.click("#dialog-confirm");
  await dashboard.reads("#dialog .outcome.bad", /p19: 1 agent failed to start.*<i>level<\/i> is/);
  await dashboard.page.click("#dialog-cancel");

  const { code, stdout } = await commandLine(dataDir, "restart street --yes");
  expect(stdout).toMatch(/3 agents restarted, 1 agent failed to start \(street\/lamp-p19: its/);
  expect(code).toBe(1);
  expect(await mesh.restart(lamp, { keepState: false })).not.toHaveProperty("failed");
});
