// Clients in a browser, of `start`, and of several nodes.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { attachMesh, createMesh } from "../../dist/index.js";
import { Cable } from "../support/cable.ts";
import { until } from "../support/mesh.ts";
import { kindsModule, temporaryDirectory } from "../support/named.ts";
import { NatsServer } from "../support/nats-server.ts";
import { browse, startServer, textOf } from "../support/pages.ts";
import { OWNER_PASSWORD, PostgresServer } from "../support/postgres-server.ts";
import { Program } from "../support/program.ts";
import { testWith } from "../support/programs.ts";
import { projectWith, ROOT } from "../support/project.ts";
import { CLIENT_KINDS, connectTo, POLICY, serve } from "../support/served-clients.ts";
import { blocksOf, consoleOf, fileName } from "../support/snippets.ts";

const numbers = (length) => Array.from({ length }, (_, i) => i + 1);
const startExample = (name, cwd = temporaryDirectory(), port = 0) =>
  startServer([join(ROOT, "examples", name, "server.js")], cwd, port);

testWith("chromium")("the starter's lamps change in all windows, and survive a kill", async () => {
  const [server, open] = await Promise.all([startExample("starter"), browse()]);
  const [one, two] = [await open(server.port), await open(server.port)];
  await one.getByText("attic").click();
  await textOf(two, "#lamps").toContain("attic: gold (1)");
  await server.kill();
  await startExample("starter", server.cwd, server.port);
  const three = await open(server.port);
  await textOf(three, "#lamps").toContain("attic: gold (1)");
  await three.click("#all");
  await textOf(two, "#lamps").toBe("porch: green (1)hall: green (1)attic: green (2)");
});

testWith("chromium")(
  "the starter works behind a proxy that removes a prefix and the port",
  async () => {
    const [server, open] = await Promise.all([startExample("starter"), browse()]);
    const rewrite = (text) =>
      text
        .replace(/^(\w+) \/(app\/)?/, (_, verb, app) => `${verb} /${app ? "" : "other/"}`)
        .replace(/^(host: .*):\d+/im, "$1");
    const proxy = createServer((near) => {
      const far = connect(server.port, "127.0.0.1").on("error", () => {});
      near.on("data", (bytes) => far.write(rewrite(bytes.toString("latin1")), "latin1"));
      far.pipe(near.on("error", () => {}).on("close", () => far.destroy()));
    });
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    onTestFinished(() => void proxy.close());
    const page = await open(`${proxy.address().port}/app`);
    await page.getByText("attic").click();
    await textOf(page, "#lamps").toContain("attic: gold (1)");
  },
);

testWith("chromium")(
  "the chat has a login, rooms, history and presence, and survives a kill",
  async () => {
    const [server, open] = await Promise.all([startExample("chat"), browse()]);
    const submit = async (page, fields) => {
      for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text);
      await page.keyboard.press("Enter");
    };
    const [ada, bob] = [await open(server.port), await open(server.port)];
    await submit(ada, { Name: "ada", Password: "one" });
    await submit(ada, { Message: "<b>hi</b>" });
    await submit(bob, { Name: "ada", Password: "two" });
    await textOf(bob, "#status").toMatch(/did not accept/);
    await submit(bob, { Name: "bob" });
    await textOf(bob, "#lines").toBe("ada: <b>hi</b>");
    await textOf(ada, "#online").toBe("ada, bob");

    await server.kill();
    await submit(bob, { Message: "still here" });
    await startExample("chat", server.cwd, server.port);
    await textOf(ada, "#lines").toBe("ada: <b>hi</b>bob: still here");

    await bob.getByText("garden").click();
    await textOf(ada, "#online").toBe("ada");
    await textOf(bob, "#lines").toBe("");
    await ada.getByText("garden").click();
    await textOf(ada, "#online").toBe("ada, bob");
    await bob.close();
    await textOf(ada, "#online").toBe("ada");
  },
);

