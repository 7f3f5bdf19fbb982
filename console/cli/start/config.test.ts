import { mkdirSync, mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeAll, describe, test } from "vitest";
import { dataFolder } from "../../command/front-end.ts";
import { SETTINGS } from "../../command/settings.ts";
import { ConfigError } from "../../terminal/exit.ts";
import { readConfig } from "./config.ts";

let cwd: string;
beforeAll(() => {
  cwd = mkdtempSync(join(tmpdir(), "mesh-config-"));
  mkdirSync(join(cwd, "conf"));
  mkdirSync(join(cwd, "conf/series"));
  writeFileSync(join(cwd, "conf/agent.js"), "export default {};");
});

interface Sources {
  readonly flags?: Record<string, unknown>;
  readonly env?: Record<string, string>;
  readonly yaml?: string | Buffer;
}

function read({ flags = {}, env = {}, yaml }: Sources) {
  if (yaml !== undefined) writeFileSync(join(cwd, "conf/mesh.yaml"), yaml);
  return readConfig({ flags, env, cwd, file: yaml === undefined ? undefined : "conf/mesh.yaml" });
}

function problemsOf(sources: Sources): readonly string[] {
  try {
    read(sources);
  } catch (error) {
    assert.instanceOf(error, ConfigError);
    assert.equal(error.exitCode, 2);
    return error.problems;
  }
  return assert.fail("expected a ConfigError");
}

test("supervision takes regions by their addresses", () => {
  const { settings } = read({
    yaml: `supervision:
  intensity: { maxRestarts: 10 }
  regions:
    sector-2/cluster-1: { strategy: rest-for-one, restart: permanent }`,
  });
  assert.deepEqual(settings.supervision, {
    intensity: { maxRestarts: 10 },
    regions: { "sector-2/cluster-1": { strategy: "rest-for-one", restart: "permanent" } },
  });
});

test("a service's name and tags are the user's own, and its options may have dashes", () => {
  const { settings } = read({
    yaml: `remote-kinds:
  service:
    http:
      members:
        my-auth: http://127.0.0.1:1
        headers:
          url: http://127.0.0.1:2
          impedance-class: CLASS_D_GPU
          headers: { x-api-key: 1234 }
          tags: { model: 3, online: true, rack-id: 7 }`,
  });
  assert.deepEqual(settings.remoteKinds?.service.http?.members, {
    "my-auth": "http://127.0.0.1:1",
    headers: {
      url: "http://127.0.0.1:2",
      impedanceClass: "CLASS_D_GPU",
      headers: { "x-api-key": "1234" },
      tags: { model: 3, online: true, "rack-id": 7 },
    },
  });
});

test("a file may have CR line ends", () => {
  const [problem] = problemsOf({ yaml: "workers: 1\ragents: many\r" });
  assert.match(problem, /^agents: .*"many".*:2/);
});

test.each([
  ...["00712345", "1.10", "1e3", "0x1F", "0o17", "+49", "-0", "12345678901234567890", "12e34567"],
  ...["true", "False", ".inf", ".NaN", "2024-01-31", "1_000", "12:30", "no"],
])("the text %s stays as typed, also for a child process and in options", (typed) => {
  for (const directive of ["", "%YAML 1.1\n---\n"]) {
    const { settings, variables } = read({
      yaml: `${directive}join-password: &same ${typed}\njoin-user: *same
remote-kinds:\n  token:\n    join-token: ${typed}\n    max-devices: 5\n    mqtt:\n      password: *same`,
    });
    assert.deepInclude(settings, { joinPassword: typed, joinUser: typed });
    assert.equal(variables.MESH_JOIN_PASSWORD, typed);
    assert.deepEqual(settings.remoteKinds, {
      token: { joinToken: typed, maxDevices: 5, mqtt: { password: typed } },
    });
  }
});

