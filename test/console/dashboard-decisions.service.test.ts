// Conflicts, the quarantine and the inbox on the dashboard of a real mesh.
import { expect, onTestFinished } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { HttpServer } from "../../console/http-server.ts";
import { Authorizer } from "../../console/operator/authorizer.ts";
import { DESK, PHONE, shareBrowser } from "../support/dashboard.ts";
import { commandLine, newDirectory, openMesh } from "../support/embedded.ts";
import { agentModule, until } from "../support/mesh.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const newPage = shareBrowser();

const AGENT = "sector-1/cluster-1/agent-1";
const OPTIONS = {
  agent: agentModule("conflict-reporting"),
  topology: { sectors: 1, clustersPerSector: 2, agentsPerCluster: 3 },
};

/** Reports conflicts that no strategy can decide, and returns them, the newest first, once they are in review. */
async function raise(mesh, count: number) {
  const before = await mesh.conflicts.total({ state: "review" });
  for (let n = 0; n < count; n++) {
    const detail = { type: "DATA_CONTRADICTION", expected: { litres: n }, received: "<b>17</b>" };
    await mesh.ask(AGENT, { do: "conflict", detail });
  }
  const inReview = () => mesh.conflicts.total({ state: "review" });
  await until("the reviews", async () => (await inReview()) === before + count);
  return (await mesh.conflicts.list({ limit: count })).map(({ record }) => record.conflictId);
}

async function open(mesh, tokenRole?: "observe" | "operate", size: object = DESK) {
  const server = await HttpServer.open({
    address: { host: "127.0.0.1", port: 0 },
    token: "t".repeat(43),
    commands: COMMANDS,
    mesh: Promise.resolve(mesh),
    authorizer: new Authorizer({ tokenRole }),
  });
  onTestFinished(() => server.close());
  return (await newPage(size)).goto(server.url);
}

test("a conflict shows its two values, and is resolved as the operator chooses", async () => {
  const mesh = await openMesh(OPTIONS);
  const [id] = await raise(mesh, 1);
  const dashboard = await open(mesh, "operate", PHONE);
  const { page } = dashboard;
  await page.click("#conflicts [data-action=resolve]");
  await dashboard.reads("#dialog fieldset", /"litres": 0.*"<b>17<\/b>"/s);
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", "Choose how");
  await dashboard.shoot("resolve-phone");

  await page.check("[value=strategy]");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog .outcome.bad", /^review by/);
  await page.click("#dialog-cancel");
  expect((await mesh.conflicts.get(id)).state).toBe("review");

  await page.click("#conflicts [data-action=resolve]");
  await page.check("[value=expected]");
  await page.fill("[name=note]", "read on site");
  await dashboard.confirm(/^resolved by .*the expected value is kept: read on site/);
  expect((await mesh.conflicts.get(id)).resolution.value).toEqual({ litres: 0 });
  await dashboard.reads("#conflicts", "No open conflicts");
});

test("the counts are true and survive a restart, and the open conflicts come first", async () => {
  const dataDir = newDirectory();
  const before = await openMesh({ ...OPTIONS, dataDir });
  await raise(before, 61);
  for (const id of await raise(before, 25)) await before.conflicts.resolve(id, { outcome: "fine" });
  await before.stop();
  const mesh = await openMesh({ ...OPTIONS, dataDir });
  expect((await commandLine(dataDir, "status")).stdout).toContain("Conflicts (last hour): 86");
  expect((await commandLine(dataDir, "conflicts")).stdout).toContain("the newest 50 of 86");

  const dashboard = await open(mesh);
  const { page } = dashboard;
  const resolvable = page.locator("#conflicts [data-action=resolve]");
  await dashboard.reads("#status", /Conflicts \(last hour\)86/);
  await dashboard.reads("#conflicts-title", "Conflicts (61 open)");
  await dashboard.reads("#quarantine-title", "Quarantine (86)");
  expect(await resolvable.count()).toBe(20);
  await dashboard.shoot("conflicts");
  await page.click('#conflicts >> text="Show more (20 of 61)"');
  await expect.poll(() => resolvable.count(), { timeout: 30_000 }).toBe(61);
  await page.click("text=Show resolved");
  await dashboard.reads("#conflicts-title", "61 open, 25 resolved");
  expect(await page.textContent("#conflicts li:nth-child(62)")).toContain("resolved by");

  // A new row arrives above the one that has the focus.
  const focusedRow = 'document.activeElement.closest("li").dataset.key';
  const position = "Math.round(document.activeElement.getBoundingClientRect().top)";
  await resolvable.nth(40).focus();
  const [key, top] = [await page.evaluate(focusedRow), await page.evaluate<number>(position)];
  await raise(mesh, 1);
  await dashboard.reads("#conflicts-title", "62 open");
  expect(await page.evaluate(focusedRow)).toBe(key);
  expect(Math.abs((await page.evaluate<number>(position)) - top)).toBeLessThan(5);
  expect(mesh.status().conflictsLastHour).toBe(87);
}, 120_000);

