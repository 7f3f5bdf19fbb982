// Operating the tree's starter from the dashboard: cascades, freezes, regions and health.
import { expect, onTestFinished } from "vitest";
import { type Dashboard, DESK, PHONE, shareBrowser } from "../support/dashboard.ts";
import { newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, readyValue } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";
import { dailySchedule, runDaysAhead } from "../support/wrong-date.ts";

const test = testWith("chromium");
const newPage = shareBrowser();
const { serveMesh } = await import(new URL("../../dist/index.js", import.meta.url).href);

const PUMP = "line-1/pump-2";
const FASTER = '{"type": "set-speed", "speed": 3}';
const PLANT = {
  agent: new URL("../../examples/starter-tree/plant.js", import.meta.url),
  tree: { line: { clusters: 2, agents: { gateway: 1, pump: 3 } } },
  schedules: {
    night: { cron: "0 22 1 1 *", select: "pump", payload: { type: "set-speed", speed: 1 } },
  },
};

/** Records the labels of the map's last frame, each with its place in CSS pixels. */
const RECORD_LABELS = `{
  const { fillText, drawImage } = CanvasRenderingContext2D.prototype;
  Object.assign(CanvasRenderingContext2D.prototype, {
    drawImage(...args) {
      window.labels = [];
      drawImage.apply(this, args);
    },
    fillText(text, x, y) {
      const { width } = this.measureText(text);
      if (this.canvas.id === "cells" && this.textAlign === "start") window.labels.push({ text, x, y, width });
      fillText.call(this, text, x, y);
    },
  });
}`;

async function open(options: object = {}, size: object = DESK) {
  const mesh = await openMesh({ ...PLANT, ...options });
  const server = await serveMesh(mesh);
  onTestFinished(() => server.close());
  const dashboard = await newPage(size);
  await dashboard.page.addInitScript(RECORD_LABELS);
  await dashboard.goto(server.url);
  const speed = async () => readyValue(await mesh.ask(PUMP, { type: "status" })).speed;
  return { mesh, dashboard, page: dashboard.page, speed };
}

async function enterCascade({ page }: Dashboard, at: string) {
  await page.click("#cascade");
  await page.fill("[name=select]", "pump");
  await page.fill("[name=message]", FASTER);
  await page.fill("[name=at]", at);
}

async function labelsOf({ page }: Dashboard) {
  await expect.poll(() => page.evaluate("window.labels?.length")).toBeGreaterThan(1);
  return page.evaluate<{ text: string; x: number; y: number; width: number }[]>("window.labels");
}

test("a cascade needs its message, keeps its fields after an error, and says why agents were skipped", async () => {
  const { mesh, dashboard, page, speed } = await open();
  mesh.route.avoid("line-2/pump-1");
  await page.click("#cascade");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", "Enter the message");
  await page.fill("[name=message]", "{type: 'set-speed'}");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", "not JSON");
  await page.click("#dialog-cancel");

  await enterCascade(dashboard, "tomorrow-ish");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", /at: expected/);
  await dashboard.shoot("cascade-error");
  const fields = ["select", "message", "at"].map((name) => page.inputValue(`[name=${name}]`));
  expect(await Promise.all(fields)).toEqual(["pump", FASTER, "tomorrow-ish"]);
  expect(mesh.live.endedCount).toBe(0);

  await page.fill("[name=at]", "now");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog .outcome", /^READY.*1 of 6 selected.*1 avoided/s);
  await dashboard.shoot("cascade-result");
  expect(await speed()).toBe(3);
  expect(mesh.status().restarts.agents).toBe(0);
});

test("a cascade outlasts a reload, and waits until it is cancelled", async () => {
  const { mesh, dashboard, page, speed } = await open(
    { dataDir: newDirectory() },
    { ...DESK, timezoneId: "Asia/Kolkata" },
  );
  await dashboard.reads("#waiting li", /^nightCancel….*03:30:00.*6 selected/);
  const timeOfDay = new Date(Date.now() + 3_600_000).toLocaleTimeString("en-GB", {
    timeZone: "Asia/Kolkata",
  });
  await enterCascade(dashboard, timeOfDay);
  await dashboard.confirm(new RegExp(`^Scheduled cascade-\\w+ for .*${timeOfDay}`));
  await page.reload();
  await dashboard.reads("#waiting-title", "(2)");
  await dashboard.shoot("plant");
  await page.getByRole("button", { name: /^Cancel cascade-/ }).click();
  await dashboard.confirm("no agent has acted");
  expect(mesh.operations.list().map(({ id }) => id)).toEqual([expect.stringMatching(/^night@/)]);

  await dashboard.reads("#events li", "operation cancelled");
  await dashboard.shoot("cancelled");

  // The request of one with a near T is still open at the reload.
  await enterCascade(dashboard, "in 3s");
  await page.click("#dialog-confirm");
  const hasBegun = async () => mesh.operations.list().length === 2 || (await speed()) === 3;
  await expect.poll(hasBegun, { timeout: 30_000 }).toBe(true);
  await page.reload();
  await expect.poll(speed, { timeout: 30_000 }).toBe(3);
});

