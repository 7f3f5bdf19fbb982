import type { SendOptions, TellOptions } from "../../base/api/actor/context.ts";
import { InvalidOptionError } from "../../base/api/actor/errors.ts";
import { DROPPED, type Receipt } from "../../base/api/actor/receipt.ts";
import { type Conflict, type ConflictDetail, conflict } from "../../base/api/actor/result.ts";
import type { CapabilityTable } from "../../base/coordination/registry/capability.ts";
import {
  capabilitiesOf,
  hasCapability,
  MAX_CAPABILITIES,
} from "../../base/coordination/registry/capability.ts";
import { addressOf } from "../../base/coordination/topology/address.ts";
import { toDateMs } from "../../base/platform/dates.ts";
import {
  MAX_TOKEN_BYTES,
  type TrustedToken,
  useFault,
} from "../../base/trust/crypto/token-chain.ts";
import { isForged } from "../../base/trust/lanes/token-checks.ts";
import * as Frame from "../../mailbox/frame-fields.ts";
import { Count } from "../../mailbox/layout.ts";
import type { FrameMemory } from "../../mailbox/ring.ts";
import { AuthorizedMessage } from "../../mailbox/values/authorized-message.ts";
import type { AgentCell } from "../cell/cell.ts";
import type { CellTable } from "../cell/cell-table.ts";
import type { Hooks } from "../hooks.ts";
import { AbuseCounter } from "../sending/abuse-counter.ts";
import type { Outbox } from "../sending/outbox.ts";
import type { ThreadContext } from "../thread/context.ts";
import type { PayloadReader } from "./payload-reader.ts";

const NOTHING: readonly string[] = Object.freeze([]);
/** Whether a message must be wrapped with its required capabilities or its token. */
export function isEnclosing(options: SendOptions | undefined): options is SendOptions & object {
  return (
    options !== undefined &&
    (options.requiresCapabilities !== undefined || options.token !== undefined)
  );
}

/** The collaborators of {@link CapabilityGuard}. */
export interface CapabilityGuardParts {
  readonly thread: ThreadContext;
  readonly hooks: Pick<Hooks, "conflicts" | "supervisor">;
  readonly cells: CellTable;
  readonly capabilities: CapabilityTable;
  readonly payloadReader: PayloadReader;
  readonly outbox: Outbox;
}

/**
 * Checks capabilities and tokens twice: on the sender's thread before routing, using the registry, and on the
 * recipient's thread before the turn. A refusal is a CONFLICT (`CAPABILITY_MISMATCH`), which is recorded and answers
 * the ask. Messages that require nothing, sent to agents that guard nothing, bypass this class.
 *
 * A refused `tell` is `dropped`, or completed without a turn. In the conflict, `expected` lists the capabilities that
 * the recipient lacks, or is `{ token: names }`, and `received` says what was wrong. Messages from outside the mesh,
 * and those that an agent sends itself, need no token.
 */
export class CapabilityGuard {
  readonly #thread: ThreadContext;
  readonly #parts: CapabilityGuardParts;
  readonly #abuseCounter: AbuseCounter;

  constructor(parts: CapabilityGuardParts) {
    const { thread, hooks } = parts;
    this.#parts = parts;
    this.#thread = thread;
    this.#abuseCounter = new AbuseCounter(thread, hooks, "BYZANTINE_BEHAVIOR");
  }

  /** `Outbox.tell` for a message with required capabilities or a token. A refused one is dropped and recorded. */
  tell(
    source: number,
    target: number,
    message: unknown,
    options: TellOptions,
    cell: AgentCell | undefined,
    tag?: number,
  ): Receipt {
    const enclosed = this.enclose(source, target, message, options, "tell");
    if ("type" in enclosed) return DROPPED;
    return this.#parts.outbox.tell(source, target, enclosed, options, cell, tag);
  }