test("in an agent's own options, a number stays a number unless that loses digits", () => {
  const options = "{ 007: 1.50, token: 5, on: true, zip: 01067, id: 12345678901234567890 }";
  const { agent } = read({ yaml: `agent: { module: agent.js, options: ${options} }` }).settings;
  assert.deepEqual(agent.options, {
    "007": 1.5,
    token: 5,
    on: true,
    zip: "01067",
    id: "12345678901234567890",
  });
});

test("a setting that is a number takes YAML's spellings, but none that may mean thousands", () => {
  const { settings, variables } = read({ yaml: "total: 1e3\nworkers: #4\nseed:\n#unused" });
  assert.deepEqual([settings.total, variables.MESH_TOTAL], [1000, "1000"]);
  assert.match(problemsOf({ yaml: "total: 30.000" })[0], /^total: .*got 30\.000 /);
});

test.each([
  "!hunter2",
  "!x hunter2",
  "&hunter2",
  "&x hunter2",
  "NULL",
  "#hunter2",
  '"C:\\temp\\new"',
])("%s, of which YAML would lose characters, is refused with a hint", (typed) => {
  const [problem] = problemsOf({ yaml: `node: a\njoin-password: ${typed}\n` });
  assert.match(problem, /^join-password: YAML reads .*:2\); put the value in single quotes$/);
  assert.notInclude(problem, "hunter2");
  assert.equal(read({ yaml: `join-password: '${typed}'` }).settings.joinPassword, typed);
});

test("a file in UTF-16 is read, and one in Windows-1252 is refused with the fix", () => {
  const text = "node: a\r\njoin-password: Grüße\r\n";
  const { settings } = read({ yaml: Buffer.from(`\ufeff${text}`, "utf16le") });
  assert.equal(settings.joinPassword, "Grüße");
  const [problem] = problemsOf({ yaml: Buffer.from(text, "latin1") });
  assert.match(problem, /line 2, but perhaps Windows-1252.*save it as UTF-8$/);
});

test("a tab for indentation is named", () => {
  const [problem] = problemsOf({ yaml: "remote-kinds:\n\tplug:\n\t\ttwin: a\n" });
  assert.match(problem, /spaces for indentation, got a tab .*:2/);
});

test("a no-break space in a file is named", () => {
  const [problem] = problemsOf({ yaml: "workers: 1\nagents:\u00a010\n" });
  assert.match(problem, /no-break space .*:2/);
});

test("a rejected object is shown without its password", () => {
  const [problem] = problemsOf({ yaml: "store:\n  host: db\n  password: hunter2" });
  assert.include(problem, '"host":"db"');
  assert.notInclude(problem, "hunter2");
});

test("a mesh started alongside another takes its exclusive settings from flags only", () => {
  const env = { MESH_HTTP: "127.0.0.1:1", MESH_JOIN: "nats://a", MESH_SECTORS: "7" };
  writeFileSync(
    join(cwd, "conf/mesh.yaml"),
    "store: postgres://u@h/d\nlog-file: a.log\nworkers: 3",
  );
  const from = { env, cwd, file: "conf/mesh.yaml", beside: true };
  const { settings, sources } = readConfig({ ...from, flags: { join: "nats://b" } });
  const { sectors, workers, join: joined, store, logFile } = settings;
  assert.deepEqual(
    [sectors, workers, joined, store, logFile],
    [7, 3, "nats://b", undefined, undefined],
  );
  assert.equal(sources.http, "default");
});

test("class shares are a mapping in the file, and JSON elsewhere", () => {
  const classes = { CLASS_A_EDGE: 9, CLASS_F_HUMAN: 1 };
  const yaml = "classes: { CLASS_A_EDGE: 9, CLASS_F_HUMAN: 1 }";
  assert.deepEqual(read({ yaml }).settings.classes, classes);
  assert.deepEqual(read({ flags: { classes: JSON.stringify(classes) } }).settings.classes, classes);
  assert.isUndefined(read({}).settings.classes);
  for (const wrong of ['{"CLASS_G": 1}', '{"CLASS_A_EDGE": 0}', "null", "CLASS_A_EDGE"])
    assert.match(problemsOf({ flags: { classes: wrong } })[0], /^classes: expected shares/);
});

