import { expect, test } from "vitest";
import { StandIns } from "./stand-ins.ts";

const FIRST = "sector-900001/cluster-1/agent-1";

test.each([
  ["route around service:auth.", `route around ${FIRST}.`],
  ["why is service:auth.eu-1 slow?", `why is ${FIRST} slow?`],
  ["service:a, service:b and service:a", `${FIRST}, sector-900002/cluster-1/agent-1 and ${FIRST}`],
  ["heal service:*", "heal sector-900001"],
  ["heal my$kind:7", `heal ${FIRST}`],
  ["at 12:30 tell microservice:auth note:this", "at 12:30 tell microservice:auth note:this"],
])("only the names of known kinds get a stand-in: %s", (sentence, hidden) => {
  expect(new StandIns(["service", "my$kind"]).hide(sentence)).toBe(hidden);
});

test("without kinds, a sentence stays as it is", () => {
  expect(new StandIns([]).hide("tell :everyone a:b")).toBe("tell :everyone a:b");
});
