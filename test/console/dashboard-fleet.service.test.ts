// The dashboard's fleet panel in a real browser.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { serveMesh } from "../../dist/index.js";
import { createMesh } from "../support/mesh.ts";
import { answer, MockService } from "../support/mock-service.ts";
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
      ...[
        "service:c",
        "unreachable",
        ago,
        expect.stringMatching(/still down/),
        expect.stringMatching(/refused/i),
      ],
      ...["–", "–", "0"],
    ]);
    expect(await cells(1)).toEqual([
      ...["lamp:b", "up", ago, "", expect.stringContaining("out of paper")],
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

testWith("chromium")(
  "a mesh of services shows their outages, only the panels that it uses, and nothing cut off",
  async () => {
    const service = await new MockService().start();
    onTestFinished(() => service.stop());
    const statuses = { "/auth": 200, "/billing": 502, "/nas": 401 };
    service.onProbe = (response, request) => answer(statuses[request.url])(response, request);
    const members = Object.fromEntries(
      Object.keys(statuses).map((path) => [path.slice(1), service.url + path]),
    );
    const mesh = await createMesh({
      remoteKinds: { service: { http: { restart: ["true"], startupMs: 0, members } } },
      workers: 1,
      watchdogMs: 60_000,
      log: "silent",
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }), 60_000);
    await using server = await serveMesh(mesh, { port: 0 });
    const browser = await openBrowser();
    onTestFinished(() => browser.close(), 60_000);
    const page = await browser.newPage({ viewport: { width: 1400, height: 900 } });
    page.setDefaultTimeout(60_000);
    await page.goto(server.url);

    const rowOf = (key: string) => page.locator("#fleet tr", { hasText: `service:${key}` });
    await rowOf("billing").getByRole("img", { name: "outages 1, restarts 3" }).waitFor();
    expect(await rowOf("billing").locator(".outage, .restart").count()).toBe(4);
    expect(await rowOf("auth").locator(".outage, .restart").count()).toBe(0);
    await rowOf("nas").getByText("up, probe 401").waitFor();
    for (const unused of [
      "#pages",
      "#kinds-page",
      "#map-page",
      "#devices",
      ".operation",
      ".arrivals",
      "#inbox",
    ])
      expect(await page.locator(unused).isVisible(), unused).toBe(false);

    await page.locator("#kpis small", { hasText: "of the time" }).waitFor();
    for (const width of [1400, 390]) {
      await page.setViewportSize({ width, height: 900 });
      const cutOff = await page
        .locator("html, #fleet, #kpis, .rail")
        .evaluateAll((all) =>
          all
            .filter((each) => each.scrollWidth > each.clientWidth)
            .map((each) => each.id || each.tagName),
        );
      expect(cutOff, `at ${width} px`).toEqual([]);
    }

    await mesh.all("service").flush();
    await page.locator(".operation").waitFor();
  },
  240_000,
);
