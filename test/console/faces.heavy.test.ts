// Every command in every front end (command line, REPL, HTTP and MCP), against one mesh started as users start it.
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StdioClientTransport } from "@modelcontextprotocol/sdk/client/stdio.js";
import type { CallToolResult } from "@modelcontextprotocol/sdk/types.js";
import { afterAll, assert, beforeAll, test } from "vitest";
import { COMMANDS } from "../../console/cli/commands.ts";
import { readWords } from "../../console/command/arguments.ts";
import type { Command } from "../../console/command/command.ts";
import { wordsOf } from "../../console/command/words.ts";
import { Person } from "../support/person.ts";
import { BIN, environmentOf, Program } from "../support/program.ts";

const SIZE = "--sectors 5 --clusters 2 --agents 2 --workers 2 --growth 4".split(" ");
const PUPPETS = new URL("../agents/commanded-agent.mjs", import.meta.url);
const [AGENT, OTHER, CLUSTER] = [
  "sector-1/cluster-1/agent-1",
  "sector-1/cluster-1/agent-2",
  "sector-5/cluster-2",
];
const READY = `'{"do": "readyNothing"}'`;
const ECHO = `'{"do": "echo", "value": 7}'`;

/** The input for a command, in every front end that offers it. */
interface Told {
  /** In order: prerequisites, reads, a change, and the line that reverts it. */
  readonly lines: readonly string[];
  /** Exit code of the first line that runs the command itself. */
  readonly exit?: 1;
  /** Where the command is available, if not everywhere. */
  readonly only?: "with a person" | "on the command line" | "as a face";
  /** Nothing else may happen meanwhile. */
  readonly alone?: true;
  /** Its page is drawn on a screen; a one-off request gets the data. */
  readonly drawn?: true;
}