test("the removed setting `values` is refused in a file and as a variable", () => {
  assert.match(problemsOf({ yaml: "values: exact" })[0], /^values: unknown key.*; remove it/);
  assert.match(problemsOf({ env: { MESH_VALUES: "exact" } })[0], /\(MESH_VALUES\); remove it/);
});

test("a total determines the missing topology factors", () => {
  const { settings } = read({ flags: { total: "120" }, yaml: "sectors: 2" });
  assert.deepInclude(settings, { sectors: 2 });
  assert.equal(settings.clusters * settings.agents, 60);
  const [problem] = problemsOf({ flags: { total: "10", agents: "3" } });
  assert.match(problem, /^total: expected a multiple of 3 \(agents 3\).* got 10 \(--total\)$/);
});

test.each(["", " \n\n", "# kinds: kinds.js\n", "---\n", "{}", "\ufeff"])(
  "a file without settings is refused: %j",
  (yaml) => {
    assert.deepEqual(problemsOf({ yaml }), [
      'config: expected settings, got "conf/mesh.yaml": it has none; add some, or start without this file',
    ]);
  },
);

describe("precedence", () => {
  const everywhere = {
    flags: { sectors: "1" },
    env: { MESH_SECTORS: "2" },
    yaml: "# sizes\nsectors: 3\n",
  };
  test("a flag overrides everything", () => {
    const { settings, sources } = read(everywhere);
    assert.equal(settings.sectors, 1);
    assert.equal(sources.sectors, "--sectors");
  });
  test("an environment variable overrides the file", () => {
    const { settings, sources } = read({ ...everywhere, flags: {} });
    assert.equal(settings.sectors, 2);
    assert.equal(sources.sectors, "MESH_SECTORS");
  });
  test("the file overrides the default, and the line number is recorded", () => {
    const { settings, sources } = read({ yaml: everywhere.yaml });
    assert.equal(settings.sectors, 3);
    assert.equal(sources.sectors, "conf/mesh.yaml:2");
  });
  test("the defaults describe the standard mesh", () => {
    const { settings, sources } = read({});
    assert.deepInclude(settings, { sectors: 100, clusters: 10, agents: 30, repl: true });
    assert.equal(settings.data, join(cwd, ".mesh-30k"));
    assert.equal(sources.sectors, "default");
  });
  test("an empty variable and an empty key count as unset", () => {
    const { settings } = read({ env: { MESH_SECTORS: "" }, yaml: "sectors:\n" });
    assert.equal(settings.sectors, 100);
  });
  test("the file may be named by MESH_CONFIG", () => {
    writeFileSync(join(cwd, "conf/other.yaml"), "agents: 7\n");
    const { settings } = read({ env: { MESH_CONFIG: "conf/other.yaml" } });
    assert.equal(settings.agents, 7);
  });
});

describe("values", () => {
  test("every kind is read from a file", () => {
    const { settings } = read({
      yaml: [
        "sectors: 10_000",
        "agents: 10",
        "clusters: 1",
        "heartbeat: 500ms",
        "for: 1h30m",
        "mailbox-bytes: 2MiB",
        "mailbox-overflow: [reject, block, drop-newest, drop-oldest]",
        "log: WARN",
        "repl: false",
        "seed: 42",
      ].join("\n"),
    });
    assert.deepInclude(settings, {
      sectors: 10_000,
      heartbeat: 500,
      for: 5_400_000,
      mailboxBytes: 2_097_152,
      mailboxOverflow: ["reject", "block", "drop-newest", "drop-oldest"],
      log: "warn",
      repl: false,
      seed: 42,
    });
  });
  test("log-level is an alias of log in every source, and source precedence decides", () => {
    const yaml = "log-level: warn\n";
    assert.equal(read({ yaml }).settings.log, "warn");
    const env = { MESH_LOG_LEVEL: "error" };
    assert.equal(read({ yaml, env }).settings.log, "error");
    assert.equal(read({ yaml, env, flags: { log: "debug" } }).settings.log, "debug");
    assert.equal(
      read({ env: { MESH_LOG: "error" }, flags: { logLevel: "info" } }).settings.log,
      "info",
    );
  });
  test("paths in the file are relative to its directory, others to the working directory", () => {
    const { settings } = read({
      yaml: "agent: agent.js\ntraces: series\nlog-file: mesh.log\n",
      flags: { data: "here" },
    });
    assert.equal(settings.agent, join(cwd, "conf/agent.js"));
    assert.equal(settings.traces, join(cwd, "conf/series"));
    assert.equal(settings.logFile, join(cwd, "conf/mesh.log"));
    assert.equal(settings.data, join(cwd, "here"));
  });
  test("an agent may be a file: URL", () => {
    const { settings } = read({ flags: { agent: `file://${cwd}/conf/agent.js` } });
    assert.equal(settings.agent, join(cwd, "conf/agent.js"));
  });
});

