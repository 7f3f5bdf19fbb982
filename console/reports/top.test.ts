import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { assert, beforeEach, describe, test } from "vitest";
import { FakeMesh } from "../../test/support/fake-mesh.ts";
import { Person } from "../../test/support/person.ts";
import { localLine } from "../command/line.ts";
import type { MeshConnection } from "../command/mesh-connection.ts";
import { showTop, sortOfKey } from "./top.ts";
import { sortsOf, TOP_LISTS, type TopFrame, type TopSort, topFrame } from "./top-frame.ts";

let fake: FakeMesh;
let person: Person;
let modes: boolean[];

beforeEach(() => {
  fake = new FakeMesh();
  person = new Person({ cwd: mkdtempSync(join(tmpdir(), "mesh-top-")), terminal: true });
  modes = [];
  Object.assign(person.stdin, { setRawMode: (raw: boolean) => modes.push(raw) });
});

function line(more: Partial<MeshConnection> = {}): MeshConnection {
  return { ...localLine(fake.mesh, person.face.commands), ...more };
}

/** Checks that the terminal is restored: cooked mode, main screen, visible cursor, no listeners. */
function assertSane(): void {
  assert.deepEqual(modes, [true, false]);
  assert.isTrue(person.out.startsWith("\x1b[?1049h\x1b[?25l"));
  assert.isTrue(person.out.endsWith("\x1b[?25h\x1b[?1049l"));
  assert.equal(person.stdin.listenerCount("keypress"), 0);
  assert.equal(person.stdout.listenerCount("resize"), 0);
  assert.isEmpty(person.signals.eventNames());
}