/** Keyed by command. $BACKUP stands for the path of a backup. */
const TOLD: Readonly<Record<string, Told>> = {
  start: {
    // This is not the mesh under test.
    lines: ["start --sectors 1 --workers 1 --for 1ms --no-repl --no-http --data started"],
    only: "on the command line",
  },
  // The front ends that this test itself uses.
  attach: { lines: [], only: "as a face" },
  mcp: { lines: [], only: "as a face" },
  status: { lines: ["status", "status sector-1"] },
  top: { lines: ["top --limit 3", "top --per sector --limit 3"] },
  watch: { lines: ["watch --times 1 status"], drawn: true },
  tree: { lines: ["tree", "tree sector-1 --depth 2"] },
  inspect: { lines: [`inspect ${AGENT}`, "inspect sector-1/cluster-1"], alone: true },
  why: { lines: [`why ${AGENT},${OTHER}`] },
  trace: { lines: ["trace last --limit 2"], alone: true },
  history: { lines: ["history"] },
  agents: { lines: ["agents --limit 2"] },
  kpis: { lines: ["kpis"] },
  health: { lines: ["health"] },
  alerts: { lines: ["alerts"] },
  tell: { lines: [`tell ${AGENT} ${READY}`] },
  ask: { lines: [`ask ${AGENT} ${ECHO}`, `ask --sample 3 ${ECHO}`] },
  broadcast: { lines: [`broadcast ${READY}`] },
  forecast: { lines: ["forecast"] },
  operations: { lines: ["operations"] },
  "what-if": { lines: ["what-if"] },
  scatter: { lines: [`scatter ${READY} --at now`] },
  cascade: { lines: [`cascade ${READY} --at now`] },
  delegate: { lines: [`delegate ${ECHO}`] },
  pipeline: {
    lines: [`pipeline ${AGENT},puppet '{"do": "echo", "value": {"do": "echo", "value": 7}}'`],
  },
  // While `delegate` runs, the agent has a task at one call and none at the next.
  reassign: { lines: [`reassign ${AGENT}`], alone: true },
  route: { lines: ["route", `route avoid ${AGENT}`, "route", `route allow ${AGENT}`], alone: true },
  circuits: {
    lines: ["circuits", `circuits trip ${CLUSTER}`, `circuits reset ${CLUSTER}`],
    alone: true,
  },
  // The conditions for switching back take half a minute to meet.
  mode: { lines: ["mode", "mode auto"] },
  threats: { lines: ["threats"] },
  // Before any agent is down.
  heal: { lines: ["heal"], alone: true },
  restart: { lines: [`restart ${AGENT}`], alone: true },
  kill: { lines: [`kill ${AGENT}`], alone: true },
  reload: { lines: ["reload --window 10ms"], alone: true },
  freeze: { lines: [`freeze ${AGENT}`, `thaw ${AGENT}`, "freeze", "thaw"], alone: true },
  thaw: { lines: [`freeze ${AGENT}`, `thaw ${AGENT}`], alone: true },
  diff: { lines: ["diff $BACKUP/state.mesh $BACKUP/state.mesh"] },
  // Each needs a process: test/console/command-line.service.test.ts covers some.
  fork: { lines: ["fork --dry-run"] },
  incident: { lines: ["incident sector-1", "incident sector-1 --yes"] },
  // New agents are admitted after some heartbeats: test/supervisors/scale.heavy.test.ts waits for them.
  scale: { lines: ["scale", "scale add 1 --dry-run"] },
  backup: { lines: ["backup", "backup list"], alone: true },
  restore: { lines: ["restore $BACKUP --data restored --dry-run"], only: "with a person" },
  operators: { lines: ["operators", "operators invite ada --role observe"] },
  sessions: { lines: ["sessions", "sessions kill all"] },
  audit: { lines: ["audit verify", "audit --what cascade --limit 1"] },
  keys: { lines: ["keys", "keys init --dry-run"] },
  devices: { lines: ["devices"] },
  // A mesh without keys has no tokens to show.
  tokens: { lines: ["tokens show none"], exit: 1 },
  certs: { lines: ["certs", "certs init --dry-run"] },
  // No agent sends anything in that time.
  evidence: { lines: [`evidence ${AGENT} --within 10ms`], exit: 1, alone: true },
  verify: { lines: ["verify $BACKUP/manifest.json"], exit: 1, only: "with a person" },
  "dead-letters": { lines: ["dead-letters", "dead-letters summary"] },
  conflicts: { lines: ["conflicts", "conflicts verify"] },
  quarantine: { lines: ["quarantine"] },
  inbox: { lines: ["inbox"] },
  // An address is parsed in any of its spellings.
  undo: { lines: [`route avoid ${AGENT.toUpperCase()}`, "undo"], alone: true },
  logs: { lines: ["logs --limit 1"], alone: true },
  // test/console/stop-and-logs.slow.test.ts stops some.
  stop: { lines: ["stop --dry-run"] },
  say: { lines: ["say how is the mesh"], only: "with a person" },
  doctor: { lines: ["doctor"], only: "with a person" },
  init: { lines: ["init lamps"], only: "on the command line" },
  simulate: { lines: ["simulate --agents 2 --for 1s --faults none"], only: "on the command line" },
  bench: { lines: ["bench workload.ping-pong --smoke"], only: "on the command line" },
  help: { lines: ["help", "help status"], only: "with a person" },
  version: { lines: ["version"], only: "with a person" },
};

let cwd: string;
let backup: string;
let http: { readonly origin: string; readonly token: string };
let repl: Repl;
let client: Client;
const programs: Program[] = [];

function begin(words: readonly string[], input?: string | "nothing"): Program {
  const program = new Program(cwd, words, input);
  programs.push(program);
  return program;
}

/** A client that pipes lines to `attach`. */
class Repl {
  readonly #program: Program = begin(["attach"]);
  #last: Promise<unknown> = Promise.resolve();

  /** Returns the output for a line, from both streams. */
  type(line: string): Promise<string> {
    const said = this.#last.then(() => this.#type(line));
    this.#last = said.catch(() => {});
    return said;
  }