test("a timed cascade says why agents were skipped, and how many have yet to catch up", async () => {
  const { mesh, dashboard } = await open();
  mesh.route.avoid(PUMP);
  await mesh.cascade(
    { id: "dusk", payload: JSON.parse(FASTER), at: "in 2s" },
    { select: "pump", windowMs: 600_000, catchUp: true },
  );
  await dashboard.reads("#events li", /dusk.*5 of 6 READY; skipped: 1 avoided/);
  await dashboard.reads("#operation", "skipped: 1 avoided");
  await dashboard.reads("#waiting li", /dusk.*1 yet to catch up/);
  await dashboard.shoot("catching-up");
});

test("a result that arrives during another question waits for its own dialog", async () => {
  const { mesh, dashboard, page } = await open();
  const release = Promise.withResolvers<void>();
  await page.route("**/v1/commands/cascade", async (route) => {
    const response = await route.fetch();
    if (route.request().postDataJSON().dryRun !== true) await release.promise;
    await route.fulfill({ response });
  });
  await enterCascade(dashboard, "now");
  await page.click("#dialog-confirm");
  await page.click("#freeze");
  const answered = page.waitForResponse(
    (response) => response.request().headers()["mesh-action"] === "1",
  );
  release.resolve();
  await (await answered).finished();
  await dashboard.reads("#operation", "READY 6");
  expect(await page.textContent("#dialog")).toMatch(/Freeze the mesh\?(?!.*wave cascade)/s);
  await dashboard.confirm("MESH FROZEN");
  await dashboard.reads("#dialog", /Cascade to pump.*READY sync wave cascade to 6/s);
  expect(mesh.status().state).toBe("frozen");
});

test("what is frozen says so in its panel and on the map", async () => {
  const { mesh, dashboard, page } = await open();
  const onMap = async (address: string) => {
    await dashboard.find(address);
    await page.focus("#cells");
    for (const key of ["ArrowUp", "ArrowDown"]) await page.keyboard.press(key);
    return page.textContent("#spoken");
  };
  await mesh.freeze("line-1");
  await dashboard.find(PUMP);
  await dashboard.reads("#agent dl", /^statefrozen/);
  await expect.poll(() => onMap(PUMP), { timeout: 30_000 }).toMatch(/^line-1.* · frozen$/);
  expect(await onMap("line-2/pump-2")).toMatch(/^line-2.* · impedance/);
  await dashboard.find("line-1");
  await dashboard.shoot("frozen");
  await page.click("#columns >> text=State");
  await mesh.freeze("sector-1");
  await dashboard.find("sector-1");
  await dashboard.reads("#agent dl", /^statefrozen/);
  await expect.poll(() => onMap(PUMP), { timeout: 30_000 }).toMatch(/ · frozen$/);
  await mesh.thaw();
  await expect.poll(() => onMap(PUMP), { timeout: 30_000 }).toMatch(/ · active$/);
});

test("the map leads to a region, which names its failing agents and its breaker, and is healed", async () => {
  const { mesh, dashboard, page } = await open();
  const clickLabel = async (name: string) => {
    const { x, y } = (await labelsOf(dashboard)).find(({ text }) => text === name) ?? expect.fail();
    await page.click("#cells", { position: { x: x + 5, y: y - 3 } });
    await dashboard.reads("#agent-title", name);
  };
  await expect(mesh.ask(PUMP, "<b>boom</b>")).rejects.toThrow();
  await mesh.circuits.trip("line-1", "a leak");
  await clickLabel("line-1");
  await dashboard.reads("#agent", /Breaker.*OPEN.*a leak.*Failing agents.*line-1\/pump-2.*<b>boom/);
  await dashboard.reads("#health", /breakers.*line-1 OPEN/);
  await dashboard.reads("#status dd.poor", "1 cluster");
  await dashboard.shoot("region");

  await page.click(`#agent button:text("${PUMP}")`);
  await dashboard.reads("#agent-title", PUMP);
  await page.click('#agent-up button:text("sector-1")');
  await page.click('#agent .places button:text("line-1")');
  await dashboard.reads("#agent-title", /^line-1$/);
  await page.click("#agent-heal");
  await dashboard.reads("#dialog pre", /^Plan for/);
  await dashboard.confirm(/Circuit breaker reset/);
  await dashboard.reads("#agent", "Breakerclosed");
});

