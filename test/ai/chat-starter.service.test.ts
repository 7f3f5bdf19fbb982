// The project of `init --chat` in a browser: with its scripted model, and with the AI SDK's providers against a local server.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, vi } from "vitest";
import { gate, serveProviders } from "../support/chat-providers.ts";
import { browse, startServer, textOf } from "../support/pages.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";

const test = testWith("chromium");
const PACKAGES = [
  "@ai-sdk",
  "@vitejs",
  "ai",
  "express",
  "react",
  "react-dom",
  "react-markdown",
  "remark-gfm",
  "vite",
  "zod",
];
const PATIENT = { timeout: 40_000 };
const PIXEL =
  "iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==";
/** A PNG of 3 MB: a decoder ignores what follows its end. */
const PHOTO = Buffer.concat([Buffer.from(PIXEL, "base64"), Buffer.alloc(3_000_000, 1)]);

async function project() {
  const made = projectWith({});
  for (const name of PACKAGES)
    symlinkSync(join(ROOT, "node_modules", name), join(made.directory, "node_modules", name));
  expect(await made.node(join(ROOT, "runtime/index.js"), "init", "--chat")).toMatchObject({
    code: 0,
  });
  return made;
}

async function logIn(page, name, password = "secret") {
  await page.getByLabel("Name").fill(name);
  await page.getByLabel("Password").fill(password);
  await page.getByText("Log in").click();
  return page;
}

async function say(page, text, image?: Buffer) {
  if (image)
    await page
      .getByLabel("Image")
      .setInputFiles({ name: "photo.png", mimeType: "image/png", buffer: image });
  await page.getByLabel("Message").fill(text);
  await page.getByLabel("Message").press("Enter");
}

const click = (page, name) => page.getByRole("button", { name, exact: true }).click();
const answersOf = (page) =>
  expect.poll(() => page.locator("article.assistant").allTextContents(), PATIENT);
const ready = (page) => page.waitForSelector("main[data-status=ready]");
const hasImage = (page) =>
  page.waitForFunction("document.querySelector('article img')?.naturalWidth === 1");

test("it runs at once with its script: login, threads, stop, regenerate, approval, reminder and image", async () => {
  const { directory, node } = await project();
  expect(readFileSync(join(directory, "kinds.js"), "utf8").split("\n").length).toBeLessThanOrEqual(
    60,
  );
  expect(await node("--test")).toMatchObject({ code: 0, stdout: expect.stringMatching(/pass 2/) });
  // So long that no machine is too slow to stop it.
  const script = join(directory, "scripted-model.js");
  writeFileSync(script, readFileSync(script, "utf8").replace("length: 40", "length: 4000"));
  const [{ port }, open] = await Promise.all([startServer(["server.js"], directory), browse()]);
  const one = await logIn(await open(port, "first"), "ada");
  await say(one, "tell me a story");
  const two = await logIn(await open(port, "first"), "ada", "wrong");
  await textOf(two, "[role=alert]").toBe("wrong password");
  await logIn(two, "ada");
  await textOf(two, "nav li a").toBe("tell me a story");
  await two.waitForSelector("article.assistant p:has-text('day')");
  await click(one, "Stop");
  await ready(two);
  await click(one, "Regenerate");
  await two.waitForSelector("main[data-status=streaming] article.assistant p:has-text('day')");
  await click(two, "Stop");
  await answersOf(one).toEqual([expect.stringMatching(/^On .*Stopped$/)]);

  await click(one, "New chat");
  await one.getByText("How can I help?").waitFor();
  await say(one, "remind me in 1 second to stretch");
  await answersOf(one).toEqual([expect.stringContaining("scheduled"), "Reminder: stretch"]);
  await say(one, "pay 20 euros");
  await two.getByRole("link", { name: /^remind/ }).click();
  await click(two, "Approve");
  await textOf(one, "article:last-of-type").toContain("Result: paid 20 euros.");
  await say(one, "look", PHOTO);
  await hasImage(two);
  await textOf(two, "article:last-of-type").toContain("I got your image, but cannot see it.");

  // A message that is refused stays, with its error.
  await say(one, "x".repeat(600_000));
  await textOf(one, "[role=alert]").toContain("at most");
  await two.getByLabel("Delete tell me a story").click();
  await expect.poll(() => one.locator("nav li").count(), PATIENT).toBe(1);
  await click(two, "Log out ada");
  await logIn(two, "eve");
  await ready(two);
  expect(await two.locator("nav li, article").count()).toBe(0);
  await say(one, "weather in Oslo");
  await textOf(one, "article:last-of-type").toContain("Result: sunny in Oslo");
  await ready(one);
  const reasoning = one.getByText("I cannot know today's weather in Oslo");
  await reasoning.waitFor({ state: "hidden" });
  await one.getByText("Reasoning", { exact: true }).click();
  await reasoning.waitFor();
}, 240_000);