testWith("chromium")("the quiz shows a question at T, in tabs with wrong clocks", async () => {
  const [{ port }, open] = await Promise.all([startExample("quiz"), browse()]);
  const cable = await Cable.to(port, 60);
  onTestFinished(() => cable.close());
  const withClock = (offsetMs) => `
    const [now, steady] = [Date.now, performance.now.bind(performance)];
    Date.now = () => now() + ${offsetMs};
    performance.now = () => steady() + ${offsetMs};
    new MutationObserver(() => document.querySelector("#choices button") && (window.shownMs ??= now()))
      .observe(document, { childList: true, subtree: true });`;
  const pages = [
    await open(port, "ada", withClock(3_600_000)),
    await open(cable.port, "bob", withClock(-3_600_000)),
  ];
  await textOf(pages[1], "#player").toBe("You are bob");
  await pages[0].getByText("Next question").click();
  for (const page of pages) {
    await textOf(page, "h1").toMatch(/planet/);
    const opensMs = Date.parse((await page.textContent("#status")).split(" ").at(-1));
    // The event arrived 2 s earlier. A busy machine may show it late; the tests in virtual time check that side.
    expect((await page.evaluate("shownMs")) - opensMs).toBeGreaterThan(-500);
  }
  await pages[1].getByText("Mercury").click();
  await textOf(pages[0], "h1").toBe("bob was first");
});

test("start serves clients by a token or a module, and their calls run once through a kill", async () => {
  const files = blocksOf("docs/web-apps.md")
    .filter(fileName)
    .map((block) => [fileName(block), block.text]);
  const { directory } = projectWith(Object.fromEntries(files));
  const [withToken, withModule] = consoleOf("docs/web-apps.md", "mesh-30k start").typed;
  const run = (line, port = 0) => {
    const words = `${line.replace("7301", port)} --no-http --workers 1`.split(" ").slice(1);
    const program = new Program(directory, words);
    onTestFinished(async () => void (program.child.kill("SIGKILL") && (await program.ended)));
    return program;
  };
  const first = run(withToken);
  const [url, port] = await first.says(/ws:\S+:(\d+)\/mesh/);
  await expect(connectTo(url)).rejects.toMatchObject({ code: "MESH_UNAUTHENTICATED" });
  expect((await fetch(`http://127.0.0.1:${port}/healthz`)).status).toBe(404);
  const token = readFileSync(join(directory, ".mesh-30k/client.token"), "utf8");
  const trusted = await connectTo(url, { token });
  const said = numbers(5000).map(() =>
    trusted.get("room", "staff", { timeoutMs: 120_000 }).say("hi"),
  );
  await said[100];
  first.child.kill("SIGKILL");
  await first.ended;
  const second = run(withToken, port);
  expect(await Promise.all(said)).toEqual(numbers(5000));
  second.child.stdin.end();
  expect((await second.ended).code).toBe(0);

  const wrong = await run(withModule.replace("./auth.js", "./kinds.js")).ended;
  expect(wrong.talk).toMatch(/client-auth: .*authenticate: expected a function/);
  await run(withModule, port).says(/clients connect/);
  const client = await connectTo(url, { token: "a-session-token" });
  expect(await client.get("room", "lobby").say("hi")).toBe(1);
  await expect(client.get("room", "staff").say("hi")).rejects.toMatchObject({
    code: "MESH_FORBIDDEN",
  });
});

const SECRET = "the same for all nodes, ".repeat(2).trim();

/** Starts the servers of a mesh, and returns what starts its nodes: in this process, or as a program. */
async function cluster(kinds = CLIENT_KINDS) {
  const [nats, postgres] = await Promise.all([
    NatsServer.start(),
    PostgresServer.start({ durable: false }),
  ]);
  onTestFinished(() => Promise.all([nats.stop(), postgres.stop()]));
  const optionsOf = (name) => ({
    kinds: kinds.href,
    maxActive: 600,
    workers: 1,
    log: "silent",
    dataDir: temporaryDirectory(),
    store: { url: postgres.url("postgres"), password: OWNER_PASSWORD, node: name },
    nodes: { join: nats.url, secret: SECRET, name },
  });
  const startProgram = (name) => {
    const child = spawn(process.execPath, [
      kindsModule(`await createMesh(${JSON.stringify(optionsOf(name))});`),
    ]);
    const ended = once(child, "close");
    onTestFinished(async () => void (child.kill("SIGKILL") && (await ended)));
    return child;
  };
  return { start: (name) => createMesh(optionsOf(name)), startProgram };
}

