/** Keeps the app's calls of `all` whose T is ahead as records, so that they select and load their agents only shortly before T. */

import type { AllOptions } from "../../../base/api/named/all.ts";
import { defined } from "../../../base/coordination/primitives/values.ts";
import type { MainParts } from "../main.ts";
import { agentLoader, selectionLoader } from "./agent-loader.ts";
import type { GroupCall } from "./group-calls.ts";
import { checkAllOptions, type RunGroupCall, settingsOf } from "./group-runner.ts";
import type { KindSelections } from "./kind-selections.ts";

/** `run` carries out a call, at once or when its record's turn has come. */
export function withWaitingCalls(
  parts: MainParts,
  selections: KindSelections,
  run: RunGroupCall,
): RunGroupCall {
  const { main } = parts;
  main.ingress.serveRecords({
    runAll: ({ kind, action, options }, args, send) =>
      run({ verb: "all", kind, action, args, options, send }),
    whileLoaded: selectionLoader(agentLoader(parts, selections)),
  });

  async function keep(call: GroupCall): Promise<unknown> {
    const { kind, action, args } = call;
    const given = call.options as AllOptions;
    checkAllOptions(given, main.thread.ports.clock.nowMs());
    const { signal: _, onProgress, at: __, ...options } = given;
    const [operation, gather] = settingsOf(given);
    const kept = main.ingress.scheduleAll({
      operation: { ...operation, payload: args },
      options: { ...gather, ...defined({ onProgress: onProgress as (progress: object) => void }) },
      // The record has T. This only says that there is one.
      all: {
        kind,
        action,
        options: { ...options, at: "earliest-quorum" },
        isRemote: selections.isRemote(kind),
      },
    });
    return kept ?? run(call);
  }

  return (call) => (call.verb === "all" && mayWait(call) ? keep(call) : run(call));
}

/** An action, a run, a client or a ticker awaits its own call, and nothing would stand in for it after a restart. */
function mayWait({ options, caller, origin, tick, isOfRun }: GroupCall): boolean {
  const {
    at = "now",
    forecast,
    user,
  } = options as Omit<AllOptions, "forecast"> & { forecast?: boolean };
  const isOfApp = (caller ?? origin ?? user ?? tick ?? isOfRun) === undefined;
  return isOfApp && forecast !== true && at !== "now" && at !== "earliest-quorum";
}