test("one action discards 41 items, but none that has arrived since", async () => {
  const mesh = await openMesh(OPTIONS);
  await raise(mesh, 41);
  const dashboard = await open(mesh);
  await dashboard.page.click("text=Discard all 41…");
  await dashboard.reads("#dialog-body", "Discards 41 items");
  const later = await raise(mesh, 1);
  await dashboard.confirm("41 items discarded");
  expect((await mesh.quarantine.list()).map(({ conflictId }) => conflictId)).toEqual(later);
  expect(mesh.threats.list()).toEqual([]);
});

test("single discards are warned of the alarm, and stop short of it", async () => {
  const mesh = await openMesh(OPTIONS);
  await raise(mesh, 3);
  const who = { name: "token", origin: "http 127.0.0.1", local: false };
  const decision = { who, kind: "decide", command: "earlier", target: "", share: 0, order: "one" };
  for (let n = 0; n < 39; n++) mesh.threats.act(decision);
  const dashboard = await open(mesh);
  const { page } = dashboard;
  await page.click("#quarantine [data-action=discard]");
  await dashboard.reads("#dialog .notice", /1 such action left.*freeze the mesh.*41 decisions/);
  await dashboard.shoot("near-alarm");
  await dashboard.confirm("data discarded");
  await page.click("#quarantine [data-action=discard]");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", "Nothing was done");
  expect(await mesh.quarantine.list()).toHaveLength(2);
  expect([mesh.status().state, mesh.threats.list()]).toEqual(["running", []]);
});

test("a decision bears the name of the operator who is signed in", async () => {
  const mesh = await openMesh(OPTIONS);
  const [id] = await raise(mesh, 1);
  const dashboard = await open(mesh);
  const { page } = dashboard;
  const devTools = await page.context().newCDPSession(page);
  await devTools.send("WebAuthn.enable");
  await devTools.send("WebAuthn.addVirtualAuthenticator", {
    options: {
      protocol: "ctap2",
      transport: "usb",
      hasResidentKey: true,
      hasUserVerification: true,
      isUserVerified: true,
    },
  });
  await page.click("#account");
  await page.fill('#dialog input[aria-label="name"]', "alice");
  await page.click("#dialog-confirm");
  await page.getByRole("button", { name: "Enrol" }).click();
  await dashboard.reads("#account", "alice");
  await page.click("#inbox [data-action=deny]");
  await dashboard.confirm("denied by alice");
  await page.click("#quarantine [data-action=discard]");
  await dashboard.confirm("data discarded");
  expect(await mesh.conflicts.get(id)).toMatchObject({
    resolution: { by: "alice" },
    quarantine: [{ by: "alice" }],
  });
});

test("each role sees only the buttons that it may use", async () => {
  const mesh = await openMesh(OPTIONS);
  await raise(mesh, 2);
  const offered = async (role: "observe" | "operate") => {
    const dashboard = await open(mesh, role);
    for (const list of ["#inbox", "#conflicts", "#quarantine"])
      await dashboard.page.waitForSelector(`${list} li`);
    await dashboard.find("sector-1");
    const buttons = dashboard.page.locator(
      ":is(.acts, #agent-actions) > button:visible:not(#theme)",
    );
    return [...new Set(await buttons.allTextContents())].sort();
  };
  expect(await offered("observe")).toEqual(["Show resolved"]);
  expect(await offered("operate")).toEqual([
    ...["Cascade…", "Freeze…", "Heal…", "Restart…", "Route around…", "Show resolved"],
    ...["approve", "comment", "deny", "release", "resolve"],
  ]);
});

test("named agents on a phone: an action for all, a conflict's values, a freeze, and a result in view", async () => {
  const mesh = await openMesh({
    kinds: new URL("../agents/conflicting-kinds.mjs", import.meta.url),
  });
  const keys = Array.from({ length: 30 }, (_, n) => `m${n}`);
  for (const key of keys) await mesh.get("meter", key).report(1);
  const dashboard = await open(mesh, undefined, PHONE);
  const { page } = dashboard;
  await page.click("#cascade");
  expect(await page.inputValue("[name=select]")).toBe("meter:*");
  await page.getByLabel("action", { exact: true }).fill("report 4711");
  await page.fill("[name=at]", "now");
  await dashboard.shoot("action-phone");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog .outcome", /^READY.* to 30 agents/);
  await dashboard.shoot("result-phone");
  await page.click("#dialog-cancel");
  expect(await mesh.get("meter", "m7").read()).toBe(4_711);

  await expect(mesh.get("meter", "m7").report(815)).rejects.toThrow();
  await page.click("#conflicts [data-action=resolve]");
  await dashboard.reads("#dialog fieldset", /expected value4711.*received value815/);
  await page.check("[value=received]");
  await dashboard.confirm("the received value is kept");
  // A named agent's values stay out of the permanent log.
  expect((await mesh.conflicts.list())[0].resolution).not.toHaveProperty("value");

  await page.click("#find button");
  await dashboard.reads("#found", "meter:m7");
  const top = 'Math.round(document.querySelector("#found").getBoundingClientRect().top)';
  expect(await page.evaluate(top)).toBe(0);
  await mesh.freeze("meter:m7");
  await dashboard.find("meter:m7");
  await dashboard.reads("#agent dl", /^statefrozen/);
  await dashboard.shoot("named-phone");
});
