import { expect, test } from "vitest";
import { isSmallFleet } from "./small-fleet.ts";

function services(count) {
  const members = Array.from({ length: count }, (_, i) => [`s${i}`, "http://127.0.0.1:1"]);
  return { http: { members: Object.fromEntries(members) } };
}

test("only a mesh of a few services gives up speed for memory", () => {
  const remoteKinds = { web: services(136) };
  expect(isSmallFleet({ remoteKinds })).toBe(true);
  const others = [
    { agent: "./agent.js" },
    { remoteKinds, kinds: "./kinds.js" },
    { remoteKinds, nodes: {} },
    { remoteKinds: { ...remoteKinds, lamp: {} } },
    { remoteKinds: { ...remoteKinds, db: services(400) } },
  ];
  expect(others.filter(isSmallFleet)).toEqual([]);
});
