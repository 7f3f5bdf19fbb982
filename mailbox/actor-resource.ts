import type { Custody } from "./custody.ts";
import { FRAME_BYTES } from "./frame.ts";
import * as Frame from "./frame-fields.ts";
import { SLOT_FRAME, SlotState } from "./layout.ts";
import { FULL } from "./ring.ts";

/** An agent's pending timer. */
export interface TimerResource {
  readonly kind: "timer";
  readonly agent: number;
  /** Time until it fires, ms; negative if overdue. */
  readonly leftMs: number;
  /** Period in ms; 0 for a one-shot timer. */
  readonly periodMs: number;
  /** The message, encoded. */
  readonly bytes: Uint8Array;
}

/** A child that an agent has spawned, and where to load its behavior from. */
export interface ChildResource {
  readonly kind: "child";
  readonly child: number;
  readonly parent: number;
  /** Index of the agent module that exports the behavior. */
  readonly module: number;
  /** Export name of the behavior. */
  readonly name: string;
  /** The name that its parent gave it, if any. */
  readonly childName?: string;
}

/** A death watch: `watcher` is signalled when `watched` ends. */
export interface WatchResource {
  readonly kind: "watch";
  readonly watcher: number;
  readonly watched: number;
  /** The tag of a watched child that has ended, if another child has its row by now. Or the stamp of a removed member. */
  readonly endedTag?: number;
}

/**
 * A durable message that an unfinished turn sent and that was committed before the turn. If the turn is repeated, this
 * message is not sent again. A message's turn is identified by the message's `sequence` and `createdMs`. For an
 * operation's turn, `sequence` is the number of the first attempt (negative for `act`) and `createdMs` is 0.
 */
export interface SentResource {
  readonly kind: "sent";
  readonly agent: number;
  /** Number of earlier sends in the turn. */
  readonly place: number;
  readonly sequence: number;
  readonly createdMs: number;
  /** 48-bit digest of the target, priority and content. */
  readonly digest: number;
}

/**
 * An agent's resource other than state and messages: a timer, child, watch or open send. While the mesh is frozen, each
 * thread keeps a copy in custody, one slot each, where main reads it for a cut and a successor for recovery. An open
 * send stays there until its turn ends. The slot's frame holds the kind (`type`), the owner (`target`), the other party
 * (`source`) and, for a timer, the time left (`release`) and the period (`deadline`).
 */
export type ActorResource = TimerResource | ChildResource | WatchResource | SentResource;

/** A resource flattened to numbers and bytes, with the same fields for every kind. */
export interface ResourceRow {
  readonly kind: number;
  readonly owner: number;
  readonly peer: number;
  readonly module: number;
  readonly leftMs: number;
  readonly periodMs: number;
  readonly bytes: Uint8Array;
}

const Kind = { TIMER: 0, CHILD: 1, WATCH: 2, SENT: 3 } as const;
const NOTHING = new Uint8Array(0);
const BLANK = { module: 0, leftMs: 0, periodMs: 0, bytes: NOTHING };

/** Flattens a resource to a row. */
export function rowOf(resource: ActorResource): ResourceRow {
  switch (resource.kind) {
    case "timer": {
      const { agent, leftMs, periodMs, bytes } = resource;
      return { ...BLANK, kind: Kind.TIMER, owner: agent, peer: agent, leftMs, periodMs, bytes };
    }
    case "child": {
      const { child, parent, module, name, childName } = resource;
      const text = childName === undefined ? name : `${name}\0${childName}`;
      const bytes = new TextEncoder().encode(text);
      return { ...BLANK, kind: Kind.CHILD, owner: child, peer: parent, module, bytes };
    }
    case "watch": {
      const { watcher, watched, endedTag = 0 } = resource;
      return { ...BLANK, kind: Kind.WATCH, owner: watcher, peer: watched, leftMs: endedTag };
    }
    case "sent": {
      const { agent, place, sequence, createdMs, digest } = resource;
      const bytes = new Uint8Array(Float64Array.of(digest).buffer);
      const row = { ...BLANK, kind: Kind.SENT, owner: agent, peer: place, bytes };
      return { ...row, leftMs: sequence, periodMs: createdMs };
    }
    default:
      return resource satisfies never;
  }
}

/** The inverse of {@link rowOf}; undefined for an unknown kind or malformed bytes. */
export function resourceOf(row: ResourceRow): ActorResource | undefined {
  const { owner, peer, module, leftMs, periodMs, bytes } = row;
  switch (row.kind) {
    case Kind.TIMER:
      return { kind: "timer", agent: owner, leftMs, periodMs, bytes };
    case Kind.CHILD: {
      const [name, ...rest] = new TextDecoder().decode(bytes).split("\0");
      const given = rest.length > 0 && { childName: rest.join("\0") };
      return { kind: "child", child: owner, parent: peer, module, name, ...given };
    }
    case Kind.WATCH:
      return {
        kind: "watch",
        watcher: owner,
        watched: peer,
        ...(leftMs > 0 && { endedTag: leftMs }),
      };
    case Kind.SENT: {
      if (bytes.length !== 8) return undefined;
      const [digest] = new Float64Array(bytes.slice().buffer);
      const turn = { sequence: leftMs, createdMs: periodMs };
      return { kind: "sent", agent: owner, place: peer, ...turn, digest };
    }
    default:
      return undefined;
  }
}

/** Stores a resource in custody as of `cycle` (0: immediately). Returns its slot, or FULL. */
export function keepResource(custody: Custody, resource: ActorResource, cycle: number): number {
  const { kind, owner, peer, module, leftMs, periodMs, bytes } = rowOf(resource);
  const slot = custody.allocate(FRAME_BYTES + bytes.length, true);
  if (slot === FULL) return FULL;
  const at = slot + SLOT_FRAME;
  const { words, doubles } = custody;
  Frame.setType(words, at, kind);
  Frame.setTarget(words, at, owner);
  Frame.setSource(words, at, peer);
  Frame.setPayload(words, at, bytes.length);
  Frame.setHash(words, at, module);
  Frame.setRelease(doubles, at, leftMs);
  Frame.setDeadlineMs(doubles, at, periodMs);
  custody.bytes.set(bytes, Frame.dataByte(at));
  custody.describe(slot, owner, -1, 0);
  custody.stamp(slot, SlotState.RESOURCE, cycle);
  return slot;
}

/** Reads the resource that {@link keepResource} stored in a slot. Throws if the slot holds none. */
export function resourceIn({ words, doubles, bytes }: Custody, slot: number): ActorResource {
  const at = slot + SLOT_FRAME;
  const from = Frame.dataByte(at);
  const resource = resourceOf({
    kind: Frame.type(words, at),
    owner: Frame.target(words, at),
    peer: Frame.source(words, at),
    module: Frame.hash(words, at),
    leftMs: Frame.release(doubles, at),
    periodMs: Frame.deadlineMs(doubles, at),
    bytes: bytes.slice(from, from + Frame.payload(words, at)),
  });
  if (resource === undefined)
    throw new Error(`slot ${slot} holds no actor resource: kind ${Frame.type(words, at)}`);
  return resource;
}
