import { coordinatorOfName } from "../../actors/thread/addresses.ts";
import { checkKey } from "../../actors/thread/names.ts";
import { InvalidOptionError } from "../../api/actor/errors.ts";
import { resultOf } from "../../api/named/call.ts";
import type { ClientPort } from "../../api/named/client-port.ts";
import type { KindOutline } from "../../api/named/named-agents.ts";
import { wallNowMs } from "../../platform/clock.ts";
import type { Scheduler } from "../../platform/scheduler.ts";
import { callOf } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import type { Caller } from "../calls/stubs.ts";
import type { NamedMain } from "../main.ts";
import { StateCodec } from "../state/state-codec.ts";
import { EventHub } from "./hub.ts";
import { LocalSubscriptions } from "./local-subscriptions.ts";
import { EventRelay } from "./relay.ts";

/** The main thread's side of events. */
export interface MainEvents extends Pick<ClientPort, "listen"> {
  readonly hub: EventHub;
  readonly relay: EventRelay;
  readonly local: LocalSubscriptions;
}

/** Assembles it. `outlineOf` throws for an unknown kind. */
export function openEvents(
  main: NamedMain,
  caller: Caller,
  outlineOf: (kind: string) => KindOutline,
): MainEvents {
  const { wheel, view, ports, plan } = main.thread;
  const { clock, log } = ports;
  const codec = new StateCodec();
  // The wheel pauses with a frozen mesh, and ends with the mesh.
  const later: Scheduler = (delayMs, onTimer) => {
    const timer = wheel.schedule(clock.nowMs() + delayMs, { onTimer }, 0);
    main.thread.nudge();
    return () => void wheel.cancel(timer);
  };
  const relay = new EventRelay(`${plan.journal?.run} ${clock.nowMs()}`, clock, (notices) =>
    hub.deliver(notices),
  );
  const hub: EventHub = new EventHub({
    later,
    id: () => relay.id,
    decode: (value) => codec.decode(value),
    // Positions begin at the wall clock's µs. A mesh without stored data forgets its agents when it stops.
    keptSince:
      plan.journal === undefined && !plan.hasNodes ? Math.floor(wallNowMs(clock) * 1000) : 0,
    async call(agent, header, action, args) {
      const call = callOf(agent, header, action, args);
      const answer = await caller.ask(coordinatorOfName(view.topology, agent), call, {
        timeoutMs: CALL_TIMEOUT_MS,
      });
      return resultOf(answer, [agent, action.slice(1)]);
    },
  });
  const listen: ClientPort["listen"] = async (kind, key, request, listener) => {
    if (outlineOf(kind).remote === true)
      throw new InvalidOptionError("kind", kind, "one that is not remote: devices have no events");
    checkKey(key);
    return hub.listen(`${kind}:${key}`, request, listener);
  };
  const copy = (value: unknown): unknown => codec.clone(value);
  const local = new LocalSubscriptions({ clock, log, later, listen, copy, newId: caller.newId });
  return { hub, relay, local, listen };
}
