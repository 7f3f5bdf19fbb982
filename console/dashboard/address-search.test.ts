import { expect, test } from "vitest";
import { findAddress, firstAgentOf, suggestAddresses } from "./address-search.ts";
import { addressOfAgent } from "./layout.ts";

const SIZE = { sectors: 12, clustersPerSector: 2, agentsPerCluster: 3 };

test.each([
  ["sector-7/cluster-2/agent-3", "sector-7/cluster-2/agent-3"],
  [" SECTOR-07/Cluster-2/AGENT-3 ", "sector-7/cluster-2/agent-3"],
  ["7/2/3", "sector-7/cluster-2/agent-3"],
  ["s7 c2 a3", "sector-7/cluster-2/agent-3"],
  ["sector 12", "sector-12"],
  ["7/2/", "sector-7/cluster-2"],
  ["spawned-4", "spawned-4"],
])("%j finds %s", (typed, address) => {
  expect(findAddress(typed, SIZE)).toEqual({ address });
});

test.each([
  ["13", /No sector-13: sectors go from 1 to 12/],
  ["1/0", /No cluster-0/],
  ["1/1/4", /agents go from 1 to 3/],
  ["agent-3", /Not an address/],
  ["sector-1/agent-2", /Not an address/],
  ["", /Not an address/],
])("%j is refused with the reason", (typed, says) => {
  expect(findAddress(typed, SIZE)).toEqual({ error: expect.stringMatching(says) });
});

test("suggestions continue the address", () => {
  expect(suggestAddresses("sector-7/clu", SIZE)).toEqual([
    "sector-7",
    "sector-7/cluster-1",
    "sector-7/cluster-2",
  ]);
});

test("every agent is found at its own position on the map", () => {
  for (let agent = 0; agent < 72; agent++) {
    expect(firstAgentOf(addressOfAgent(SIZE, agent), SIZE)).toBe(agent);
  }
});

test("the agents of a tree are found, suggested and shown by name", () => {
  const tree = {
    clusterNames: ["line-1", "office", "line-2", ""],
    groupOf: [0, 1, 0, -1],
    agentNames: [["gateway", "pump-1", "pump-2"], ["reader"]],
    parts: ["line", "gateway", "pump", "office", "reader"],
  };
  const size = { ...SIZE, sectors: 2, tree };
  expect(findAddress("line-2/pump-1", size)).toEqual({ address: "line-2/pump-1" });
  expect(firstAgentOf("line-2/pump-1", size)).toBe(7);
  expect(addressOfAgent(size, 7)).toBe("line-2/pump-1");
  expect(suggestAddresses("li", size)).toEqual(["line-1", "line-2"]);
  expect(suggestAddresses("office/", size)).toEqual(["office/reader"]);
});
