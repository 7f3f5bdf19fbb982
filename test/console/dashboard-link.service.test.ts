// The dashboard of a process that is paused, killed, stopped and started again.
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { shareBrowser } from "../support/dashboard.ts";
import { newDirectory } from "../support/embedded.ts";
import { Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";

const test = testWith("chromium");
const newPage = shareBrowser();

const COUNT_MESSAGES = `window.messages = 0;
  window.WebSocket = class extends WebSocket {
    constructor(...args) {
      super(...args);
      this.addEventListener("message", () => window.messages++);
    }
  };`;

async function start(directory: string, port: string, ...more: string[]) {
  const size = more.includes("--sectors") ? [] : ["--sectors", "2"];
  const words = ["--clusters", "2", "--agents", "3", "--workers", "1", ...size, ...more];
  const program = new Program(directory, ["start", "--http", `127.0.0.1:${port}`, ...words]);
  const end = async (signal: NodeJS.Signals) => {
    program.child.kill(signal);
    await program.ended;
  };
  onTestFinished(() => end("SIGKILL"));
  const [url] = await program.says(/http:\S+token=\S+/);
  return { url, port: new URL(url).port, child: program.child, end };
}

test("a paused or killed mesh dims the page, and a new token is asked for by name", async () => {
  const directory = newDirectory();
  const first = await start(directory, "0");
  const dashboard = await newPage();
  const { page } = dashboard;
  const opacity = () => page.evaluate('getComputedStyle(document.querySelector("main")).opacity');
  await page.clock.install();
  await page.addInitScript(COUNT_MESSAGES);
  await dashboard.goto(first.url);
  expect(await opacity()).toBe("1");

  first.child.kill("SIGSTOP");
  // Five seconds of the page's clock, after the last message that was still on its way.
  for (let seen = -1; seen !== (await page.evaluate("window.messages"));) {
    seen = await page.evaluate("window.messages");
    await page.clock.runFor(5_000);
  }
  expect(await page.textContent("#link")).toBe("no answer");
  expect(await page.textContent("#banner")).toMatch(/does not answer.*are from .*\d\d:\d\d:\d\d/);
  expect(Number(await opacity())).toBeLessThan(0.5);
  await dashboard.shoot("paused");
  first.child.kill("SIGCONT");
  await page.waitForSelector('#link[data-state="live"]');
  expect(await page.isVisible("#banner")).toBe(false);

  await first.end("SIGKILL");
  await dashboard.reads("#banner", /is lost.*figures are from/);
  expect(Number(await opacity())).toBeLessThan(0.5);
  await page.click("#freeze");
  await page.click("#dialog-confirm");
  await dashboard.reads("#dialog [role=alert]", "the outcome is unknown");
  await page.click("#dialog-cancel");

  const second = await start(directory, first.port);
  await dashboard.reads("#banner", "Open the new URL");
  await dashboard.goto(second.url);
}, 120_000);

test("with a token file, the page follows a restart into another shape", async () => {
  const token = ["--http-token-file", join(newDirectory(), "token")];
  const first = await start(newDirectory(), "0", ...token);
  const dashboard = await (await newPage()).goto(first.url);
  await dashboard.reads("#status", "12 / 12 active");
  await first.end("SIGTERM");
  await dashboard.reads(".stale #banner", "figures are from");
  await start(newDirectory(), first.port, "--sectors", "5", ...token);
  await dashboard.reads("body:not(.stale) #status", "30 / 30 active");
  await dashboard.find("5/2/3");
  expect(await dashboard.page.textContent("#agent-title")).toBe("sector-5/cluster-2/agent-3");
}, 120_000);
