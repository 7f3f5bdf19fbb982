// The dashboard of a tree, in a real browser. SHOTS=directory keeps a screenshot.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { openMesh } from "../support/embedded.ts";
import { agentModule } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const { serveMesh } = await import(new URL("../../dist/index.js", import.meta.url).href);

testWith("chromium")(
  "the map has only the tree's agents, with their roles, and the KPIs are marked as the mesh judges them",
  async () => {
    const tree = {
      line: { clusters: 4, agents: { printer: 1, till: 19 } },
      office: { agents: { clerk: 2, printer: 2 } },
      shop: { agents: { till: 8 } },
    };
    const mesh = await openMesh({ agent: agentModule("office"), tree });
    const server = await serveMesh(mesh);
    const browser = await openBrowser();
    onTestFinished(async () => {
      await browser.close();
      await server.close();
    });
    const page = await browser.newPage({ viewport: { width: 1_440, height: 900 } });
    await page.addInitScript(`{
    const { fillText, drawImage } = CanvasRenderingContext2D.prototype;
    Object.assign(CanvasRenderingContext2D.prototype, {
      drawImage(bitmap, ...rest) {
        const { data } = bitmap.getContext("2d").getImageData(0, 0, bitmap.width, bitmap.height);
        window.cells = new Uint32Array(data.buffer).filter(Boolean).length;
        window.labels = [];
        drawImage.call(this, bitmap, ...rest);
      },
      fillText(text, ...rest) {
        if (this.canvas.id === "cells") window.labels.push(text);
        fillText.call(this, text, ...rest);
      },
    });
  }`);
    await mesh.cascade({ payload: "close", at: "in 3s" }, { select: "till", strategy: "parallel" });
    await page.goto(server.url);
    await expect.poll(() => page.evaluate("window.cells"), { timeout: 30_000 }).toBeGreaterThan(0);
    const latency = page.locator("#kpis tr", { hasText: "cascade latency" });
    await latency.waitFor();
    if (process.env.SHOTS) await page.screenshot({ path: join(process.env.SHOTS, "tree.png") });
    expect(await page.evaluate("window.cells")).toBe(92);
    const labels = await page.evaluate("window.labels");
    expect(labels.filter((label) => label === "till")).toHaveLength(84);
    expect(labels.filter((label) => label.startsWith("cluster-"))).toEqual([]);
    const isMet = mesh.kpis().cascadeLatencyP95.met;
    expect(await latency.locator(".bad").count()).toBe(isMet ? 0 : 2);
    await page.fill("#search-input", "clerk");
    await page.keyboard.press("Enter");
    await page.locator("#agent-title", { hasText: "office/clerk-1" }).waitFor();
  },
);

testWith("chromium")("the page counts children, and its search opens one by its path", async () => {
  const mesh = await openMesh({
    agent: agentModule("depot"),
    tree: { depot: { agents: { site: 1 } } },
    supervision: { intensity: { maxRestarts: 0 } },
  });
  const server = await serveMesh(mesh);
  const browser = await openBrowser();
  onTestFinished(async () => {
    await browser.close();
    await server.close();
  });
  const page = await browser.newPage({ viewport: { width: 1_440, height: 900 } });
  mesh.tell("depot/site/P1", "garbage");
  await page.goto(server.url);
  await page.locator("#status", { hasText: "Children3 / 4 active, 1 quarantined" }).waitFor();
  await page.fill("#search-input", "depot/site/P1");
  await page.keyboard.press("Enter");
  await page.locator("#agent-title", { hasText: "/P1" }).waitFor();
  await page.locator("#agent", { hasText: "unreadable reading" }).waitFor();
  for (const scope of ["depot/site", "depot/site/P2"]) await mesh.freeze(scope);
  for (const hasText of [/Agents0 \/ 1 active \S+, 1 frozen/, "Children2 / 4 active, 1 frozen"])
    await page.locator("#status", { hasText }).waitFor();
});