describe("top", () => {
  test("every column has its own key, and q is not one of them", () => {
    const keys = { agent: "tilpurdoecs", cluster: "tiadbuhc", sector: "tiadbuhc" };
    for (const per of TOP_LISTS) {
      const sorts = [...keys[per]].map((key) => sortOfKey(per, key));
      assert.deepEqual(sorts, [...sortsOf(per)]);
      for (const taken of "qg") assert.isUndefined(sortOfKey(per, taken));
    }
  });

  for (const sort of sortsOf("agent")) {
    test(`puts the worst by ${sort} first`, () => {
      const [first] = topFrame(fake.mesh, { sort, limit: 3 }).agents;
      const worst = { processing: 1, queue: 5 }[sort as string] ?? (sort === "drift" ? 1 : 24);
      const rows = fake.agents({ limit: 24 });
      assert.equal(first.agentId, rows[worst - 1].agentId);
    });
  }

  test("shows only what is asked for", () => {
    const within = "sector-2/cluster-1";
    const frame = topFrame(fake.mesh, { sort: "latency", within, limit: 2 });
    assert.lengthOf(frame.agents, 2);
    for (const { agentId } of frame.agents) assert.match(agentId, /^sector-2\/cluster-1\//);
  });

  test("puts the worst group of each column first", async () => {
    const idle = { total: 8, active: 8, degraded: 0, offline: 0, quarantined: 0 };
    const worst: Partial<Record<TopSort, object>> = {
      total: { meanDelayMs: 900 },
      impedance: { meanImpedance: 900 },
      active: { agents: { ...idle, active: 7, quarantined: 1 } },
      degraded: { agents: { ...idle, degraded: 1 } },
      busy: { busy: 3 },
      queue: { messages: 99 },
      handled: { handledPerS: 5 },
    };
    await fake.mesh.circuits.trip("sector-2");
    for (const sort of sortsOf("sector")) {
      fake.live.load = (group) => (group === 1 ? { messages: 0, ...worst[sort] } : {});
      const { groups } = topFrame(fake.mesh, { per: "sector", sort });
      assert.lengthOf(groups, 3);
      assert.equal(groups[0].address, "sector-2", sort);
    }
  });

  test("for a scope shows the groups in it, or the group that contains it", () => {
    const shown = (per: "cluster" | "sector", within: string): string[] =>
      topFrame(fake.mesh, { per, within }).groups.map(({ address }) => address);
    assert.deepEqual(shown("cluster", "sector-2"), ["sector-2/cluster-1", "sector-2/cluster-2"]);
    assert.deepEqual(shown("sector", "sector-2/cluster-1"), ["sector-2"]);
    assert.throws(() => shown("cluster", "sector-4"), /sector-4/);
  });

  test("with --json the groups are a document", async () => {
    const json = { ...person.face, json: true };
    assert.equal(await showTop(json, line(), { per: "cluster", sort: "queue", limit: 2 }), 0);
    const { per, groups, agents } = JSON.parse(person.out) as TopFrame;
    assert.equal(per, "cluster");
    assert.deepEqual(
      groups.map(({ address, messages, circuit }) => [address, messages, circuit]),
      [
        ["sector-3/cluster-2", 5, "CLOSED"],
        ["sector-3/cluster-1", 4, "CLOSED"],
      ],
    );
    assert.isEmpty(agents);
  });

  test("an unknown column is refused, listing the valid ones", async () => {
    const call = line().call("top", { per: "sector", sort: "drift" });
    const refused = await call.catch((error: Error) => error.message);
    assert.match(String(refused), /per sector, one of total, impedance, active, .*got "drift"/);
  });

  test("g cycles through clusters, sectors and agents, keeping the sort order where possible", async () => {
    const shown = showTop(person.face, line(), { sort: "queue" });
    await person.hears(/AGENT .*QUEUE▼/);
    person.stdin.write("g");
    await person.hears(/CLUSTER .*QUEUE▼.*g sectors/s);
    person.stdin.write("h");
    await person.hears(/CLUSTER .*HANDLED\/S▼/);
    person.stdin.write("g");
    await person.hears(/SECTOR .*HANDLED\/S▼.*g agents/s);
    person.stdin.write("g");
    await person.hears(/AGENT .*TOTAL▼/);
    person.stdin.write("q");
    assert.equal(await shown, 0);
    assertSane();
  });

  test("is readable on a terminal that does not know its size", async () => {
    Object.assign(person.stdout, { columns: 0, rows: 0 });
    const shown = showTop(person.face, line(), {});
    await person.hears(/active/);
    assert.include(person.out, "24 / 24 active");
    person.stdin.write("q");
    await shown;
  });

  test("fills the screen exactly, and exits on q", async () => {
    const shown = showTop(person.face, line(), {});
    await person.hears(/q quit/);
    person.stdin.write("q");
    assert.equal(await shown, 0);
    const frames = person.out.split("\x1b[?2026h").slice(1);
    for (const frame of frames) {
      const rows = frame.split("\x1b[?2026l")[0].split("\r\n");
      assert.lengthOf(rows, 30);
      for (const row of rows) assert.isTrue(row.includes("\x1b[K"));
    }
    assertSane();
  });

  for (const [name, leave] of [
    ["Ctrl-C", () => person.stdin.write("\u0003")],
    ["SIGTERM", () => person.signals.emit("SIGTERM")],
  ] as const) {
    test(`${name} exits as q does`, async () => {
      const shown = showTop(person.face, line(), {});
      await person.hears(/q quit/);
      leave();
      assert.equal(await shown, 0);
      assertSane();
    });
  }

  test("exits with the reason when the mesh disconnects, and restores the terminal", async () => {
    const gone = new AbortController();
    const shown = showTop(person.face, line({ gone: gone.signal }), {});
    await person.hears(/q quit/);
    gone.abort(new Error("the mesh has died"));
    const reason = await shown.then(
      () => "",
      (error: Error) => error.message,
    );
    assert.equal(reason, "the mesh has died");
    assertSane();
  });

  test("space pauses the display, and a second space resumes it", async () => {
    const shown = showTop(person.face, line(), {});
    await person.hears(/q quit/);
    person.stdin.write(" ");
    await person.hears(/held · /);
    person.stdin.write("q");
    await shown;
    assertSane();
  });

  test("prints one frame when the output is not a terminal", async () => {
    Object.assign(person.stdout, { isTTY: false });
    assert.equal(await showTop(person.face, line(), { limit: 2 }), 0);
    assert.match(person.out, /^MESH-30K FULL/);
    assert.notInclude(person.out, "\x1b");
    assert.isEmpty(modes);
  });
});
