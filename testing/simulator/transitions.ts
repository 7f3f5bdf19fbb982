import type { CircuitEvent } from "../../base/api/services/circuit-api.ts";
import type { ModeEvent } from "../../base/api/services/mode-api.ts";
import { ACTIVE } from "../../base/coordination/registry/agent-state.ts";
import { CIRCUIT_MARKS } from "../../base/coordination/routing/routes.ts";
import {
  MODES,
  type OperatingMode,
  rankOf,
} from "../../base/coordination/safeguards/operating-mode.ts";
import type { MainServices } from "../../runtime/main/main-services.ts";
import type { Oracle } from "./oracle.ts";
import type { VirtualTime } from "./virtual-time.ts";

/** A circuit breaker's state according to its events. */
interface Known {
  readonly action: CircuitEvent["action"];
  readonly sinceMs: number;
  /** Time from opening to the first probe, ms; longer after a failed trial. */
  readonly restMs: number;
}

/** In ms: from opening to the first probe, from a failed trial to the next, and the length of a trial. */
const PROBE_AFTER_MS = 30_000;
const RETRY_MS = 60_000;
const TRIAL_MS = 60_000;
/** The minimum share of active agents for each mode, best first. */
const MIN_RATES = [0.95, 0.8, 0.6, 0.3, 0];
/** A mode must be due this long before it is taken, ms. A better mode also needs this margin of active agents. */
const DUE_MS = 5000;
const SPARE = 0.02;
/** A worse mode must be taken within this time of being due, ms. It is generous because main may stall. */
const FOLLOWED_MS = 20_000;
/** Allowance for clock readings between an event and its check, ms. */
const TOLERANCE_MS = 1;
/** Rounding allowance, less than one agent: 0.8 + 0.02 is slightly more than 0.82. */
const TINY = 1e-9;

/**
 * An independent model of the breaker and mode state machines, checked against the mesh's events. No breaker may skip
 * its trial or its wait, every mode must match the share of active agents, and neither may change without an event. A
 * simulated mesh has no operator, so the only mode that may be forced is `ordered`.
 *
 * Call it when the mesh starts running. Returns the periodic check.
 */