/** Replaces the scripted model with the one line that the comment in kinds.js gives for this provider. */
function useProvider(directory, provider, url) {
  onTestFinished(() => void vi.unstubAllEnvs());
  vi.stubEnv(`${provider.toUpperCase()}_BASE_URL`, url);
  vi.stubEnv(`${provider.toUpperCase()}_API_KEY`, "key");
  const path = join(directory, "kinds.js");
  const kinds = readFileSync(path, "utf8");
  const [line] = new RegExp(`const model = .*@ai-sdk/${provider}.*`).exec(kinds) as string[];
  writeFileSync(path, kinds.replace("const model = scriptedModel;", line));
}

const MARKDOWN = `## Plan

| Day | City |
| --- | --- |
| **1** | ${"Lisbon".repeat(40)} |

\`\`\`
${"wide ".repeat(100)}
\`\`\`

[guide](http://127.0.0.1/guide) [script](javascript:document.title='changed') [thread](#other)

![chart](/leak.png?secret) ![logo][logo] <b>raw</b> <img src="/leak.png" onerror="document.title='changed'">

<iframe src="/leak.html"></iframe>

[logo]: /leak.png
`;

/** Dynamic, and with results in blocks, as those of an MCP client. */
const MCP_TOOLS = `
  import { dynamicTool } from "ai";
  const search = dynamicTool({
    inputSchema: z.object({ query: z.string() }),
    needsApproval: true,
    execute: ({ query }) => ({ content: [{ type: "text", text: "<i>" + query + "</i>" }], isError: query === "bad" }),
  });`;

test("it renders Markdown without raw HTML or images, shows MCP's tools, and fits a phone", async () => {
  const models = await serveProviders(({ text, results }) => {
    if (results.length > 0) return { words: ["Finished."] };
    const [, query] = /^find (\w+)/.exec(text) ?? [];
    return query ? { calls: [{ name: "search", input: { query } }] } : { words: [MARKDOWN] };
  });
  onTestFinished(models.close);
  const { directory, node } = await project();
  useProvider(directory, "openai", models.url);
  const path = join(directory, "kinds.js");
  const kinds = readFileSync(path, "utf8").replace("tools: { weather", "tools: { search, weather");
  writeFileSync(path, kinds + MCP_TOOLS);
  const [built, open] = await Promise.all([
    node("node_modules/vite/bin/vite.js", "build"),
    browse(),
  ]);
  expect(built.code).toBe(0);
  const { port } = await startServer(["server.js", "--built"], directory);
  const page = await logIn(await open(port, "t"), "ada");
  const requested: string[] = [];
  page.on("request", (request) => requested.push(request.url()));

  const message = page.getByLabel("Message");
  await message.pressSequentially("**a**");
  await message.press("Shift+Enter");
  await message.pressSequentially("b");
  await message.press("Enter");
  await textOf(page, "article.assistant").toContain('<iframe src="/leak.html">');
  expect(models.asked.map(({ text }) => text)).toEqual(["**a**\nb"]);
  expect(await page.textContent("article.user")).toBe("**a**\nb");
  expect(await message.inputValue()).toBe("");
  expect(await page.locator("article :is(h2, td strong)").allTextContents()).toEqual(["Plan", "1"]);
  expect(await page.locator("article a").allTextContents()).toEqual(["guide"]);
  await textOf(page, "article.assistant").toContain("[Image: chart] [Image: logo] <b>raw</b> <img");
  expect(await page.locator("article :is(img, iframe, b)").count()).toBe(0);

  for (const [query, button, status, result] of [
    ["good", "Approve", "Done", ["<i>good</i>"]],
    ["bad", "Approve", "Failed", ["<i>bad</i>"]],
    ["secrets", "Deny", "Denied", []],
  ]) {
    await ready(page);
    await say(page, `find ${query}`);
    const card = page.getByLabel("Tool search").filter({ hasText: query });
    await card.getByText("Needs your approval").waitFor();
    expect(await card.locator("dt, dd").allTextContents()).toEqual(["query", query]);
    await click(card, button);
    await textOf(page, "article:last-of-type").toContain("Finished.");
    expect(await card.locator("h3").textContent()).toBe(`search ${status}`);
    expect(await card.locator(".result").allTextContents()).toEqual(result);
  }
  expect(requested.filter((url) => url.includes("leak"))).toEqual([]);

  await page.setViewportSize({ width: 360, height: 640 });
  await page.locator("nav").waitFor({ state: "hidden" });
  const widths = "['html', '#messages'].map((it) => document.querySelector(it).scrollWidth)";
  expect(Math.max(...(await page.evaluate(widths)))).toBe(360);
  await click(page, "Threads");
  await page.locator("nav a").click();
  await page.locator("nav").waitFor({ state: "hidden" });
  const send = await page.getByRole("button", { name: "Send" }).boundingBox();
  expect(send.y + send.height).toBeLessThanOrEqual(640);
}, 240_000);