test("all settings round-trip through environment variables, from any working directory", () => {
  const yaml =
    "agent: { CLASS_A_EDGE: ./agent.js, default: { trace: {} } }\nheartbeat: 1500ms\nmax-payload: 200KiB\n" +
    "mailbox-overflow: [block, block, reject, drop-newest]\nclasses: { CLASS_A_EDGE: 1 }\nwatch: true\nlog-level: warn";
  const flags = { traces: "conf/series", workers: "3", data: cwd };
  const first = read({ yaml, flags, env: { MESH_DRAIN: "2s", MESH_CUSTODY: "1MiB" } });
  const again = readConfig({ flags: {}, env: first.variables, cwd: tmpdir() });
  assert.deepEqual(again.settings, first.settings);
  assert.equal(first.variables.MESH_CONFIG, "");
  assert.isUndefined(first.variables.MESH_SECTORS);
});

describe("errors name the key, the value, what was expected and the source", () => {
  const cases: [string, Sources, RegExp][] = [
    [
      "a number that is a word",
      { flags: { agents: "ten" } },
      /^agents: expected a whole number from 1 to 1,000, got "ten" \(--agents\)$/,
    ],
    [
      "a number out of range",
      { env: { MESH_WORKERS: "0" } },
      /^workers: expected a whole number from 1 to 254, got "0" \(MESH_WORKERS\)$/,
    ],
    [
      "a duration without a unit",
      { yaml: "heartbeat: 5000" },
      /^heartbeat: expected a duration with a unit, .*, got 5000 \(conf\/mesh\.yaml:1\)$/,
    ],
    [
      "a list for a number",
      { yaml: "\nsectors: [1]" },
      /^sectors: .*got \[1\] \(conf\/mesh\.yaml:2\)$/,
    ],
    ["an invalid level", { flags: { log: "loud" } }, /^log: expected one of debug, .*got "loud"/],
    [
      "a key that is nearly right",
      { yaml: "sector: 3" },
      /^sector: unknown key, got sector: 3 \(conf\/mesh\.yaml:1\); did you mean "sectors"\?$/,
    ],
    ["a key in another spelling", { yaml: "logFile: x" }, /^logFile: .*did you mean "log-file"\?$/],
    [
      "a key unlike any",
      { yaml: "colour: red" },
      /^colour: unknown key, .*expected one of total, sectors, /,
    ],
    [
      "an agent that does not exist",
      { flags: { agent: "./none.js" } },
      /^agent: expected an existing file, got "\.\/none\.js" \(--agent\); .*none\.js does not exist$/,
    ],
    [
      "traces that are a file",
      { flags: { traces: "conf/agent.js" } },
      /^traces: expected an existing directory, .*is not a directory$/,
    ],
    [
      "traces that are not there",
      { flags: { traces: "conf/series" } },
      /^traces: expected a directory of traces \(\*\.csv, \*\.tsv, \*\.csv\.gz\), got ".*series" \(--traces\); it has none$/,
    ],
    [
      "more agents than fit",
      { flags: { sectors: "1000", clusters: "1000", agents: "1000" } },
      /expected at most 10,000,000 agents, got 1000 × 1000 × 1000 = 1,000,000,000$/,
    ],
    [
      "more workers than sectors",
      { flags: { sectors: "2" }, env: { MESH_WORKERS: "3" } },
      /^workers: expected at most 2 \(one per sector\), got 3 \(MESH_WORKERS\)$/,
    ],
    [
      "a file that is not YAML",
      { yaml: "sectors: [1" },
      /^config: expected YAML, got "conf\/mesh\.yaml": /,
    ],
    ["a key given twice", { yaml: "sectors: 1\nsectors: 2" }, /^config: expected YAML, .*unique/],
    ["a file without keys", { yaml: "- 1\n" }, /^config: expected keys and values/],
    ["an alias of itself", { yaml: "sectors: &a [x, *a]\n" }, /the alias \*a inside its own/],
    [
      "a bomb of aliases",
      {
        yaml: [
          `a: &a [${"x,".repeat(9)}x]`,
          `b: &b [${"*a,".repeat(9)}*a]`,
          `c: &c [${"*b,".repeat(9)}*b]`,
          `sectors: [${"*c,".repeat(9)}*c]`,
        ].join("\n"),
      },
      /alias/i,
    ],
  ];
  for (const [name, sources, expected] of cases) {
    test(name, () => {
      const problems = problemsOf(sources);
      assert.isTrue(
        problems.some((problem) => expected.test(problem)),
        `none of ${JSON.stringify(problems)} matches ${expected}`,
      );
    });
  }

  test("a file that does not exist", () => {
    assert.throws(
      () => readConfig({ flags: {}, env: {}, cwd, file: "none.yaml" }),
      ConfigError,
      /^config: expected a readable YAML file, got "none\.yaml": it does not exist$/,
    );
  });

  test("all errors are reported together", () => {
    const problems = problemsOf({ flags: { sectors: "x" }, yaml: "agents: -1\nsectorz: 1" });
    assert.equal(problems.length, 3);
  });
});

