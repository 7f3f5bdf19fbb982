/** Restart and route-around on the agent panel. Each asks first, and is offered only to roles that may do it. */

import { radiusOf } from "../acts.ts";
import { isName } from "../address-search.ts";
import { ask } from "../ask-dialog.ts";
import { byId, commandLine, element, labelled, paragraph } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { count } from "../words.ts";

/** An entry of `route list`. */
export interface AvoidedRoute {
  readonly target: string;
  readonly capability?: string;
  readonly reason?: string;
  readonly conflictId?: string;
}

type Restarted = { readonly restarted: number; readonly resetId?: string };

/** An address as one word of a command line. */
function quoted(address: string): string {
  return /^[\w./:-]+$/.test(address) ? address : `'${address.replaceAll("'", `'\\''`)}'`;
}

/** Shows the buttons for an agent, a cluster or a sector. `onChange` is called after an action has run. */
export function showActions(
  session: DashboardSession,
  address: string,
  routes: readonly AvoidedRoute[],
  onChange: () => void,
): void {
  const restart = byId("agent-restart");
  const route = byId("agent-route");
  // `route allow` removes only the operator's own entry for exactly this address.
  const isAvoided = routes.some(
    ({ target, capability, conflictId }) =>
      target === address && capability === undefined && conflictId === undefined,
  );
  // For `restart`, the key * means all agents of the kind.
  restart.hidden = !session.mayRun("restart") || /^[^:]+:\*$/.test(address);
  restart.onclick = () => askRestart();
  route.hidden =
    !session.mayRun("route") ||
    !(isName(address) ? !address.endsWith(":*") : !/^(orchestrator$|spawned-)/.test(address));
  route.textContent = isAvoided ? "Restore routing…" : "Route around…";
  route.onclick = () => (isAvoided ? askAllow(address) : askAvoid(address));
  byId("agent-actions").hidden = address === "orchestrator" || (restart.hidden && route.hidden);

  function askRestart(): void {
    const discard = element("input", { type: "checkbox", id: "restart-discard" });
    const effect = element("p", { role: "status" });
    const typed = element("code", {});
    const describe = (): void => {
      effect.className = discard.checked ? "bad" : "";
      effect.textContent = discard.checked
        ? "Stored state is reset and init runs again. Waiting messages are kept."
        : "Stored state and waiting messages are kept. State that is in no snapshot is lost.";
      typed.textContent = `restart ${quoted(address)}${discard.checked ? " --reset" : ""}`;
      const confirm = byId("dialog-confirm");
      confirm.className = discard.checked ? "danger" : "primary";
      confirm.textContent = discard.checked ? "Reset state and restart" : "Restart";
    };
    discard.addEventListener("change", describe);
    ask({
      title: `Restart ${address}?`,
      confirm: "Restart",
      body: [
        effect,
        element("label", { class: "check" }, discard, "Reset the stored state"),
        radiusOf(session, "restart", { address }),
        paragraph(typed),
      ],
      act: async () => {
        const args = discard.checked ? { address, reset: true } : { address };
        const { restarted, resetId } = await run<Restarted>("restart", args);
        const done = `${address}: ${count(restarted)} ${restarted === 1 ? "agent" : "agents"} restarted`;
        if (resetId === undefined) return done;
        return `${done}. To restore the state, run: restart ${quoted(address)} --restore ${resetId}`;
      },
    });
    describe();
  }

  function askAvoid(target: string): void {
    const reason = element("input", { type: "text", placeholder: "optional" });
    ask({
      title: `Route around ${target}?`,
      confirm: "Route around",
      body: [
        paragraph(
          "Operations, delegations and selections skip it until you restore routing. It keeps " +
            "running and still receives messages sent to its address.",
        ),
        labelled("reason", reason),
        radiusOf(session, "route", { action: "avoid", target }),
        commandLine(`route avoid ${quoted(target)}`),
      ],
      act: async () => {
        const why = reason.value.trim();
        await run("route", { action: "avoid", target, ...(why !== "" && { reason: why }) });
        return `Traffic now avoids ${target}`;
      },
    });
  }

  function askAllow(target: string): void {
    ask({
      title: `Restore routing to ${target}?`,
      confirm: "Restore routing",
      body: [
        paragraph("Operations, delegations and selections include it again."),
        commandLine(`route allow ${quoted(target)}`),
      ],
      act: async () => {
        const args = { action: "allow", target };
        const { heldFor } = await run<{ heldFor?: string }>("route", args);
        if (heldFor === undefined) return `Routing entry for ${target} removed`;
        throw new Error(`${target} stays excluded until conflict ${heldFor} is resolved`);
      },
    });
  }

  async function run<Result>(
    command: string,
    args: Readonly<Record<string, unknown>>,
  ): Promise<Result> {
    const result = await session.run<Result>(command, args);
    onChange();
    return result;
  }
}