test("a region's panel names a stuck agent, and does not count a frozen role as active", async () => {
  const tree = { office: { agents: { till: 3, clerk: 1 } } };
  const { mesh, dashboard } = await open({ agent: agentModule("office"), tree, schedules: {} });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  for (const message of ["hang", "state"]) mesh.tell("office/clerk", message);
  await expect.poll(() => mesh.status().stalled, { timeout: 50_000 }).toBeDefined();
  await dashboard.find("office");
  await dashboard.reads("#agent", /Failing agents.*office\/clerk.*stuck.*finished no message/);
  await mesh.freeze("office/till");
  await dashboard.reads("#agent", "1 of 4 active, 3 frozen");
});

test("the status has the colours of health, and a stopped mesh dims the page", async () => {
  const { mesh, dashboard, page } = await open();
  await dashboard.reads("#status dd:not([class])", "8 / 8 active");
  await mesh.circuits.trip("sector-1", "a fire");
  await dashboard.reads("#status dd.bad", "critical");
  await dashboard.reads("#health .bad", "breakers");
  await mesh.stop();
  await page.waitForSelector(".stale #banner");
});

test("on a phone, a panel scrolls into view, and its refresh keeps the focus", async () => {
  const { dashboard, page } = await open({}, PHONE);
  await dashboard.shoot("plant-phone");
  const { x, y } =
    (await labelsOf(dashboard)).find(({ text }) => text === "line-1") ?? expect.fail();
  await page.tap("#cells", { position: { x: x + 5, y: y - 3 } });
  await dashboard.reads("#agent", "Failing agents");
  const isInView = `(({ top, bottom }) => top >= -1 && bottom <= innerHeight)(
    document.querySelector("#agent-panel").getBoundingClientRect())`;
  expect(await page.evaluate(isInView)).toBe(true);
  await dashboard.shoot("region-phone");

  await dashboard.find("line-1/gateway");
  await page.focus("#agent pre");
  const [state, scrollY] = [await page.textContent("#agent pre"), await page.evaluate("scrollY")];
  await expect.poll(() => page.textContent("#agent pre"), { timeout: 30_000 }).not.toBe(state);
  expect(await page.evaluate("[document.activeElement.tagName, scrollY]")).toEqual([
    "PRE",
    scrollY,
  ]);
  expect(await page.evaluate("document.documentElement.scrollWidth")).toBeLessThanOrEqual(390);
});

test("long names of small clusters do not overprint", async () => {
  const tree = { "pumping-station-north": { clusters: 24, agents: { gateway: 1, pump: 1 } } };
  const { dashboard } = await open({ tree, schedules: {} });
  const labels = await labelsOf(dashboard);
  await dashboard.shoot("names");
  expect(labels.filter(({ text }) => /…\d+$/.test(text)).length).toBe(24);
  const overlapping = labels.filter((one) =>
    labels.some(({ x, y }) => y === one.y && x > one.x && x < one.x + one.width),
  );
  expect(overlapping).toEqual([]);
});

test("the map names a town's cabinets, and a label acts on its cabinet", async () => {
  const names = Array.from({ length: 40 }, (_, nth) => `cab${String(nth + 1).padStart(2, "0")}`);
  const tree = Object.fromEntries(
    names.map((name) => [name, { agents: { gateway: 1, pump: 49 } }]),
  );
  const { mesh, dashboard, page } = await open({ tree, schedules: {} });
  const labels = await labelsOf(dashboard);
  await dashboard.shoot("town");
  expect(labels.map(({ text }) => text).sort()).toEqual(names);
  const { x, y } = labels.find(({ text }) => text === "cab07") ?? expect.fail();
  await page.click("#cells", { position: { x: x + 5, y: y - 3 } });
  await page.click("#agent-route");
  await dashboard.confirm("now avoids cab07");
  expect(mesh.route.list()).toMatchObject([{ target: "cab07" }]);
  await dashboard.reads("#agent", /Routed around.*Breakerclosed/);
  await dashboard.reads("#health", "routed around: cab07");
});