  async #type(line: string): Promise<string> {
    const program = this.#program;
    program.out = program.talk = "";
    // A JSON document marks the end: all output before it belongs to the line.
    const answer = line === "undo" ? "yes\n" : "";
    program.child.stdin?.write(`${line.replaceAll("$BACKUP", backup)}\n${answer}version --json\n`);
    const [end] = await program.says(/^\{"version":.*\n/m);
    // Without the question, if there was one.
    return program.talk + program.out.replace(end, "").replace(/^.*\(yes or no\)\n/s, "");
  }
}

/** A line in structured form, for front ends that do not parse text. */
interface Call {
  readonly command: Command;
  readonly words: readonly string[];
  readonly args: Record<string, unknown>;
}

function callOf(line: string): Call {
  const [name, ...words] = wordsOf(line.replaceAll("$BACKUP", backup));
  const command = COMMANDS.find((known) => known.name === name);
  if (command === undefined) assert.fail(`no command is called ${name}`);
  return { command, words, args: readWords(command, words).args };
}

interface Answer {
  readonly status: number;
  readonly failed: boolean;
  readonly document: unknown;
}

async function post(name: string, args: object): Promise<Answer> {
  const response = await fetch(`${http.origin}/v1/commands/${name}`, {
    method: "POST",
    headers: { authorization: `Bearer ${http.token}`, "content-type": "application/json" },
    body: JSON.stringify(args),
  });
  const failed = response.headers.get("mesh-failed") === "true";
  return { status: response.status, failed, document: await response.json() };
}

interface Result {
  readonly page: string;
  readonly data: Record<string, unknown>;
  readonly isError: boolean;
}

async function callTool(name: string, args: Record<string, unknown>): Promise<Result> {
  const result = (await client.callTool({ name, arguments: args })) as CallToolResult;
  const { content, structuredContent: data = {}, isError = false } = result;
  return { page: (content[0] as { text: string }).text, data, isError };
}

/** Calls the tool: a change to the mesh is only made on the second call. */
async function confirmed({ command, args }: Call): Promise<Result> {
  const first = await callTool(command.name, args);
  if (!command.changesWith(args)) return first;
  assert.deepInclude(first.data, { done: false, command: command.name }, first.page);
  return callTool(command.name, { ...args, confirm: first.data.confirm });
}

/** Member names of a document; for a list, those of its rows. */
function membersOf(document: unknown): readonly string[] {
  if (Array.isArray(document)) return membersOf(document[0]);
  return Object.keys((document ?? {}) as object).sort();
}