  /**
   * Wraps the message for sending. If the check fails, records the conflict and returns it instead. Throws
   * InvalidOptionError.
   */
  enclose(
    source: number,
    target: number,
    message: unknown,
    options: SendOptions,
    via: "tell" | "ask",
  ): AuthorizedMessage | ConflictDetail {
    const { requiresCapabilities: requires = NOTHING } = options;
    checkRequires(requires);
    const token = options.token === undefined ? undefined : bytesOfToken(options.token);
    const detail =
      this.#missingCapabilityConflict(target, requires) ??
      (token === undefined ? undefined : this.#tokenConflict(source, target, token, requires));
    if (detail === undefined) return new AuthorizedMessage(requires, token, message);
    const { counters, view } = this.#thread;
    const { conflicts } = this.#parts.hooks;
    // No worker counts conflicts of main's own sends.
    if (view.thread !== 0) counters.counts[Count.CONFLICTS]++;
    conflicts.unsent(target, source, via, message, detail);
    return detail;
  }

  /** Why the agent must not handle the message in `slot`; undefined when it may. */
  refusal(cell: AgentCell, slot: number, message: unknown): Conflict | undefined {
    const { self, behavior } = cell;
    const enclosed = message instanceof AuthorizedMessage ? message : undefined;
    const requires = enclosed?.requires ?? NOTHING;
    const lacking = this.#missingCapabilityConflict(self, requires);
    if (lacking !== undefined) return conflict(lacking);
    const source = this.#thread.view.custody.sourceOf(slot);
    if (this.#isTrustedWithAll(source, self)) return undefined;
    const guarded = guardedOf(behavior.guarded, AuthorizedMessage.contentOf(message));
    const token = enclosed?.token;
    if (token !== undefined) {
      const needs = guarded.length === 0 ? requires : [...guarded, ...requires];
      const detail = this.#tokenConflict(source, self, token, needs);
      return detail && conflict(detail);
    }
    return guarded.length === 0 ? undefined : conflict(withoutToken(guarded, "none"));
  }

  /** The capabilities that the sender of the message in `slot` is granted at this agent. */
  granted(self: number, { words, bytes }: FrameMemory, word: number): readonly string[] {
    const source = Frame.source(words, word);
    const message = this.#parts.payloadReader.decodeWhole(words, bytes, word);
    if (this.#isTrustedWithAll(source, self)) {
      const guarded = this.#parts.cells.cellOf(self)?.behavior.guarded;
      return guardedOf(guarded, AuthorizedMessage.contentOf(message));
    }
    const token = message instanceof AuthorizedMessage ? message.token : undefined;
    if (token === undefined) return NOTHING;
    const found = this.#check(token, source);
    if (typeof found === "string") return NOTHING;
    const use = { sender: source, target: self, needs: NOTHING, nowMs: this.#dateMs() };
    return useFault(found, use) === undefined ? found.capabilities : NOTHING;
  }

  /** Messages from outside come from the owner of the mesh, and an agent needs no token to send to itself. */
  #isTrustedWithAll(source: number, self: number): boolean {
    return source < 0 || source === self || source === this.#thread.view.topology.orchestrator;
  }

  #missingCapabilityConflict(row: number, requires: readonly string[]): ConflictDetail | undefined {
    if (requires.length === 0) return undefined;
    const { view } = this.#thread;
    const table = this.#parts.capabilities;
    const { registry } = view;
    const has = (name: string): boolean => {
      const bit = table.bitOf(name);
      if (bit >= 0 || row < view.topology.spawnBase) return hasCapability(registry, row, bit);
      // Only its own thread knows a child's further capabilities, and it checks them before the turn.
      if (view.placement[row] !== view.thread) return true;
      return this.#parts.cells.cellOf(row)?.behavior.capabilities?.includes(name) === true;
    };
    if (requires.every(has)) return undefined;
    // List only the missing ones: the resolution strategy removes all of `expected` from the agent.
    const expected = requires.filter((name) => !has(name));
    const received = capabilitiesOf(registry, row, table);
    return { type: "CAPABILITY_MISMATCH", expected, received };
  }

  #tokenConflict(
    sender: number,
    target: number,
    token: Uint8Array,
    needs: readonly string[],
  ): ConflictDetail | undefined {
    if (this.#isTrustedWithAll(sender, target)) return undefined;
    const { view } = this.#thread;
    const nowMs = this.#dateMs();
    const found = this.#check(token, sender);
    const fault =
      typeof found === "string" ? found : useFault(found, { sender, target, needs, nowMs });
    if (fault === undefined) return undefined;
    // Forged, or stolen.
    if (isForged(fault) || fault === "holder") this.#abuseCounter.note(sender, `a token, ${fault}`);
    if (typeof found === "string") return withoutToken(needs, found);
    const holder = addressOf(view.topology, found.holderRow);
    return withoutToken(needs, fault === "holder" ? `one that ${holder} holds` : fault);
  }

  #check(token: Uint8Array, sender: number): TrustedToken | string {
    const { trust, nowMs } = this.#thread;
    const found = trust?.tokens.check(token, sender, nowMs, this.#dateMs());
    return found ?? "the mesh verifies none: trust is off";
  }

  #dateMs(): number {
    return toDateMs(this.#thread.ports.clock, this.#thread.nowMs);
  }
}

/** `expected` is not a plain list here, or the agent would lose capabilities because its sender lacks a token. */
function withoutToken(needs: readonly string[], received: string): ConflictDetail {
  const token = needs.length === 0 ? "a valid token" : needs;
  return { type: "CAPABILITY_MISMATCH", expected: { token }, received };
}

function guardedOf(
  guarded: readonly string[] | ((message: never) => readonly string[]) | undefined,
  message: unknown,
): readonly string[] {
  if (typeof guarded !== "function") return guarded ?? NOTHING;
  const names = guarded(message as never);
  if (Array.isArray(names)) return names;
  throw new TypeError(`guarded returned ${typeof names}: expected a list of names`);
}

function checkRequires(requires: readonly string[]): void {
  const isList = Array.isArray(requires) && requires.length <= MAX_CAPABILITIES;
  if (isList && requires.every((name) => typeof name === "string" && name !== "")) return;
  throw new InvalidOptionError("requiresCapabilities", requires, "a list of at most 64 names");
}

/** A token's bytes, given bytes or base64url text; InvalidOptionError for anything else. */
export function bytesOfToken(token: Uint8Array | string): Uint8Array {
  const bytes = typeof token === "string" ? Buffer.from(token, "base64url") : token;
  if (bytes instanceof Uint8Array && bytes.length <= MAX_TOKEN_BYTES) return bytes;
  throw new InvalidOptionError("token", typeof token, "the bytes of a token, or its text");
}
