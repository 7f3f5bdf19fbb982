// The dashboard's fleet panel in a real browser.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { testWith } from "../support/programs.ts";
import { startThreeFleets } from "../support/three-fleets.ts";

testWith("chromium")(
  "the fleet is listed by name, worst first, and a member can be routed around",
  async () => {
    const { mesh, server, fleets, stop } = await startThreeFleets();
    onTestFinished(stop, 60_000);
    fleets.devices.behave("b", { fails: true });
    await expect(mesh.get("lamp", "b").work()).rejects.toThrow();
    await fleets.services.takeDown("c");
    const browser = await openBrowser();
    onTestFinished(() => browser.close(), 60_000);
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    page.setDefaultTimeout(60_000);
    const errors = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    await page.goto(server.url);

    await page.locator("#fleet-title", { hasText: "5 of 6 up" }).waitFor();
    const cells = (row: number) =>
      page.locator("#fleet tbody tr").nth(row).locator("td").allTextContents();
    const ago = expect.stringMatching(/^\d.* ago$/);
    const time = expect.stringMatching(/^[\d.]+m?s$/);
    expect(await cells(0)).toEqual([
      ...["service:c", "unreachable", ago, expect.stringMatching(/refused/i)],
      ...["–", "–", "0"],
    ]);
    expect(await cells(1)).toEqual([
      ...["lamp:b", "up", ago, expect.stringContaining("out of paper")],
      ...[time, time, "0"],
    ]);
    const uncalled = page.locator("#fleet tr", { hasText: "service:a" }).locator("td.n");
    expect(await uncalled.allTextContents()).toEqual([time, "–", "0"]);
    const accuracy = page.locator("#kpis tr", { hasText: "accuracy" });
    expect(await accuracy.locator("td.n").allTextContents()).toEqual(
      Array(2).fill("– not measured yet "),
    );

    await page.locator("#fleet button", { hasText: "service:c" }).click();
    await page.locator("#agent-route").click();
    await page.locator("#dialog-confirm").click();
    await page.locator("#fleet tr", { hasText: "unreachable, avoided" }).waitFor();
    expect(mesh.route.list()).toMatchObject([{ target: "service:c" }]);
    await page.keyboard.press("Escape");
    if (process.env.SHOTS) await page.screenshot({ path: join(process.env.SHOTS, "fleet.png") });
    expect(errors).toEqual([]);
  },
  240_000,
);