test("the forecast follows the time while it is typed", async () => {
  const { dashboard, page } = await open();
  await enterCascade(dashboard, "in 9 hours");
  await dashboard.reads("#dialog [role=status]", /T would be at .*, in (8h 59m|9h 0m)/);
  await page.fill("[name=at]", "in 20 minutes");
  await dashboard.reads("#dialog [role=status]", /T would be at .*, in (19m|20m)/);
  await page.fill("[name=at]", "2099-01-31 18:30:15");
  await dashboard.reads("#dialog [role=status]", /T would be at .*18:30:15/);
});

test("a cascade's own result comes before one that has waited, and each names its selection", async () => {
  const { dashboard, page } = await open();
  const release = Promise.withResolvers<void>();
  await page.route("**/v1/commands/cascade", async (route) => {
    const response = await route.fetch();
    if (route.request().postDataJSON().dryRun !== true) await release.promise;
    await route.fulfill({ response });
  });
  await enterCascade(dashboard, "now");
  await page.click("#dialog-confirm");
  await enterCascade(dashboard, "in 9 hours");
  await page.fill("[name=select]", "line-2");
  const answered = page.waitForResponse(
    (response) => response.request().headers()["mesh-action"] === "1",
  );
  release.resolve();
  await (await answered).finished();
  await dashboard.reads("#operation", "READY 6");
  await page.click("#dialog-confirm");
  await page.waitForSelector("#dialog .outcome");
  expect(await page.textContent("#dialog")).toMatch(/Cascade to line-2.*Scheduled/s);
  await page.click("#dialog-cancel");
  await dashboard.reads("#dialog", /Cascade to pump.*READY sync wave cascade to 6/s);
});

test("after a restart, a cascade acts within its window, and one that has missed it is shown", async () => {
  const dataDir = newDirectory();
  const first = await open({ dataDir, schedules: {} });
  await enterCascade(first.dashboard, "in 1 hour");
  await first.page.fill("[name=window]", "soon");
  await first.page.click("#dialog-confirm");
  await first.dashboard.reads("#dialog [role=alert]", /window: expected/);
  await first.page.fill("[name=at]", "in 12s");
  await first.page.fill("[name=window]", "10 minutes");
  await first.dashboard.confirm("Scheduled");
  const atMs = Date.now() + 12_000;
  const dusk = { id: "dusk", payload: { type: "set-speed", speed: 2 }, at: new Date(atMs) };
  const stopped = expect(first.mesh.cascade(dusk, { select: "pump" })).rejects.toThrow();
  await expect.poll(() => first.mesh.operations.list().length).toBe(2);
  await first.mesh.stop({ deadlineMs: 0 });
  await stopped;
  await expect.poll(Date.now, { timeout: 30_000 }).toBeGreaterThan(atMs + 1_000);

  const { dashboard, speed } = await open({ dataDir, schedules: {} });
  await dashboard.reads("#events li", /operation failed.*dusk.*ended before it could begin/);
  await dashboard.reads("#health", /could not begin.*dusk/);
  await expect.poll(speed, { timeout: 30_000 }).toBe(3);
});

test("a schedule's row shows its last result, a miss as text, and that it is silent", async () => {
  const slower = { type: "set-speed", speed: 1 };
  const dataDir = newDirectory();
  const rinse = dailySchedule(slower);
  await runDaysAhead(5, { ...PLANT, dataDir, schedules: { rinse } });
  let hasFailed = false;
  const schedules = {
    rinse,
    slow: { cron: "*/4 * * * * *", select: "pump", payload: slower },
    // It recurs until its first miss, so that a slow start cannot skip its only T.
    tariff: {
      at: (after: Date) => (hasFailed ? null : new Date(after.getTime() + 2_000)),
      windowMs: 60_000,
      payload() {
        hasFailed = true;
        throw new Error(`<img src=x onerror=alert(1)> ${"no price ".repeat(40)}`);
      },
    },
  };
  const { dashboard, page } = await open({ dataDir, schedules });
  await dashboard.reads("#waiting li", /^slowCancel….*Last: .*SUCCESS, 6 of 6 READY$/);
  await dashboard.reads("#waiting li", /^tariffNo next occurrenceLast: .*missed: .*<img src=x.*…$/);
  await dashboard.reads("#waiting li", /^rinseCancel….*Last: none yetSilent until /);
  await dashboard.reads("#health", /operations reset rinse.*tariff at .* missed: .*<img src=x/s);
  expect(await page.locator("#waiting img, #health img").count()).toBe(0);
  await page.locator("#waiting li").last().scrollIntoViewIfNeeded();
  await dashboard.shoot("schedules");
});
