import { expect, test } from "vitest";
import { distributedDeadLetters, shareLetterDeletion } from "./dead-letters.ts";
import { NodeClient } from "./node-client.ts";
import { REPLAY_MS } from "./own-replays.ts";

test("replayAll leaves a lost node's letters, and rejects only if that node is asked for", async () => {
  const nodes = new NodeClient({
    handlers: {},
    ask: async (_, call) => call === "replay" || Promise.reject({ code: "MESH_NODE_SILENT" }),
  } as never);
  nodes.connect({
    status: () => ({ name: "here", nodes: [] }),
    others: new Map([["live", "key"]]),
  } as never);
  const local = { list: () => [{ id: 1, atMs: 3 }], replay: async () => true };
  const remote = ["lost", "live"].map((node, atMs) => ({ id: 1, atMs, node }));
  const gossip = { letters: () => remote };
  const letters = distributedDeadLetters(local as never, nodes, gossip as never, async () => true);
  expect(await letters.replayAll()).toEqual({ replayed: 2, remaining: 1 });
  await expect(letters.replayAll({ node: "lost" })).rejects.toMatchObject({
    code: "MESH_NODE_SILENT",
  });
});

test("replayAll takes all letters of another node in order, although gossip has none yet", async () => {
  const handlers = {};
  const ids = Array.from({ length: 25_000 }, (_, i) => i + 1);
  const replayed = [];
  const theirs = { list: () => ids.map((id) => ({ id, atMs: id })).reverse() };
  const gossip = { letters: () => [] };
  const replay = async (id) => replayed.push(id) > 0;
  distributedDeadLetters(theirs, new NodeClient({ handlers }), gossip, replay);

  const nodes = new NodeClient({
    handlers: {},
    ask: async (_, call, args) => handlers[call](...args),
  });
  nodes.connect({
    status: () => ({ name: "here", nodes: [] }),
    others: new Map([["live", "key"]]),
  });
  const letters = distributedDeadLetters({ list: () => [] }, nodes, gossip, replay);
  expect(await letters.replayAll({ limit: 24_000 })).toEqual({ replayed: 24_000, remaining: 1000 });
  expect(replayed).toEqual(ids.slice(0, 24_000));
});

test("a failure on another node fails a replay, an erasure and a deletion", async () => {
  const failure = { code: "MESH_QUESTION", message: "disk full" };
  const nodes = new NodeClient({ handlers: {}, ask: () => Promise.reject(failure) });
  nodes.connect({
    status: () => ({ name: "here", nodes: [{ name: "live", state: "alive" }] }),
    others: new Map([["live", "key"]]),
    orphanedJournals: [],
  });
  const none = () => [];
  const letters = distributedDeadLetters(
    { list: none },
    nodes,
    { letters: none },
    async () => true,
  );
  const named = { deleteLetters: async () => 0 };
  shareLetterDeletion(named, nodes, () => letters);
  await expect(letters.replayAll()).rejects.toBe(failure);
  await expect(named.eraseCopiesElsewhere("user", {})).rejects.toBe(failure);
  await expect(named.deleteLettersElsewhere(["user:ada"])).rejects.toBe(failure);
});

test("another node has longer for a replay or a discard than it waits for a replay itself", async () => {
  const timeouts = [];
  const nodes = new NodeClient({
    handlers: {},
    ask: async (_node, _call, _args, timeoutMs) => timeouts.push(timeoutMs),
  });
  nodes.connect({ status: () => ({ name: "here" }), others: new Map([["live", "key"]]) });
  const letters = distributedDeadLetters({}, nodes, {}, async () => true);
  await letters.replay(1, "live");
  await letters.discard({ id: 1, node: "live" });
  expect(timeouts.map((timeoutMs) => timeoutMs > REPLAY_MS)).toEqual([true, true]);
});