/** Counts up in eight rooms, and listens to and watches them. `optionsOf` gives the options of a call. */
async function talk(mesh, prefix, subscribing = {}, optionsOf = (_) => ({})) {
  let isTalking = true;
  onTestFinished(() => {
    isTalking = false;
  });
  const enter = async (key) => {
    const [heard, answers] = [[], []];
    await mesh.subscribe(
      "room",
      key,
      { line: (n) => heard.push(n) },
      { ...subscribing, onGap: () => heard.push("gap") },
    );
    const lines = await mesh.watch("room", key, subscribing).lines();
    const lengths = [];
    lines.subscribe(({ length }) => lengths.push(length));
    const count = async () => {
      for (let n = 1; isTalking; n++) {
        const room = mesh.get("room", key, { timeoutMs: 90_000, ...optionsOf(n) });
        answers.push(await room.say(n).catch(String));
        if (lines.error === undefined) expect(lines.value).toHaveLength(n);
        await new Promise((resolve) => setTimeout(resolve, 20));
      }
    };
    return { key, heard, answers, lines, lengths, counting: count() };
  };
  const rooms = await Promise.all(numbers(8).map((n) => enter(prefix + n)));
  return {
    hasLeft: (node) =>
      until("a move", () => rooms.some(({ key }) => node.named.rowOf(`room:${key}`) < 0), 60_000),
    hearsMore() {
      const counts = rooms.map(({ answers }) => answers.length);
      return until(
        "new events",
        () => rooms.every(({ heard }, i) => heard.at(-1) > counts[i] + 2),
        90_000,
      );
    },
    /** Each call has run once, and each event was heard once, in order, or is covered by a gap. */
    async check() {
      isTalking = false;
      for (const { key, heard, answers, lines, lengths, counting } of rooms) {
        await counting;
        const all = numbers(answers.length);
        expect(answers).toEqual(all);
        await expect.poll(() => lines.value, { timeout: 60_000 }).toEqual(all);
        expect(lengths).toEqual(lengths.toSorted((a, b) => a - b));
        expect(await mesh.get("room", key).state()).toMatchObject({ lines: all, online: ["ada"] });
        expect(heard.filter((n) => n !== "gap")).toEqual(all.filter((n) => heard.includes(n)));
        expect(
          heard.filter((n, i) => n !== "gap" && !["gap", n - 1].includes(heard[i - 1] ?? 0)),
        ).toEqual([]);
      }
    },
  };
}

const testNodes = testWith("nats-server", "postgresql");

testNodes(
  "a client continues while its agents move, and then its own node stops",
  async () => {
    const { start } = await cluster();
    await using one = await start("one");
    const { connect, server } = await serve(one);
    const talking = await talk(await connect(), "room-");
    await using two = await start("two");
    await talking.hasLeft(one);
    await talking.hearsMore();
    await one.stop();
    // As a load balancer would send the client to the other node.
    await attachMesh(two, server, POLICY);
    await talking.hearsMore();
    await talking.check();
  },
  180_000,
);

testNodes(
  "a client's calls, and those with a key, outlast the death of their agents' node",
  async () => {
    const { start, startProgram } = await cluster();
    await using one = await start("one");
    const both = [
      await talk(await (await serve(one)).connect(), "client-"),
      await talk(one, "keyed-", { user: { id: "ada" } }, (n) => ({ idempotencyKey: `${n}` })),
    ];
    const two = startProgram("two");
    for (const talking of both) await talking.hasLeft(one).then(talking.hearsMore);
    two.kill("SIGKILL");
    for (const talking of both) await talking.hearsMore().then(talking.check);
  },
  180_000,
);

testNodes(
  "a kind's rule decides all, find and subscriptions for agents on another node",
  async () => {
    const { start } = await cluster(new URL("../agents/access-kinds.mjs", import.meta.url));
    await using one = await start("one");
    await using two = await start("two");
    const keys = numbers(24).map(String);
    const own = keys.filter((key) => key % 2 === 0).sort();
    const setMembers = (key, members) =>
      one.get("board", key, { idempotencyKey: `${members}` }).setMembers(members);
    const isSpread = async () => {
      for (const key of keys) await setMembers(key, [own.includes(key) ? "ada" : "bob"]);
      return [one, two].every((node) => own.some((key) => node.named.rowOf(`board:${key}`) >= 0));
    };
    await until("agents on both nodes", isSpread, 60_000);
    const client = await (await serve(one, { allow: undefined })).connect();
    const reached = async () => {
      const found = [];
      for await (const { key } of client.find("board", {})) found.push(key);
      const { outcomes } = await client.all("board", { stored: true }).ping();
      return [found.sort(), [...outcomes.keys()].sort()];
    };
    // Both reject while a sector is moving.
    await expect.poll(reached, { timeout: 60_000 }).toEqual([own, own]);
    const heard = [];
    const handlers = { changed: () => heard.push("changed") };
    for (const key of own)
      await client.subscribe("board", key, handlers, { onError: ({ code }) => heard.push(code) });
    for (const key of own) await setMembers(key, ["eve"]);
    await expect.poll(() => heard, { timeout: 60_000 }).toEqual(own.map(() => "MESH_FORBIDDEN"));
  },
  180_000,
);
