// Twelve ways to misuse an operator's interface, and ordinary days that must not be mistaken for any of them.
import { beforeEach, describe, expect, test } from "vitest";
import { OPERATOR_RULES } from "../../base/api/services/trust-types.ts";
import { OperatorWatch } from "../../base/trust/crypto/operator-watch.ts";
import { PLAYBOOKS, play, watchDays } from "../proofs/operator-trials.ts";
import { FakeMesh } from "../support/fake-mesh.ts";
import { printedSeed } from "../support/mesh.ts";
import { ADA, type Step, stepAct } from "../support/operator-playbooks.ts";

const seed = printedSeed();

describe("playbooks of a compromised operator", () => {
  test("there are twelve, one for each rule", () => {
    expect(PLAYBOOKS.map(({ rule }) => rule).sort()).toEqual([...OPERATOR_RULES].sort());
  });

  for (const playbook of PLAYBOOKS)
    test(`${playbook.name}: ${playbook.rule}`, () => {
      expect(play(playbook, seed).alarm).toMatchObject({ rule: playbook.rule });
    });
});

test("three ordinary days, with their usual mishaps, freeze nothing", () => {
  const ordinary = watchDays(3, seed);
  expect(ordinary.acts).toBeGreaterThan(5_000);
  expect(ordinary.alarms).toEqual([]);
});

describe("counting places as out of service on a mesh of four sectors", () => {
  const topology = { sectors: 4, clustersPerSector: 4, agentsPerCluster: 10 };
  let made: FakeMesh;
  let watch: OperatorWatch;

  beforeEach(() => {
    made = new FakeMesh({ agent: "", topology });
    watch = new OperatorWatch();
  });

  const ruleOf = (command: string, args: NonNullable<Step["args"]>): string | undefined =>
    watch.act(stepAct(made.mesh, { afterMs: 0, who: ADA, command, args }), 0)?.rule;

  test("excludes a place whose circuit was closed by healing it, its parent, or the whole mesh", async () => {
    for (const target of ["sector-1", "sector-2/cluster-1", "sector-3", "sector-4"]) {
      expect(ruleOf("circuits", { action: "trip", target })).toBeUndefined();
      await made.mesh.circuits.trip(target);
      const [sector] = target.split("/");
      expect(ruleOf("heal", sector === "sector-3" ? {} : { target: sector })).toBeUndefined();
    }
  });

  test("excludes a place that was thawed with all others", () => {
    for (const scope of ["sector-1", "sector-2", "sector-3", "sector-4"]) {
      expect(ruleOf("freeze", { scope })).toBeUndefined();
      made.status_ = { frozen: [{ scope, sinceMs: 1, agents: 40, late: [] }] };
      expect(ruleOf("thaw", {})).toBeUndefined();
      made.status_ = {};
    }
  });

  test("includes a frozen or avoided place, however often it is healed", () => {
    const rules = ["sector-1", "sector-2", "sector-3"].map((target) => {
      const rule = ruleOf("route", { action: "avoid", target });
      return rule ?? ruleOf("heal", { target });
    });
    expect(rules).toEqual([undefined, undefined, "removal"]);
  });

  test("excludes a place that does not exist", () => {
    const places = ["sector-9", "sector-1/cluster-9", "sector-1/cluster-1/agent-99", "sector-0"];
    for (const target of ["sector-1", "sector-2", ...places])
      expect(ruleOf("circuits", { action: "trip", target })).toBeUndefined();
    expect(ruleOf("circuits", { action: "trip", target: "sector-3" })).toBe("removal");
  });
});

test.each([
  ["invite", "grant", "operate"],
  ["remove", "revoke", "revoke"],
  ["break-glass", "grant", "operate"],
  ["list", "look", "look"],
])("operators %s is a %s for a remote operator, and a %s for the owner", (action, afar, here) => {
  const isNamed = action === "invite" || action === "remove";
  const args = { action, ...(isNamed && { name: "mallory" }) };
  const kindFor = (local: boolean): string =>
    stepAct(new FakeMesh().mesh, {
      afterMs: 0,
      who: { ...ADA, local },
      command: "operators",
      args,
    }).kind;
  expect([kindFor(false), kindFor(true)]).toEqual([afar, here]);
});
