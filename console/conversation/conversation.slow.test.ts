// Which changes a sentence gives in a tree, and which words make its scope unclear.
import { expect, test } from "vitest";
import { COMMANDS } from "../cli/commands.ts";
import { writtenCommand } from "../command/written-command.ts";
import { Interpreter } from "./interpreter.ts";
import { lostLimit } from "./lost-limit.ts";

const tree = {
  clusterNames: ["site-oslo", "site-north", "office", "cab07"],
  groupOf: [0, 0, 1, 2],
  agentNames: [["hub", "sensor-1", "sensor-2"], ["printer"], ["sensor-1", "sensor-2"]],
  parts: ["site", "hub", "sensor", "office", "printer", "cab07"],
  live: {
    groups: ["site", "office", "cab07"].map((name) => ({
      name,
      isLive: name === "site",
      liveRoles: [],
    })),
    agentNames: {},
  },
};

/** The changes for a sentence after a look at `last`, or the words for which it is refused. */
function changesOf(sentence, last) {
  const interpreter = new Interpreter({ commands: COMMANDS, tree });
  if (last !== undefined) interpreter.referents.noteNamed({ target: last });
  const meanings = interpreter.interpretations(sentence);
  const calls = meanings.filter(({ changes }) => changes).map((each) => interpreter.callOf(each));
  return (
    lostLimit(interpreter, sentence, meanings) ??
    calls.map(({ command, args }) => writtenCommand(command, args))
  );
}

test.each([
  ["bounce cab07, the sensors are down", ["restart cab07"]],
  ["restart cab07 because the sensors are down", []],
  ["the sensors are acting up, restart cab07", ["restart cab07"]],
  ["please restart the office, the printer is jammed", ["restart office"]],
  ["restart sector 1, sector 2 is fine", ["restart sector-1"]],
  ["restart sector 1, sector 2 crashed", ["restart sector-1"]],
  ["sector 3 has stuck agents, restart it", ["restart sector-3"]],
  ["sector 1 and sector 2 are down, restart them", ["restart sector-1", "restart sector-2"]],
])("a remark adds no target, and hides none: %s", (sentence, changes) => {
  expect(changesOf(sentence)).toEqual(changes);
});

test.each([
  ["restart this agent", "site-oslo/hub", "restart site-oslo/hub"],
  ["reassign its tasks", "site-oslo/hub", "reassign site-oslo/hub"],
  ["restart the cluster", "sector-3/cluster-2", "restart sector-3/cluster-2"],
  ["restart it, the sensors are down", "cab07", "restart cab07"],
])("a sentence may point to the last target: %s", (sentence, last, change) => {
  expect(changesOf(sentence, last)).toEqual([change]);
});

test.each([
  ["freeze all of them", "sensor", "them"],
  ["north is acting up, restart all the sensors", undefined, "north"],
  ["sector 3 has stuck agents, restart them", undefined, "stuck"],
  ["reboot the office printer", undefined, []],
  ["please restart site-oslo/sensor-1 through site-north/sensor-2", undefined, []],
])("a change is not offered for more than was meant: %s", (sentence, last, refused) => {
  expect(changesOf(sentence, last)).toEqual(refused);
});

test.each([
  ["what is wrong with Oslo?", "target"],
  ["pause oslo", "scope"],
  ["which agents are down in oslo?", "within"],
])("a cluster's key stands for that cluster: %s", (sentence, argument) => {
  const meanings = new Interpreter({ commands: COMMANDS, tree }).interpretations(sentence);
  expect(meanings).toMatchObject([{ arguments: { [argument]: "site-oslo" } }]);
});

test.each([
  ["tell all sensors that Oslo is closed", "broadcast 'Oslo is closed' --select sensor"],
  ["tell the office that all hubs are off", "broadcast 'all hubs are off' --select office"],
])("a message keeps its own words for a name: %s", (sentence, change) => {
  expect(changesOf(sentence)).toEqual([change]);
});

test("after a question for whatever is stuck, a pronoun means what is stuck", () => {
  const interpreter = new Interpreter({ commands: COMMANDS, tree });
  const command = COMMANDS.find(({ name }) => name === "why");
  interpreter.referents.noteNamed({ target: "site-oslo" });
  interpreter.referents.noteResult(
    { command, args: {} },
    { agents: [{ address: "site-north/hub" }] },
  );
  expect(interpreter.interpretations("please restart it")).toMatchObject([
    { arguments: { address: "site-north/hub" } },
  ]);
});
