// The dashboard of a tree whose members come and go.
import { expect, onTestFinished } from "vitest";
import { type Dashboard, shareBrowser } from "../support/dashboard.ts";
import { openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const newPage = shareBrowser();
const { serveMesh } = await import(new URL("../../dist/index.js", import.meta.url).href);

/** Records the texts of the map's last frame. */
const RECORD_LABELS = `{
  const { fillText, drawImage } = CanvasRenderingContext2D.prototype;
  Object.assign(CanvasRenderingContext2D.prototype, {
    drawImage(...args) {
      window.labels = [];
      drawImage.apply(this, args);
    },
    fillText(text, x, y) {
      if (this.canvas.id === "cells") window.labels.push(text);
      fillText.call(this, text, x, y);
    },
  });
}`;

async function open(sites: number, sensors: number, fill?: (mesh) => Promise<void>) {
  const tree = { site: { max: sites, agents: { hub: 1, sensor: { max: sensors } } } };
  const mesh = await openMesh({ agent: agentModule("site-sensors"), tree });
  await fill?.(mesh);
  const server = await serveMesh(mesh);
  onTestFinished(() => server.close());
  const dashboard = await newPage();
  const { page } = dashboard;
  const feed = { changes: 0, loads: 0, hellos: 0 };
  page.on("load", () => feed.loads++);
  page.on("websocket", (socket) =>
    socket.on("framereceived", ({ payload }) => {
      const { members = [], hello } = typeof payload === "string" ? JSON.parse(payload) : {};
      feed.changes += members.length;
      if (hello) feed.hellos++;
    }),
  );
  await page.addInitScript(RECORD_LABELS);
  await page.addInitScript(`{
    const { send } = WebSocket.prototype;
    WebSocket.prototype.send = function (data) {
      window.feed = this;
      send.call(this, data);
    };
  }`);
  await dashboard.goto(server.url);
  const labels = () => expect.poll(() => page.evaluate("window.labels"), { timeout: 30_000 });
  return { mesh, dashboard, page, feed, labels };
}

async function search({ page }: Dashboard, text: string): Promise<string | null> {
  await page.fill("#search-input", text);
  await page.keyboard.press("Enter");
  return (await page.textContent("#search-error")) || page.textContent("#agent-title");
}

test("the map follows adds and removals without a reload, also across a lost connection", async () => {
  const { mesh, dashboard, page, feed, labels } = await open(4, 8);
  await dashboard.shoot("members-empty");
  await page.focus("#cells");
  await page.keyboard.press("ArrowRight");
  await dashboard.reads("#spoken", /^vacant place$/);
  await page.keyboard.press("Enter");
  expect(await page.isHidden("#agent-panel")).toBe(true);

  await mesh.add("site", "oslo");
  for (const key of ["SN7", "SN70", "2"]) await mesh.add("site-oslo/sensor", key);
  await labels().toEqual(expect.arrayContaining(["site-oslo", "hub", "SN7", "SN70"]));
  for (const text of ["sensor-SN7", "SN7", "sn7", "site-oslo/sensor-SN7"])
    expect(await search(dashboard, text), text).toBe("site-oslo/sensor-SN7");
  await page.waitForSelector("#agent dl");
  await dashboard.shoot("members");
  expect(await search(dashboard, "oslo")).toBe("site-oslo");
  expect(await search(dashboard, "2")).toBe("site-oslo/sensor-2");
  expect(await search(dashboard, "sector-2")).toBe("sector-2");

  await mesh.remove("sensor-SN7");
  await labels().not.toContain("SN7");
  expect(await search(dashboard, "sensor-SN7")).toBe("No member sensor-SN7.");
  expect(await search(dashboard, "SN7")).toContain("Not in the tree");

  await page.evaluate("window.feed.close()");
  await mesh.remove("site-oslo");
  await mesh.add("site", "rome");
  await mesh.add("site-rome/sensor", "R1");
  await labels().toEqual(expect.arrayContaining(["site-rome", "R1"]));
  await labels().not.toContain("site-oslo");
  await labels().not.toContain("SN70");
  expect([feed.hellos, feed.loads]).toEqual([2, 1]);
});

test("with 20,000 members, each name is sent once", async () => {
  const { mesh, dashboard, page, feed } = await open(120, 250, async (mesh) => {
    for (let site = 0; site < 100; site++) {
      await mesh.add("site", `s${site}`);
      const add = (_, nth) => mesh.add(`site-s${site}/sensor`, `SN${site * 200 + nth}`);
      await Promise.all(Array.from({ length: 200 }, add));
    }
  });
  const changes = () => expect.poll(() => feed.changes, { timeout: 30_000 });
  await changes().toBe(20_100);
  await dashboard.shoot("members-20000");
  await mesh.remove("sensor-SN5");
  await mesh.add("site-s99/sensor", "late");
  await expect
    .poll(() => search(dashboard, "late"), { timeout: 30_000 })
    .toBe("site-s99/sensor-late");
  await changes().toBe(20_102);
  await page.fill("#search-input", "SN1999");
  const options = await page.$$eval("#search-options option", (all) =>
    all.map(({ value }) => value),
  );
  expect(options.slice(0, 2)).toEqual(["site-s9/sensor-SN1999", "site-s99/sensor-SN19990"]);
});
