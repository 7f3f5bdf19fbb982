import type { DeadLetterStore } from "../../../../actors/inspection/dead-letters.ts";
import { checkDiscardFilter } from "../../../../actors/inspection/discard-filter.ts";
import {
  type LetterFilter,
  type MatchedLetter,
  replayAll,
} from "../../../../actors/inspection/replay-all.ts";
import { MeshError } from "../../../../base/api/actor/errors.ts";
import type { DeadLetters } from "../../../../base/api/mesh/dead-letter-api.ts";
import type { LetterRef } from "../../../../base/api/mesh/replay-choice.ts";
import {
  childAddressOn,
  parseChildAddress,
} from "../../../../base/coordination/topology/child-address.ts";
import type { Topology } from "../../../../base/coordination/topology/topology.ts";
import { realPause } from "../../../../base/platform/scheduler.ts";
import type { MessageName } from "../../../../mailbox/journal-entry.ts";
import type { NamedClient } from "../../../named/client.ts";
import { type Gossip, sumCounts } from "../gateway/gossip.ts";
import type { NodeEndpoint } from "../gateway/node-endpoint.ts";
import type { NodeClient } from "./node-client.ts";
import { REPLAY_MS } from "./own-replays.ts";
import { childAt } from "./remote-children.ts";

/** Letters in one answer to `letters.match`. */
const PAGE = 10_000;
/** How long another node has for a replay or a discard, which wait for its disk, ms. The loss of that node ends the wait. */
const CHANGE_MS = REPLAY_MS + 5_000;
/** How often a deletion is tried while dead letters move between nodes, and the pause between two attempts, ms. */
const DELETE_ATTEMPTS = 100;
const RETRY_MS = 100;

/** Gives the endpoint this node's stored letters, which takeovers add to and delete from. */
export function connectLetters(endpoint: NodeEndpoint, letters: DeadLetterStore): void {
  endpoint.dropLetters = (messages) => letters.drop(messages);
  endpoint.addLetters = (added) => letters.restore(added, true);
  endpoint.withoutLetters = (all) => {
    const idOf = ({ origin, sequence }: Partial<MessageName>): string => `${origin} ${sequence}`;
    const known = new Set(letters.records().map(idOf));
    return all.filter((each) => !known.has(idOf(each)));
  };
}

