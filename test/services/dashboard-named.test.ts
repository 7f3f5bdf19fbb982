// The dashboard of a mesh that has only named agents.
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/browser.ts";
import { serveMesh } from "../../console/serve-mesh.ts";
import { startNamed, unloaded } from "../support/named.ts";
import { testWith } from "../support/programs.ts";

testWith("chromium")(
  "the search opens active and stored agents, and renders their keys as text",
  async () => {
    const mesh = await startNamed({
      kinds: new URL("../agents/console-kinds.mjs", import.meta.url),
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    const server = await serveMesh(mesh);
    onTestFinished(() => server.close());
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    const key = `Hall/agent-1 <img src="x"> & 'more'`;
    await mesh.get("lamp", key).set("amber");
    await mesh.get("note", "old").write("kept");
    await unloaded(mesh, "note:old");

    const page = await browser.newPage();
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    await page.goto(server.url);
    const search = async (address, shown) => {
      await page.fill("#search-input", address);
      await page.press("#search-input", "Enter");
      await page.locator("#agent", { hasText: shown }).waitFor();
      expect(await page.textContent("#agent-title")).toBe(address);
    };
    await search("note:old", "kept");
    await search("lamp:nowhere", "its first call creates it");
    await search(`lamp:${key}`, "amber");
    await page.locator("#status", { hasText: "0 active, 1 stored" }).waitFor();
    expect(await page.locator("#agent-panel img").count()).toBe(0);
    expect([mesh.named.rowOf("note:old"), mesh.named.rowOf("lamp:nowhere")]).toEqual([-1, -1]);
    expect(errors).toEqual([]);
  },
);