export function followTransitions(
  { listeners, guards, dispatcher }: MainServices,
  time: VirtualTime,
  oracle: Oracle,
  ordered?: OperatingMode,
): () => void {
  const { registry, routes, topology } = dispatcher.view;
  /** By address: all breakers that are not CLOSED. */
  const circuits = new Map<string, Known>();
  let knownMode: OperatingMode = "FULL";
  let modeSinceMs = time.currentMs;
  /** Since when the share of active agents has called for a worse mode, ms; Infinity while it does not. */
  let worseSinceMs = Number.POSITIVE_INFINITY;
  listeners.on("circuit", onCircuit);
  listeners.on("mode", onMode);

  /** Compares the mesh's reported state, and the state that its threads read, with its events. */
  function check(): void {
    follow();
    const { mode } = guards.modes;
    if (mode !== knownMode)
      oracle.accuse("modes", `${knownMode}, and then ${mode} without an event`);
    const published = MODES[routes.mode]?.mode;
    const enforced = guards.modes.status().restrictions.length === 0 ? "FULL" : mode;
    if (published !== enforced) oracle.accuse("modes", `threads read ${published} in mode ${mode}`);
    const open = guards.circuits.list();
    for (const { target, state } of open) {
      const action = circuits.get(target)?.action;
      if (action !== state)
        oracle.accuse("circuits", `${target} is ${state} and was last reported as ${action}`);
    }
    if (open.length !== circuits.size)
      oracle.accuse("circuits", `${open.length} are not CLOSED, ${circuits.size} were reported`);
  }

  /** Checks that a worse mode that is due is taken in time. */
  function follow(): void {
    if (knownMode === ordered) return;
    const nowMs = time.currentMs;
    const isWorse = rankAt(activeShare()) > rankOf(knownMode);
    worseSinceMs = isWorse ? Math.min(worseSinceMs, nowMs) : Number.POSITIVE_INFINITY;
    if (nowMs - worseSinceMs > FOLLOWED_MS)
      oracle.accuse(
        "modes",
        `${knownMode} for ${FOLLOWED_MS} ms although too few agents were active`,
      );
  }

  function onCircuit({ action, targetId, reason }: CircuitEvent): void {
    const nowMs = time.currentMs;
    const before = circuits.get(targetId);
    const from = before?.action ?? "CLOSE";
    const lastedMs = nowMs - (before?.sinceMs ?? nowMs) + TOLERANCE_MS;
    const accuse = (why: string): void =>
      oracle.accuse("circuits", `${targetId}: ${from} → ${action} (${reason}), ${why}`);
    switch (action) {
      case "OPEN":
        if (from === "OPEN") accuse("but it was already OPEN");
        break;
      case "HALF_OPEN":
        if (from !== "OPEN") accuse("but only an OPEN breaker can be probed");
        else if (lastedMs < (before?.restMs ?? 0))
          accuse(`after ${lastedMs.toFixed(0)} ms of rest`);
        break;
      case "CLOSE":
        // A breaker held open for a threat closes when a person lifts the threat.
        if (reason.startsWith("THREAT")) break;
        if (from !== "HALF_OPEN") accuse("without a trial");
        else if (lastedMs < TRIAL_MS) accuse(`after ${lastedMs.toFixed(0)} ms of trial`);
        break;
      default:
        action satisfies never;
    }
    // A deliberate isolation is not a failed trial.
    const failed = from === "HALF_OPEN" && !reason.startsWith("CASCADE_FAILURE");
    const restMs = failed ? RETRY_MS : PROBE_AFTER_MS;
    if (action === "CLOSE") circuits.delete(targetId);
    else circuits.set(targetId, { action, sinceMs: nowMs, restMs });
  }

  function onMode({ from, to, forced, activeRate }: ModeEvent): void {
    const nowMs = time.currentMs;
    if (forced && to === ordered) {
      knownMode = to;
      return;
    }
    const lastedMs = nowMs - modeSinceMs + TOLERANCE_MS;
    const share = activeShare();
    const description = `${from} → ${to} at ${(activeRate * 100).toFixed(1)} %`;
    const accuse = (why: string): void => oracle.accuse("modes", `${description}, ${why}`);
    const isWorse = rankOf(to) > rankOf(from);
    if (forced) accuse("which was not requested");
    if (from !== knownMode) accuse(`where ${knownMode} was the mode`);
    const least = isMostlyIsolated() ? rankOf("DEGRADED_LIGHT") : 0;
    const isByBreakers = from === "FULL" && rankOf(to) === least;
    if (!isByBreakers && Math.max(least, rankAt(share - (isWorse ? 0 : SPARE))) !== rankOf(to))
      accuse(`where ${(share * 100).toFixed(1)} % of the agents are active`);
    if (!isByBreakers && lastedMs < DUE_MS) accuse(`after ${lastedMs.toFixed(0)} ms`);
    knownMode = to;
    modeSinceMs = nowMs;
  }

  /** Whether breakers refuse traffic for more than half of the agents, which ends FULL at once. */
  function isMostlyIsolated(): boolean {
    const marks = routes.marks.subarray(0, topology.agents);
    return 2 * marks.filter((mark) => (mark & CIRCUIT_MARKS) !== 0).length > topology.agents;
  }

  function activeShare(): number {
    let active = 0;
    for (let agent = 0; agent < topology.agents; agent++)
      if (registry.state[agent] === ACTIVE) active++;
    return active / topology.agents;
  }

  return check;
}

function rankAt(share: number): number {
  const rank = MIN_RATES.findIndex((least) => share >= least - TINY);
  return rank < 0 ? MIN_RATES.length - 1 : rank;
}