describe("agents per class", () => {
  const http = { url: "http://127.0.0.1:1/" };
  test("from the file, by class, with paths relative to its directory", () => {
    const yaml = [
      "agent:",
      "  CLASS_A_EDGE:",
      "    http: { url: 'http://127.0.0.1:1/' }",
      "  CLASS_B_SERVERLESS: ./agent.js",
      "  default: { module: ./agent.js, options: { module: ./kept } }",
    ].join("\n");
    const module = join(cwd, "conf/agent.js");
    assert.deepEqual(read({ yaml }).settings.agent, {
      CLASS_A_EDGE: { http },
      CLASS_B_SERVERLESS: module,
      default: { module, options: { module: "./kept" } },
    });
  });
  test("from a flag or a variable, as JSON", () => {
    const agent = JSON.stringify({ http });
    assert.deepEqual(read({ flags: { agent } }).settings.agent, { http });
    assert.deepEqual(read({ env: { MESH_AGENT: agent } }).settings.agent, { http });
  });
  test("a path that does not exist is reported", () => {
    const [problem] = problemsOf({ yaml: "agent:\n  default: ./none.js" });
    assert.match(problem, /^agent: expected an existing file, got "\.\/none\.js"/);
    assert.match(problem, /none\.js does not exist$/);
  });
});

test("every setting with a default passes its own check", () => {
  for (const [key, { schema, fallback }] of Object.entries(SETTINGS)) {
    if (fallback === undefined || key === "drain") continue;
    assert.isTrue(schema.safeParse(fallback).success, key);
  }
});

test("the data directory comes from the flag, the variable, or defaults to .mesh-30k", () => {
  assert.equal(dataFolder({ env: { MESH_DATA: "b" }, cwd }, "a"), join(cwd, "a"));
  assert.equal(dataFolder({ env: { MESH_DATA: "b" }, cwd }, undefined), join(cwd, "b"));
  assert.equal(dataFolder({ env: {}, cwd }, undefined), join(cwd, ".mesh-30k"));
});