/** The dead letters of all nodes, each labelled with its node. `replayOwn` replays one of this node's. */
export function distributedDeadLetters(
  local: DeadLetterStore,
  nodes: NodeClient,
  gossip: Gossip,
  replayOwn: (id: number) => Promise<boolean>,
  topology: Topology,
): DeadLetters {
  // As in gossip, times travel as those of the mesh clock.
  const offsetMs = (): number => gossip.wallOffsetMs;
  nodes.handle({
    replay: replayOwn,
    "letters.discard": (filter) => local.discard(filter),
    "letters.match": (filter, afterId) =>
      local
        .list({ ...filter, limit: Number.MAX_SAFE_INTEGER })
        .filter(({ id }) => id > afterId)
        .slice(-PAGE)
        .reverse()
        .map(
          ({ id, atMs, callerGaveUp }): MatchedLetter =>
            callerGaveUp ? [id, atMs - offsetMs(), true] : [id, atMs - offsetMs()],
        ),
  });

  async function matchOn(node: string, filter: LetterFilter): Promise<LetterRef[]> {
    const { clockOffsetMs } = nodes.joined.status().nodes.find(({ name }) => name === node) ?? {};
    const found: LetterRef[] = [];
    for (;;) {
      const page = await nodes.ask(node, "letters.match", [filter, found.at(-1)?.id ?? 0]);
      for (const [id, atMs, callerGaveUp] of page)
        found.push({
          id,
          node,
          atMs: atMs - (clockOffsetMs ?? 0) + offsetMs(),
          ...(callerGaveUp && { callerGaveUp }),
        });
      if (page.length < PAGE) return found;
    }
  }

  /** A filter as one node has to apply it; undefined if its target is a child of another node. */
  function filterOn(node: string, filter: LetterFilter): LetterFilter | undefined {
    const child = childAt(nodes, topology, filter.target);
    if (child === undefined) return filter;
    return child.node === node ? { ...filter, target: child.address } : undefined;
  }

  /** Gossip is late and has only the newest letters. It stands in for a node that is silent. */
  async function matchAll(filter: LetterFilter, only: string | undefined): Promise<LetterRef[]> {
    let found: LetterRef[] = [...letters.list({ ...filter, limit: Number.MAX_SAFE_INTEGER })];
    const update = async (node: string): Promise<void> => {
      const own = filterOn(node, filter);
      const exact = own === undefined ? [] : await matchOn(node, own);
      found = found.filter((letter) => letter.node !== node).concat(exact);
    };
    const unlessSilent = (error: MeshError): void => {
      if (error.code !== "MESH_NODE_SILENT") throw error;
    };
    const asked = nodes.others.filter((node) => (only ?? node) === node);
    await Promise.all(asked.map((node) => update(node).catch(unlessSilent)));
    return found;
  }

  const letters: DeadLetters = {
    list(options = {}) {
      const { reason, target, limit = 100 } = options;
      const node = nodes.name;
      const own = local.list(options).map((letter) => ({ ...letter, node }));
      const others = gossip
        .letters()
        .map((letter) => ({
          ...letter,
          target: childAddressOn(letter.node as string, letter.target),
        }))
        .filter((letter) => reason === undefined || letter.reason === reason)
        .filter((letter) => target === undefined || local.isFor(letter, target));
      return [...own, ...others].sort((one, other) => other.atMs - one.atMs).slice(0, limit);
    },

    summary(of = "mesh") {
      const own = local.summary();
      if (of === "node") return own;
      const others = gossip.letterCounts();
      const sum = (span: "total" | "window") =>
        sumCounts(
          own[span],
          others.map((each) => each[span]),
        );
      const calls = [own, ...others].map(({ failedCalls }) => failedCalls);
      const failedCalls = {
        count: calls.reduce((all, { count }) => all + count, 0),
        inStore: calls.reduce((all, { inStore }) => all + inStore, 0),
        isFull: calls.some(({ isFull }) => isFull),
      };
      return { total: sum("total"), window: sum("window"), windowMs: own.windowMs, failedCalls };
    },
    replay: (id, node) => nodes.askOwner(node, "replay", [id], CHANGE_MS),
    replayAll(filter = {}) {
      // A lost node's letters are still listed. They remain, and must not keep the others from being replayed.
      const isLost = (node?: string): boolean =>
        node !== filter.node && node !== nodes.name && !nodes.joined.others.has(node as string);
      const replay: DeadLetters["replay"] = async (id, node) =>
        !isLost(node) && letters.replay(id, node);
      return replayAll({ list: (wanted) => matchAll(wanted, filter.node), replay }, filter);
    },
    async discard(given) {
      checkDiscardFilter(given);
      const child = parseChildAddress(topology, given.target ?? "");
      const { node, ...rest } =
        child === undefined
          ? given
          : { ...given, target: child.address, node: child.node ?? given.node ?? nodes.name };
      const filter = (rest.id ?? rest.reason ?? rest.target) === undefined ? { all: true } : rest;
      const isOneNode = node !== undefined || rest.id !== undefined;
      const asked = isOneNode ? [node] : [nodes.name, ...nodes.others];
      const counts = await Promise.all(
        asked.map((each) => nodes.askOwner(each, "letters.discard", [filter], CHANGE_MS)),
      );
      return {
        discarded: counts.reduce((all, { discarded }) => all + discarded, 0),
        remaining: counts.reduce((all, { remaining }) => all + remaining, 0),
      };
    },
  };
  return letters;
}

/** Lets `destroy` and `runs` remove their agents' dead letters and copies on every node. `letters` lists those of all nodes. */
export function shareLetterDeletion(
  named: NamedClient,
  nodes: NodeClient,
  letters: () => DeadLetters,
): void {
  nodes.handle({ "letters.delete": (owners) => named.deleteLetters(owners) });
  nodes.handle({ "resets.erase": (kind, where) => named.eraseCopies(kind, where) });
  named.deadLetters = letters;
  named.eraseCopiesElsewhere = async (kind, where) => {
    let count = 0;
    for (const { node, value = 0, error } of await nodes.askOthers("resets.erase", [kind, where])) {
      if (error !== undefined && isStaying(node)) throw error;
      count += value;
    }
    return count;
  };

  function isStaying(node: string): boolean {
    return nodes.joined
      .status()
      .nodes.some(({ name, state }) => name === node && state === "alive");
  }

  // The letters of a node that stops or is lost move to another node, which may be this one.
  named.deleteLettersElsewhere = async (owners) => {
    let count = 0;
    for (let attempt = 1; ; attempt++) {
      const wereMoving = nodes.joined.orphanedJournals.length > 0;
      let failure: MeshError | undefined;
      for (const { node, value = 0, error } of await nodes.askOthers("letters.delete", [owners])) {
        count += value;
        if (error === undefined) continue;
        if (isStaying(node)) throw error;
        failure = error;
      }
      if (!wereMoving && failure === undefined) return count + (await named.deleteLetters(owners));
      if (attempt === DELETE_ATTEMPTS)
        throw (
          failure ??
          new MeshError(
            "MESH_NODE_SILENT",
            "no node has taken over the dead letters of a lost node yet",
          )
        );
      await realPause(RETRY_MS);
    }
  };
}