/** A page without its variable parts: figures, times, ids, and their padding. */
function still(page: string): readonly string[] {
  const lines = page.split("\n").map((line) =>
    line
      .replace(/\b\w+-\w+-\d{6,}\b|(?<=invitation=)\S+|\b[0-9a-f]{32,}\b/g, "#")
      .replace(/\d[\d:.,TZ-]*( ?([KMG]i)?B\b| ?(ms|µs|s|m|h)\b|%)?/g, "#")
      .replace(/[#–\s]+/g, " ")
      .trim(),
  );
  // Some lists gain a row with each read.
  return [...new Set(lines)].filter((line) => line !== "");
}

/** The first line that runs the command itself, and the lines before and after it. */
function partsOf(name: string): readonly [readonly string[], string, readonly string[]] {
  const { lines } = TOLD[name];
  const own = lines.findIndex((line) => wordsOf(line)[0] === name);
  return [lines.slice(0, own), lines[own], lines.slice(own + 1)];
}

/** Runs the command's own first line in a front end, and the surrounding lines in the REPL. */
async function amongOthers<T>(name: string, run: (call: Call) => Promise<T>): Promise<T> {
  const [before, own, after] = partsOf(name);
  const call = callOf(own);
  for (const line of before) await repl.type(line);
  const outcome = await run(call);
  // If nothing was changed, there is nothing to undo.
  if (before.length > 0 || call.command.changesWith(call.args))
    for (const line of after) await repl.type(line);
  return outcome;
}

/** The one document that the command line prints with --json. */
async function printed(name: string): Promise<unknown> {
  const { code, out, talk } = await amongOthers(
    name,
    ({ words }) => begin([name, ...words, "--json"], "").ended,
  );
  assert.equal(code, TOLD[name].exit ?? 0, talk + out);
  assert.match(out, /^.+\n$/);
  return JSON.parse(out);
}

async function answersEverywhere(name: string): Promise<void> {
  const { lines, exit = 0 } = TOLD[name];
  const document = await printed(name);
  const answer = await amongOthers(name, ({ args }) => post(name, args));
  assert.deepInclude(answer, { status: 200, failed: exit === 1 }, JSON.stringify(answer));
  assert.deepEqual(membersOf(answer.document), membersOf(document));
  const pages: string[] = [];
  for (const line of lines) {
    const page = await repl.type(line);
    assert.match(page, /^(?!error: )./);
    pages.push(page);
  }
  for (const [index, line] of lines.entries()) {
    const { data, isError } = await samePage(name, line, pages[index]);
    if (line !== partsOf(name)[1]) continue;
    assert.equal(isError, exit === 1);
    // A document that is not an object is wrapped in a single member.
    const isRecord = typeof document === "object" && document !== null && !Array.isArray(document);
    assert.deepEqual(membersOf(isRecord ? data : data.data), membersOf(document));
  }
}

/** Repeats through a tool what the REPL did, and expects the same text. */
async function samePage(name: string, line: string, said: string): Promise<Result> {
  const call = callOf(line);
  let result = await confirmed(call);
  if (TOLD[name].drawn) return result;
  let page = said;
  // The data may have changed between two reads: then both read again.
  const isLook = !call.command.changesWith(call.args);
  for (
    let again = 5;
    isLook && again > 0 && `${still(page)}` !== `${still(result.page)}`;
    again--
  ) {
    page = await repl.type(line);
    result = await confirmed(call);
  }
  assert.deepEqual(still(result.page), still(page));
  return result;
}

/** Front ends that do not offer the command say so, and say where it is available. */
async function answersAtHome(name: string): Promise<void> {
  const { lines, only } = TOLD[name];
  if (only !== "as a face") await printed(name);
  if (only === "with a person") {
    // In this process, which has already loaded everything it needs.
    const person = new Person({ cwd, env: { MESH_HTTP: "" } });
    await person.run(name, ...callOf(lines[0]).words);
    assert.isNotEmpty(still(person.out));
    assert.deepEqual(still(await repl.type(lines[0])), still(person.out));
  } else {
    const why = `error: ${name}: not available in a REPL: run it on the command line\n`;
    assert.equal(await repl.type(name), why);
  }
  const why = `${name}: cannot be sent to a running mesh: run it on the command line`;
  const { status, document } = await post(name, {});
  assert.equal(status, 404);
  assert.deepInclude((document as { error: object }).error, { message: why });
  assert.include(await callTool(name, {}).then(() => "called", String), why);
}

beforeAll(async () => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-faces-"));
  // In the mesh's directory, so that files that reload leaves next to a module are removed with it.
  writeFileSync(join(cwd, "agent.mjs"), `export { default } from "${PUPPETS}";\n`);
  const words = ["start", ...SIZE, "--agent", "agent.mjs", "--http", "127.0.0.1:0"];
  const mesh = begin(words, "nothing");
  const [, origin, token] = await mesh.says(/dashboard (http\S+)\/\?token=(\S+)\n/);
  http = { origin, token };
  repl = new Repl();
  client = new Client({ name: "test", version: "1" });
  const server = { command: process.execPath, args: [BIN, "mcp"], cwd, env: environmentOf(cwd) };
  await client.connect(new StdioClientTransport({ ...server, stderr: "ignore" }));
  // For commands that read past state.
  const { document } = await post("backup", {});
  backup = (document as { backup: { path: string } }).backup.path;
  await repl.type(`cascade ${READY} --at now`);
}, 60_000);

afterAll(async () => {
  await client?.close();
  for (const { child } of programs) child.kill("SIGKILL");
  await Promise.all(programs.map(({ ended }) => ended));
  rmSync(cwd, { recursive: true });
});

test("every command has a test case here", () => {
  const names = COMMANDS.map(({ name }) => name);
  // This mesh has no kinds, so `find` and `runs` have a separate test.
  const separate = ["find", "runs"];
  // These are tested in embedded-console, named-transfer, damage and dashboard-named, on meshes with kinds.
  const elsewhere = [
    "dashboard",
    "export",
    "import",
    "destroy",
    "add",
    "remove",
    "compact",
    "browse",
    "check",
    "salvage",
    // In tap.slow.test.ts.
    "tap",
    // In test/nodes/hosting.service.test.ts.
    "set-secret",
    // In test/services/supervision.slow.test.ts, on a mesh with services.
    "outages",
  ];
  assert.sameMembers([...Object.keys(TOLD), ...separate, ...elsewhere], names);
});

/** Time limit in ms; simulations run at the lowest priority on the machine. */
const WITHIN_MS = 180_000;

for (const [name, { only, alone }] of Object.entries(TOLD)) {
  if (alone) continue;
  const [where, answers] = only ? [only, answersAtHome] : ["in every face", answersEverywhere];
  test.concurrent(`${name} ${where}`, () => answers(name), WITHIN_MS);
}

for (const [name, { alone }] of Object.entries(TOLD))
  if (alone) test(`${name} in every front end`, () => answersEverywhere(name));

test("a script gets an error when no provable message arrived", async () => {
  const { code, out } = await begin(["evidence", AGENT, "--within", "10ms", "--json"], "").ended;
  assert.equal(code, 1);
  const message = `no message from or to ${AGENT} crossed a thread in 10ms`;
  assert.deepEqual(JSON.parse(out), { error: { code: "MESH_NO_EVIDENCE", message } });
});

test.each([
  ["freeze", { scope: "foo" }, "scope"],
  ["cascade", { verb: "sync", select: "foo" }, "select"],
  ["delegate", { task: "foo", to: "foo" }, "to"],
  ["delegate", { task: "foo", requires: "foo,puppet" }, "requires"],
  ["ask", { capability: "foo", message: 1 }, "capability"],
  ["pipeline", { stages: "foo", message: 1 }, "stages"],
  ["reassign", { agents: [CLUSTER] }, "agents"],
  ["fork", { stop: "fork-9" }, "stop"],
  ["operations", { action: "cancel", id: "foo" }, "id"],
])("HTTP names what is wrong with %s %j", async (command, args, field) => {
  const { status, document } = await post(command, args);
  assert.include([400, 404], status);
  assert.equal((document as { error: { field?: string } }).error.field, field);
});

test("an error has the same code and message in every front end", async () => {
  const [line, args] = ["inspect sector-99", { address: "sector-99" }];
  const { code, out, talk } = await begin([...line.split(" "), "--json"], "").ended;
  assert.equal(code, 1);
  const { error } = JSON.parse(out) as { error: { code: string; message: string } };
  assert.equal(error.code, "MESH_UNKNOWN_ACTOR");
  assert.equal(talk, `error: ${error.message}\n`);
  assert.equal(await repl.type(line), talk);
  const { status, document } = await post("inspect", args);
  assert.equal(status, 404);
  assert.deepEqual(document, { error: { ...error, field: "address" } });
  const { data, isError } = await callTool("inspect", args);
  assert.isTrue(isError);
  assert.deepEqual(data, { error });
});

test.each([
  ["find", "find order status=open", 'there is no role or kind "order"'],
  ["runs", "runs list order", "has no kinds"],
])("%s says in every front end that this mesh has no kinds", async (command, line, text) => {
  const { args } = callOf(line);
  const { code, out, talk } = await begin([...line.split(" "), "--json"], "").ended;
  assert.equal(code, 1);
  assert.include(talk, text);
  assert.equal(await repl.type(line), talk);
  assert.deepEqual((await post(command, args)).document, JSON.parse(out));
  assert.deepEqual((await callTool(command, args)).data, JSON.parse(out));
});
