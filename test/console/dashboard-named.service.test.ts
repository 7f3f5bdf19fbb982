// The dashboard of a mesh that has only named agents.
import { expect, onTestFinished } from "vitest";
import { openBrowser } from "../../bench/harness/browser.ts";
import { serveMesh } from "../../console/cli/serve-mesh.ts";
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

testWith("chromium")(
  "it opens on the kinds, finds agents by their fields, and names an operation",
  async () => {
    const mesh = await startNamed({
      kinds: new URL("../agents/observed-kinds.mjs", import.meta.url),
    });
    onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
    const server = await serveMesh(mesh);
    onTestFinished(() => server.close());
    const browser = await openBrowser();
    onTestFinished(() => browser.close());
    for (const total of [20, 150, 300])
      await mesh.get("order", `o-${total}`).place(total, "<img src=x>");
    await mesh.get("clerk", "ann").greet();
    await mesh.all("order").touch();
    await expect(mesh.get("order", "o-20").fail()).rejects.toThrow();
    await mesh.subscribe("order", "o-20", { placed() {} });
    for (const action of ["approve", "touch", "touch"])
      await mesh.get("order", "o-300", { oneWay: true })[action]();

    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    const errors: string[] = [];
    page.on("pageerror", ({ message }) => errors.push(message));
    await page.goto(server.url);
    const cells = () =>
      page.locator("#kinds tr", { hasText: "order" }).locator("td").allTextContents();
    const [text, rate] = [expect.any(String), expect.stringMatching(/\/s$/)];
    await expect
      .poll(cells, { timeout: 20_000 })
      .toEqual(["order", "3", text, rate, "0/s", "1", "2", "1"]);
    expect(await page.isVisible("#cells")).toBe(false);
    expect(await page.textContent("#slowest")).toContain("order.place");
    expect(await page.textContent("#operation")).toContain("all · order.touch");
    const rateUnderLoad = () =>
      mesh
        .get("order", "o-20")
        .touch()
        .then(async () => (await cells())[3]);
    await expect.poll(rateUnderLoad, { timeout: 20_000 }).toMatch(/^[1-9]|^0\./);

    const find = async (where, shown) => {
      await page.fill("#find-where", where);
      await page.press("#find-where", "Enter");
      await page.locator("#found", { hasText: shown }).waitFor();
    };
    await find("total", "expected a condition");
    await find("total>100 'label=<img src=x>'", "order:o-300");
    expect((await page.locator("#found button").allTextContents()).sort()).toEqual([
      "order:o-150",
      "order:o-300",
    ]);
    await page.click("#found >> text=order:o-300");
    await page
      .locator("#agent", {
        hasText:
          /total: 300.*Current step.*manager.*Progress.*<b>Ada.*Schedule.*touch.*Table notes.*img/s,
      })
      .waitFor();
    await page.keyboard.press("Escape");
    await page.click("#runs-form button");
    await page.click("#runs >> text=order:o-300");
    await page.locator("#run", { hasText: /approve.*step manager.*Progress.*<b>Ada/s }).waitFor();
    expect(await page.locator("#run .run-bar.open").count()).toBe(1);
    await page.click("text=Cancel run…");
    await page.click("#dialog-confirm");
    await expect.poll(() => mesh.named.runs.list()).toEqual([]);
    await page.locator("#dialog .outcome", { hasText: "is being cancelled" }).waitFor();
    await page.click("#dialog-cancel");
    expect(await page.locator("main img").count()).toBe(0);
    await page.selectOption("#find-kind", "clerk");
    await page.click("#find button");
    await page.locator("#found", { hasText: "clerk:ann" }).waitFor();
    await page.click("#show-map");
    expect([await page.isVisible("#cells"), await page.isVisible("#kinds")]).toEqual([true, false]);
    expect(errors).toEqual([]);
  },
);

testWith("chromium")("an observer pages through a kind, a state's tree and a table", async () => {
  const mesh = await startNamed({
    kinds: new URL("../agents/transfer-kinds.mjs", import.meta.url),
  });
  onTestFinished(() => mesh.stop({ deadlineMs: 0 }));
  const server = await serveMesh(mesh, { tokenRole: "observe" });
  onTestFinished(() => server.close());
  const browser = await openBrowser();
  onTestFinished(() => browser.close());
  const html = "<img src=x>";
  await mesh.named.import(
    Array.from({ length: 110 }, (_, i) => ({
      kind: i < 55 ? "room" : "note",
      key: `k${100 + i}`,
      state: i < 55 ? { owner: i, value: null } : { words: [] },
    })),
  );
  await mesh.get("room", "lobby").fill({
    owner: 99,
    value: {
      [html]: html,
      since: new Date(0),
      seen: new Map([["ada", { tags: ["tea"] }]]),
      scores: [...Array(60).keys()],
    },
    lines: Array.from({ length: 60 }, (_, i) => [i, { by: "ada", text: `line ${i} ${html}` }]),
    calls: [{ how: "at", args: [html] }],
  });

  const page = await browser.newPage({ viewport: { width: 1440, height: 1300 } });
  const errors: string[] = [];
  page.on("pageerror", ({ message }) => errors.push(message));
  await page.goto(server.url);
  const shows = (selector: string, hasText: string | RegExp) =>
    page.locator(selector, { hasText }).waitFor();
  await shows("#kinds", "room");
  for (const [kind, last] of [
    ["note", "note:k209"],
    ["room", "room:lobby"],
  ]) {
    await page.selectOption("#find-kind", kind);
    await page.click("#find button");
    await page.click("#found >> text=Next");
    await shows("#found", last);
  }
  await page.click("#found >> text=room:lobby");
  for (const key of ["value", "seen", "ada"])
    await page.click(`#data-state .key:text-is("${key}")`);
  await shows("#data-state", /1970-01-01.*tags.*tea/s);
  await page.click("#data .pager >> text=Next");
  await shows("#data", /ring.*No runs.*page 2.*line 59/s);
  await page.click("#data td summary >> nth=0");
  await shows("#data td details[open] .leaf", `line 50 ${html}`);
  if (process.env.SHOTS) await page.screenshot({ path: `${process.env.SHOTS}/data.png` });
  await page.click('#data-state .key:text-is("scores")');
  await page.click("#data-state >> text=Show more");
  await page.locator('#data-state .key:text-is("59")').waitFor();
  expect(await page.locator("main img").count()).toBe(0);
  expect(errors).toEqual([]);
  await expect(mesh.named.browse("room:nowhere")).rejects.toMatchObject({ code: "MESH_NOT_FOUND" });
  await expect(mesh.named.browse("room:lobby", { table: "lines", row: -1 })).rejects.toThrow(
    "room:lobby has no row -1 in lines",
  );
  await expect(mesh.named.browse("room:lobby", { table: "#runs" })).rejects.toThrow(
    /a table of room/,
  );
});
