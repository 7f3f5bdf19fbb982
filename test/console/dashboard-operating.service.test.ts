// Operating a real mesh from the dashboard: events, charts, search, restart and routing. SHOTS=directory keeps screenshots.
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Browser, Page } from "playwright-core";
import { afterAll, afterEach, beforeAll, beforeEach, expect } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import type { Mesh, MeshServer } from "../../index.ts";
import { readyValue, startMesh, until } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const { serveMesh } = await import(new URL("../../dist/index.js", import.meta.url).href);

const AGENT = "sector-2/cluster-1/agent-3";
const DESK = { viewport: { width: 1_440, height: 900 } };
const PHONE = { viewport: { width: 390, height: 844 }, isMobile: true, hasTouch: true };

let browser: Browser;
let dataDir: string;
let mesh: Mesh;
let server: MeshServer;
let page: Page;
let errors: string[];

beforeAll(async () => {
  browser = await openBrowser();
}, 120_000);
afterAll(() => browser?.close());
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), "dashboard-"));
  mesh = await startMesh("counting", { workers: 1, dataDir });
}, 60_000);
afterEach(async () => {
  await page?.context().close();
  await server?.close();
  await mesh.stop();
  await rm(dataDir, { recursive: true });
  expect(errors).toEqual([]);
});

async function open(options = DESK, tokenRole = "operate") {
  server = await serveMesh(mesh, { tokenRole });
  page = await (await browser.newContext(options)).newPage();
  errors = [];
  page.on("pageerror", (error) => errors.push(error.message));
  await page.goto(server.url);
  await page.waitForSelector('#link[data-state="live"]');
}

function reads(selector, text) {
  return page.locator(selector, { hasText: text }).first().waitFor();
}

async function find(text) {
  await page.fill("#search-input", text);
  await page.keyboard.press("Enter");
  await page.waitForSelector("#agent dl");
}

async function shoot(name) {
  if (process.env.SHOTS) await page.screenshot({ path: join(process.env.SHOTS, `${name}.png`) });
}

const focused = () => page.evaluate("document.activeElement.id");
const total = async () => readyValue(await mesh.ask(AGENT, "read", { timeoutMs: 30_000 }));

test("the stream shows events as text, filters them, survives a reload and leads to the agent", async () => {
  await open();
  await expect(mesh.ask(AGENT, "fail")).rejects.toThrow();
  await mesh.circuits.trip("sector-3", "maintenance");
  await mesh.cascade(
    { payload: "hang", at: "now" },
    { select: "sector-4", strategy: "parallel", timeoutMs: 300 },
  );
  await reads('#events [data-severity="failure"]', /cascade missed its quorum.*0 of 10 READY/);
  await reads("#operation", "quorum missed");
  await reads("#events li", "<b>pump</b> is stuck");
  await reads("#load-errors .peak", /peak (?!0\/s)/);
  await shoot("events");
  await page.reload();
  await page.selectOption("#events-filter", "breaker");
  await reads("#events li", /breaker opened sector-3.*maintenance/);
  expect(await page.locator('#events li:not([data-kind="breaker"]):visible').count()).toBe(0);
  await page.selectOption("#events-filter", "restart");
  await page.click(`#events a:text("${AGENT}")`);
  await reads("#agent-title", AGENT);
});

test("the charts follow the load, and arrow keys read past values", async () => {
  await open();
  await mesh.ask(AGENT, "add");
  await reads("#load-throughput .peak", /peak (?!0\/s)/);
  await reads("#load-memory b", /^\d[\d,]+ MiB$/);
  await reads("#load-cpu b", /^\d+%$/);
  await page.focus("#load");
  await page.keyboard.press("Home");
  await reads("#load-time", /^at \d\d:\d\d:\d\d$/);
  expect(await page.textContent("#spoken")).toMatch(/Throughput .*Errors .*CPU .*Memory/);
});

