// An operator's jobs on the page that `mesh-30k dashboard` opens. The tests share one mesh, and each has its own lamps.
import { EventEmitter } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, beforeAll, expect, onTestFinished } from "vitest";
import type { Mesh } from "../../index.ts";
import { type Dashboard, DESK, shareBrowser } from "../support/dashboard.ts";
import { commandLine, openMesh } from "../support/embedded.ts";
import { agentModule, createMesh, until } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const { serveMesh } = await import(new URL("../../dist/index.js", import.meta.url).href);
const newPage = shareBrowser();
const dataDir = mkdtempSync(join(tmpdir(), "mesh-"));
const signals = new EventEmitter();

/** From the start of the mesh to the only occurrence of `dusk`, ms. If the start takes longer, that is a miss. */
const DUSK_MS = 3_000;

let mesh: Mesh;
let url: string;
let serving: Promise<unknown>;

beforeAll(async () => {
  const duskMs = Date.now() + DUSK_MS;
  mesh = await createMesh({
    agent: agentModule("street-lamps"),
    tree: {
      street: { clusters: 1, agents: { lamp: ["p16", "p17", "p18", "p19"] } },
      park: {
        clusters: 2,
        agents: {
          lamp: { count: 3, class: "CLASS_E_LOCAL" },
          post: { count: 1, class: "CLASS_C_PERSISTENT" },
        },
      },
      yard: { clusters: 1, agents: { lamp: 1 } },
    },
    schedules: {
      dusk: {
        at: (after) => (Number(after) < duskMs ? new Date(duskMs) : null),
        select: "park-2",
        payload: "read",
      },
      dawn: { cron: "0 6 1 1 *", select: "street", payload: { level: 0 } },
    },
    dataDir,
    workers: 1,
    log: "silent",
    watchdogMs: 60_000,
  });
  // All this happens before any server listens.
  await mesh.ask("park-1/lamp-1", "fail").catch(() => {});
  await mesh.cascade({ id: "test-run", payload: "fail", at: "now" }, { select: "park-1/lamp-2" });
  await until("dusk", () => mesh.operations.schedules()[0].last !== undefined);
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

async function enterCascade({ page }: Dashboard, fields: Record<string, string>) {
  await page.click("#cascade");
  for (const [name, text] of Object.entries(fields)) await page.fill(`[name=${name}]`, text);
}

test("the page has the events from before the command, under their names, and a schedule's last result", async () => {
  const dashboard = await open();
  await dashboard.reads("#events li", /failed, restarting park-1\/lamp-1.*<b>bulb<\/b> is broken/);
  await dashboard.reads("#events li", /cascade missed its quorum test-run/);
  await dashboard.reads("#events li", /operation (ended: \w+|failed) dusk /);
  await dashboard.reads("#waiting li", /^duskNo next occurrenceLast: .*(of 4 READY|missed)/);
  await dashboard.reads("#waiting li", /^dawn.*to street: { level: 0 }Last: none yet/);
  await dashboard.shoot("earlier-events");
});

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
  await dashboard.reads("#agent", /Stored state{ level: 7, isCorrupt: true }/);
  await dashboard.shoot("stopped");
  expect((await commandLine(dataDir, `inspect ${lamp}`)).stdout).toMatch(
    /stored state +{ level: 7/,
  );

  const { code, stdout } = await commandLine(dataDir, "restart street --yes");
  expect(stdout).toMatch(/3 agents restarted, 1 agent failed to start \(street\/lamp-p19: its/);
  expect(code).toBe(1);
  expect(await mesh.restart(lamp, { keepState: false })).not.toHaveProperty("failed");
});

test("a catch-up that reaches its only agent is a success", async () => {
  const dashboard = await open();
  mesh.route.avoid("yard");
  const options = { select: "yard", catchUp: true, windowMs: 600_000 };
  await mesh.cascade({ id: "late", payload: { level: 3 }, at: "in 300ms" }, options);
  await dashboard.reads("#operation", /quorum missed.*skipped: 1 avoided/);
  mesh.route.allow("yard");
  await dashboard.reads("#events [data-severity=info]", /caught up late.*1 of 1 READY/);
  await dashboard.reads("#operation", /catch-up.*coverage1 \/ 1/);
  expect(await dashboard.page.textContent("#operation")).not.toContain("missed");
  await dashboard.shoot("caught-up");
});

test.each(["wave", "priority-first"])(
  "the dialog and the panel agree on a %s cascade",
  async (strategy) => {
    const failing = strategy === "wave" ? "park-1/lamp-3" : "park-2/lamp-3";
    for (const lamp of ["park-1/lamp-3", "park-2/lamp-3"]) await mesh.ask(lamp, { level: 0 });
    await mesh.ask(failing, { level: 2 });
    for (const lamp of ["park-1/lamp-1", "park-2/lamp-1"]) await mesh.ask(lamp, { level: 1 });
    const dashboard = await open();
    const { page } = dashboard;
    const message = '{"slowAt": 1, "failAt": 2}';
    await enterCascade(dashboard, { select: "park", message, window: "10s" });
    await page.selectOption("#dialog select >> nth=1", strategy);
    await page.click("#dialog-confirm");
    const said = await page.textContent("#dialog .outcome");
    if (strategy === "priority-first") expect(said.match(/^CLASS_/gm).length).toBeGreaterThan(1);
    const figures = (pattern: RegExp) => pattern.exec(said).slice(1);
    const quantiles = (name: string) =>
      figures(new RegExp(`${name} − T +p50 (\\S+), p90 (\\S+), p99 (\\S+);`)).join(" · ");
    const [acted, ready, transit] = figures(
      /\((\d) of 8 selected.*ready +(\d).*transit +(\d), 1 failed/s,
    );
    const [reached, clusters] = figures(/clusters +(\d) of (\d)/);
    for (const text of [
      `READY ${quantiles("READY")}, acting ${quantiles("acting")}`,
      `sync · ${strategy} cascade`,
      `coverage${acted} / 8`,
      `clusters${reached} / ${clusters}`,
      `READY ${ready}acted ${acted}CONFLICT 0TRANSIT ${transit}of which failed 1`,
      `${figures(/elapsed +(\S+)/)[0]}, `,
    ])
      await expect.poll(() => page.textContent("#operation")).toContain(text);
    await dashboard.shoot(`agree-${strategy}`);
  },
);

test("each way to type a time is in the browser's zone, which the dialog names", async () => {
  const dashboard = await open({ timezoneId: "Pacific/Honolulu" });
  const arrivals: string[] = [];
  for (const at of ["18:30", "2099-01-06T18:30", "2099-01-06 18:30"]) {
    await enterCascade(dashboard, { select: "yard", message: "1", at });
    await dashboard.reads("#dialog-body", "Times are in Pacific/Honolulu");
    await dashboard.shoot("zone");
    await dashboard.page.click("#dialog-confirm");
    await dashboard.reads("#dialog .outcome", /18:30:00 \(Pacific\/Honolulu\)/);
    await dashboard.page.click("#dialog-cancel");
    const { id, arrivalMs } = mesh.operations.list().find(({ select }) => select === "yard");
    arrivals.push(new Date(arrivalMs).toISOString());
    await mesh.operations.cancel(id);
  }
  const date = "2099-01-07T04:30:00.000Z";
  expect(arrivals).toEqual([expect.stringContaining("T04:30:00"), date, date]);
});

test("search finds a lamp by its declared key", async () => {
  const dashboard = await open();
  await dashboard.find("p17");
  expect(await dashboard.page.textContent("#agent-title")).toBe("street/lamp-p17");
});

test.each([
  [
    "room to grow",
    {
      agent: agentModule("counting"),
      topology: { sectors: 1, clustersPerSector: 1, agentsPerCluster: 4, growth: 1 },
    },
  ],
  [
    "room for named agents",
    { kinds: new URL("../agents/conflicting-kinds.mjs", import.meta.url), maxActive: 16 },
  ],
])("a vacant cell is no offline agent: %s", async (_, options) => {
  const server = await serveMesh(await openMesh(options));
  onTestFinished(() => server.close());
  const dashboard = await (await newPage()).goto(server.url);
  const { page } = dashboard;
  if (await page.isVisible("#pages")) await page.click("#show-map");
  await page.focus("#cells");
  await expect
    .poll(async () => {
      for (const key of ["ArrowRight", "ArrowDown"]) await page.keyboard.press(key);
      return page.textContent("#spoken");
    })
    .toContain("vacant");
  await page.keyboard.press("Enter");
  await dashboard.reads("#agent", /^This place is vacant.$/);
  expect(await page.isHidden("#agent-actions")).toBe(true);
});

test("a waiting cascade says what it does, and its cancellation leaves the last result", async () => {
  await mesh.cascade({ payload: "read", verb: "observe", at: "now" }, { select: "street" });
  const dashboard = await open();
  const { page } = dashboard;
  const operation = { id: "dim", payload: { text: "<u>dim</u>" }, at: "in 1h" };
  mesh.cascade(operation, { select: ["park-1", "yard"] }).catch(() => {});
  const request = "to park-1, yard: { text: '<u>dim</u>' }";
  await dashboard.reads("#waiting [data-key=dim]", request);
  await dashboard.shoot("waiting-request");
  await page.getByRole("button", { name: "Cancel dim" }).click();
  await dashboard.reads("#dialog-body", request);
  await dashboard.confirm("cancelled dim");
  await dashboard.reads("#events li", "operation cancelled dim");
  const result = /^observe · wave cascade.*agents4 \/ 4/;
  expect(await page.textContent("#operation")).toMatch(result);
  await page.reload();
  await dashboard.reads("#operation", result);
});

test("Thaw names what it thaws, and hands the focus on", async () => {
  await mesh.freeze("park-2");
  const dashboard = await open();
  await dashboard.page.click("#thaw");
  await dashboard.reads("#dialog-title", "Thaw park-2?");
  await dashboard.confirm(/^park-2 THAWED/);
  await expect.poll(() => dashboard.page.evaluate("document.activeElement.id")).toBe("freeze");
});

test.each(["light", "dark"])(
  "amber text has a contrast of 4.5:1 in the %s theme",
  async (colorScheme) => {
    const { page } = await open({ colorScheme });
    const luminanceOf = async (style: string, name = "") => {
      const colour = await page.evaluate<string>(`{
      const sample = document.body.appendChild(document.createElement("p"));
      sample.className = "${name}";
      sample.style.color = "${style}";
      getComputedStyle(sample).color;
    }`);
      const [red, green, blue] = colour.match(/\d+/g).map((byte) => {
        const share = Number(byte) / 255;
        return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
      });
      return 0.2126 * red + 0.7152 * green + 0.0722 * blue + 0.05;
    };
    const text = await luminanceOf("", "poor");
    for (const name of ["ground", "panel", "wash"]) {
      const behind = await luminanceOf(`var(--${name})`);
      expect(Math.max(text / behind, behind / text), name).toBeGreaterThanOrEqual(4.5);
    }
  },
);

// Last, because it costs the mesh three workers.
test("a poison message appears under Events", async () => {
  const dashboard = await open();
  mesh.tell("yard/lamp", "exit");
  await dashboard.reads("#events li", "poison message set aside yard/lamp");
});
