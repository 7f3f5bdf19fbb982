// Takes docs/chat.png: the project of `init --chat` with its scripted model, on a desktop and on a phone. Needs the
// build and Chromium (CHROMIUM=/path/to/it).
//   node scripts/chat-picture.mjs [DIRECTORY]
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { openBrowser } from "../dist/bench/harness/browser.js";

const ROOT = fileURLToPath(new URL("..", import.meta.url));
const [directory = join(ROOT, "docs")] = process.argv.slice(2);
const DESKTOP = { viewport: { width: 1_000, height: 720 } };
const PHONE = {
  viewport: { width: 375, height: 720 },
  isMobile: true,
  hasTouch: true,
  colorScheme: "dark",
};
const PACKAGES = [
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

const project = mkdtempSync(join(tmpdir(), "chat-picture-"));
const browser = await openBrowser();
let server;
try {
  const url = await startProject();
  const desktop = await logIn(DESKTOP, `${url}#help`);
  await say(desktop, "What can you do?");
  await desktop.getByText("New chat").click();
  await desktop.waitForSelector("#greeting");
  await say(desktop, "What is the weather in Lisbon?");
  await say(desktop, "Please pay 20 euros for the tickets");
  await desktop.getByText("Reasoning").click();
  const phone = await logIn(PHONE, `${url}#help`);
  await phone.waitForSelector("table");
  await saveSideBySide([await desktop.screenshot(), await phone.screenshot()]);
} finally {
  await browser.close();
  if (server?.kill()) await once(server, "close");
  rmSync(project, { recursive: true });
}

/** Resolves with its URL. */
async function startProject() {
  const manifest = { type: "module", dependencies: { "mesh-30k": "*" } };
  writeFileSync(join(project, "package.json"), JSON.stringify(manifest));
  mkdirSync(join(project, "node_modules"));
  symlinkSync(ROOT, join(project, "node_modules/mesh-30k"));
  for (const name of PACKAGES)
    symlinkSync(join(ROOT, "node_modules", name), join(project, "node_modules", name));
  execFileSync(process.execPath, [join(ROOT, "runtime/index.js"), "init", project, "--chat"]);
  const env = { ...process.env, PORT: "0", DATABASE_URL: undefined, MESH_DATA: undefined };
  server = spawn(process.execPath, ["server.js"], {
    cwd: project,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  let said = "";
  for await (const chunk of server.stdout.iterator({ destroyOnReturn: false })) {
    said += chunk;
    const [, url] = /Open (http\S+) /.exec(said) ?? [];
    if (url !== undefined) return url;
  }
  throw new Error(`the server has ended: ${said}`);
}

async function logIn(device, url) {
  const page = await browser.newPage(device);
  await page.goto(url);
  await page.getByLabel("Name").fill("ada");
  await page.getByLabel("Password").fill("secret");
  await page.getByText("Log in").click();
  return page;
}

async function say(page, text) {
  await page.getByLabel("Message").fill(text);
  await page.getByText("Send").click();
  await page.waitForSelector("main[data-status=ready] article.assistant:last-of-type");
}

async function saveSideBySide(screenshots) {
  const page = await browser.newPage({ viewport: { width: 1_451, height: 770 } });
  const images = screenshots.map(
    (png) =>
      `<img src="data:image/png;base64,${png.toString("base64")}" style="border: 1px solid #ccd; border-radius: 12px">`,
  );
  await page.setContent(
    `<body style="display: flex; gap: 24px; margin: 24px; background: #e9eaf0">${images.join("")}`,
  );
  await page.screenshot({ path: join(directory, "chat.png") });
}