test("by keyboard alone: search, then a restart that keeps the state", async () => {
  await mesh.ask(AGENT, "add");
  const { generation } = await mesh.inspect(AGENT);
  await open();
  await page.keyboard.press("/");
  await page.keyboard.type("9/1/3\n");
  await reads("#search-error", "sectors go from 1 to 4");
  await find("2/1/3");
  expect(await page.textContent("#agent-title")).toBe(AGENT);
  for (const key of ["Tab", "Tab", "Enter"]) await page.keyboard.press(key);
  await reads("#dialog code", `restart ${AGENT}`);
  expect(await focused()).toBe("dialog-cancel");
  await page.keyboard.press("Escape");
  expect(await focused()).toBe("agent-restart");
  expect((await mesh.inspect(AGENT)).generation).toBe(generation);
  for (const key of ["Enter", "Tab", "Enter"]) await page.keyboard.press(key);
  await reads("#dialog-body", "1 agent restarted");
  expect((await mesh.inspect(AGENT)).generation).toBe(generation + 1);
  expect(await total()).toBe(1);
  await reads("#events li", /restarted on request/);
  await page.keyboard.press("Escape");
  await page.keyboard.press("Escape");
  expect(await focused()).toBe("search-input");
});

test("a restart resets the state only when that is chosen, and counts the affected agents", async () => {
  await mesh.ask(AGENT, "add");
  await open();
  await find("sector-2");
  await page.click("#agent-restart");
  await reads("#dialog-body", "Touches 10 of 40 agents");
  await page.check("#restart-discard");
  await shoot("reset");
  await page.click("#dialog-confirm");
  await reads("#dialog-body", /10 agents restarted.*--restore/s);
  expect(await total()).toBe(0);
});

test("on a phone: routing around an agent and back, each after a confirmation", async () => {
  await open(PHONE);
  await find(AGENT);
  await page.tap("#agent-route");
  await page.fill("#dialog input", "flaky <link>");
  await page.keyboard.press("Enter");
  expect(await focused()).toBe("dialog-confirm");
  expect(mesh.route.list()).toEqual([]);
  await page.tap("#dialog-confirm");
  await reads("#dialog-body", "now avoids");
  expect(mesh.route.list()).toMatchObject([{ target: AGENT, reason: "flaky <link>" }]);
  await page.tap("#dialog-cancel");
  await reads("#agent .notice", "Routed around: flaky <link>");
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
  await page.tap('#agent-route:text("Restore routing")');
  await page.tap("#dialog-confirm");
  await until("the route", () => mesh.route.list().length === 0);
});

test("an observer sees the agent and its routing, and is offered no action", async () => {
  mesh.route.avoid("sector-2");
  await open(DESK, "observe");
  await find(AGENT);
  await reads("#agent .notice", "Routed around with all of sector-2");
  expect(await page.locator("#agent-actions button:visible").count()).toBe(0);
});

async function schedule(ids) {
  for (const [nth, id] of ids.entries())
    mesh.cascade({ id, payload: "read", at: `in ${nth + 1}h` }).catch(() => {});
  await until("they are listed", () => mesh.operations.list().length === ids.length);
}

test("waiting operations are listed as text and cancelled, and do not take over the map", async () => {
  const id = `<img/src=x/onerror=alert(1)>${"w".repeat(100)}`;
  await schedule([id, ...Array.from({ length: 99 }, (_, i) => `plan-${i}`)]);
  await open();
  await reads("#status", "100, next in");
  await reads("#waiting-title", "(100)");
  await reads("#waiting li", id);
  expect(await page.locator("#waiting img").count()).toBe(0);
  await reads("#operation", "None yet");
  await shoot("waiting");
  await page.getByRole("button", { name: `Cancel ${id}` }).click();
  await shoot("waiting-cancel");
  await page.getByRole("button", { name: "Keep it" }).click();
  expect(mesh.operations.list()).toHaveLength(100);
  await page.getByRole("button", { name: "Cancel plan-98" }).click();
  await page.click("#dialog-confirm");
  await reads("#dialog-body", "cancelled plan-98; no agent has acted");
  await reads("#waiting-title", "(99)");
  expect(mesh.operations.list().at(-1).id).toBe("plan-97");
});

test("an observer sees what waits, and cannot cancel it", async () => {
  await schedule(["shed"]);
  await open(PHONE, "observe");
  await reads("#waiting li", "shed");
  expect(await page.locator("#waiting button").count()).toBe(0);
  await shoot("waiting-phone");
});
