import { coordinatorOfName } from "../../../actors/thread/addresses.ts";
import { checkKey } from "../../../actors/thread/names.ts";
import { InvalidOptionError } from "../../../base/api/actor/errors.ts";
import { resultOf } from "../../../base/api/named/call.ts";
import type { ClientPort } from "../../../base/api/named/client-port.ts";
import { wallNowMs } from "../../../base/platform/clock.ts";
import { callOf } from "../calls/call-header.ts";
import { CALL_TIMEOUT_MS } from "../calls/calls.ts";
import { type Caller, outlineIn } from "../calls/stubs.ts";
import type { MainParts } from "../main.ts";
import { AnswerOrder } from "./answer-order.ts";
import { EventHub } from "./hub.ts";
import { LocalSubscriptions } from "./local-subscriptions.ts";
import { isForWatches, type WatchNotice } from "./notices.ts";
import { EventRelay } from "./relay.ts";

/** The main thread's side of events. */
export interface MainEvents extends Pick<ClientPort, "listen"> {
  readonly hub: EventHub;
  readonly order: AnswerOrder;
  readonly relay: EventRelay;
  readonly local: LocalSubscriptions;
}

/** The dependencies of {@link openEvents}. */
export interface MainEventParts extends MainParts {
  readonly ask: Caller["ask"];
  /** Calls a function once all promise callbacks have run. */
  readonly soon: (run: () => void) => void;
  onWatchNotice(agent: string, notice: WatchNotice): void;
}

/** Creates and connects the parts of {@link MainEvents}. */
export function openEvents(parts: MainEventParts): MainEvents {
  const { main, ask, codec, later, soon, kinds, onWatchNotice } = parts;
  const { view, ports, plan } = main.thread;
  const { clock } = ports;
  const relay = new EventRelay(`${plan.journal?.run} ${clock.nowMs()}`, clock, (notices) => {
    for (const { agent, notice } of notices) if (isForWatches(notice)) onWatchNotice(agent, notice);
    const rest = notices.filter(({ notice }) => !isForWatches(notice));
    // Answers that have just arrived precede these events, so let their promise callbacks run first.
    if (rest.length > 0) soon(() => order.deliver(rest));
  });
  const hub: EventHub = new EventHub({
    later,
    id: () => relay.id,
    decode: (value) => codec.decode(value),
    // Positions begin at the wall clock's µs. A mesh without stored data forgets its agents when it stops.
    keptSince:
      plan.journal === undefined && !plan.hasNodes ? Math.floor(wallNowMs(clock) * 1000) : 0,
    async call(agent, header, action, args) {
      const call = callOf(agent, header, action, args);
      const answer = await ask(coordinatorOfName(view.topology, agent), call, {
        timeoutMs: CALL_TIMEOUT_MS,
      });
      return resultOf(answer, [agent, action.slice(1)]);
    },
  });
  const order = new AnswerOrder({ hub, later, soon });
  const listen: ClientPort["listen"] = async (kind, key, request, listener) => {
    if (outlineIn(kinds(), kind).remote === true)
      throw new InvalidOptionError("kind", kind, "one that is not remote: devices have no events");
    checkKey(key);
    return hub.listen(`${kind}:${key}`, request, listener);
  };
  return { hub, order, relay, local: new LocalSubscriptions(parts, listen), listen };
}