for (const provider of ["anthropic", "openai"])
  test(`with ${provider}, an answer survives a reload, a second tab, a stop and kill -9`, async () => {
    let rest = gate();
    const models = await serveProviders(({ text, results }) => {
      if (results.length > 0) return { words: ["It is ", rest.opened, "sunny."] };
      if (text === "pay") return { calls: [{ name: "pay", input: { euros: 20 } }] };
      return { words: ["Looking."], calls: [{ name: "weather", input: { city: text } }] };
    });
    onTestFinished(models.close);

    const { directory, node } = await project();
    useProvider(directory, provider, models.url);
    // A record of each tool's runs.
    const [path, record] = [join(directory, "kinds.js"), join(directory, "ran.txt")];
    const recording = `
      import { appendFileSync } from "node:fs";
      for (const each of [weather, pay]) {
        const { execute } = each;
        each.execute = (input, options) => (appendFileSync("ran.txt", Object.values(input) + " "), execute(input, options));
      }`;
    writeFileSync(path, readFileSync(path, "utf8") + recording);
    // The model never ends its answer, so a stop would wait for all of its deadline.
    const main = join(directory, "server.js");
    writeFileSync(
      main,
      readFileSync(main, "utf8").replace("mesh.stop()", "mesh.stop({ deadlineMs: 2000 })"),
    );
    const ran = () => (existsSync(record) ? readFileSync(record, "utf8") : "");
    const [built, open] = await Promise.all([
      node("node_modules/vite/bin/vite.js", "build"),
      browse(),
    ]);
    expect(built.code).toBe(0);
    const start = (port = 0) => startServer(["server.js", "--built"], directory, port);
    let server = await start();

    const tabs = [await logIn(await open(server.port, "t"), "ada")];
    const restart = async (end) => {
      const requests = models.asked.length;
      await end();
      server = await start(server.port);
      await expect.poll(() => models.asked.length, PATIENT).toBe(requests + 1);
    };
    const troubles = {
      reload: () => tabs[0].reload(),
      tab: async () => tabs.push(await logIn(await open(server.port, "t"), "ada")),
      stop: () => restart(async () => expect(await server.stop()).toBe(0)),
      kill: () => restart(server.kill),
      pay: () => restart(server.kill),
    };
    const answers: string[] = [];
    for (const [text, trouble] of Object.entries(troubles)) {
      rest = gate();
      await say(tabs[0], text, text === "reload" ? PHOTO : undefined);
      if (text === "pay") {
        await tabs[0].getByText("Approve", { exact: true }).waitFor();
        expect(ran()).not.toContain("20");
        await click(tabs[1], "Approve");
      }
      // The texts of the card's elements, joined.
      const tool =
        text === "pay"
          ? "pay Doneeuros20paid 20 euros"
          : `Looking.weather Donecity${text}sunny in ${text}`;
      await answersOf(tabs[0]).toEqual([...answers, `${tool}It is`]);
      await trouble();
      for (const tab of tabs) await answersOf(tab).toEqual([...answers, `${tool}It is`]);
      rest.open();
      answers.push(`${tool}It is sunny.`);
      for (const tab of tabs) await answersOf(tab).toEqual(answers);
      await ready(tabs[0]);
    }
    expect(ran()).toBe("reload tab stop kill 20 ");
    expect(models.asked).toHaveLength(2 * answers.length + 3);
    expect(models.asked[0].body).toContain(PHOTO.toString("base64"));
    await hasImage(tabs[1]);
    await server.stop();
    const args = [join(ROOT, "runtime/index.js"), "export", "thread", "--data", ".mesh-30k"];
    const stdout = execFileSync(process.execPath, args, {
      cwd: directory,
      encoding: "utf8",
      stdio: "pipe",
      maxBuffer: 2 ** 24,
    });
    expect(stdout.match(/"role":"\w+"/g)).toEqual(
      answers.flatMap(() => ['"role":"user"', '"role":"assistant"']),
    );
  }, 300_000);
