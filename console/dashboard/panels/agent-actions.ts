/** Restart, route-around and heal on the agent panel. Each asks first, and is offered only to roles that may do it. */

import { radiusOf } from "../acts.ts";
import { isName } from "../address-search.ts";
import { ask, type Outcome } from "../ask-dialog.ts";
import { byId, commandLine, element, labelled, paragraph } from "../dom.ts";
import type { DashboardSession } from "../session.ts";
import { ACTION_HEADER, type ActionAnswer } from "../wire.ts";

/** An entry of `route list`. */
export interface AvoidedRoute {
  readonly target: string;
  readonly capability?: string;
  readonly reason?: string;
  readonly conflictId?: string;
}

/** An address as one word of a command line. */
function quoted(address: string): string {
  return /^[\w./:-]+$/.test(address) ? address : `'${address.replaceAll("'", `'\\''`)}'`;
}

/** Shows the buttons for an agent, a cluster or a sector. `onChange` is called after an action has run. */
export function showActions(
  session: DashboardSession,
  address: string,
  isRegion: boolean,
  routes: readonly AvoidedRoute[],
  onChange: () => void,
): void {
  const restart = byId("agent-restart");
  const route = byId("agent-route");
  const heal = byId("agent-heal");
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
  heal.hidden = !isRegion || !session.mayRun("heal");
  heal.onclick = () => askHeal();
  byId("agent-actions").hidden =
    address === "orchestrator" || (restart.hidden && route.hidden && heal.hidden);

  function askHeal(): void {
    const plan = element("pre", { role: "status", tabindex: 0 }, "…");
    session
      .run<ActionAnswer>("heal", { target: address, dryRun: true }, { [ACTION_HEADER]: "1" })
      .then(
        ({ text }) => text,
        (error: Error) => error.message,
      )
      .then((text) => plan.replaceChildren(text));
    ask({
      title: `Heal ${address}?`,
      confirm: "Heal",
      body: [plan, commandLine(`heal ${quoted(address)}`)],
      act: () => run("heal", { target: address }),
    });
  }

  function askRestart(): void {
    const discard = element("input", { type: "checkbox", id: "restart-discard" });
    const effect = element("p", { role: "status" });
    const typed = element("code", {});
    const label = (): string => (discard.checked ? "Reset state and restart" : "Restart");
    const describe = (): void => {
      effect.className = discard.checked ? "bad" : "";
      effect.textContent = discard.checked
        ? "Stored state is reset and init runs again. Waiting messages are kept."
        : "Stored state and waiting messages are kept. State that is in no snapshot is lost.";
      typed.textContent = `restart ${quoted(address)}${discard.checked ? " --reset" : ""}`;
      const confirm = byId("dialog-confirm");
      confirm.className = discard.checked ? "danger" : "primary";
      confirm.textContent = label();
    };
    discard.addEventListener("change", describe);
    ask({
      title: `Restart ${address}?`,
      get confirm() {
        return label();
      },
      get danger() {
        return discard.checked;
      },
      body: [
        effect,
        element("label", { class: "check" }, discard, "Reset the stored state"),
        radiusOf(session, "restart", { address }),
        paragraph(typed),
      ],
      act: () => run("restart", discard.checked ? { address, reset: true } : { address }),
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
      act: () => {
        const why = reason.value.trim();
        return run("route", { action: "avoid", target, ...(why !== "" && { reason: why }) });
      },
    });
  }

  function askAllow(target: string): void {
    ask({
      title: `Restore routing to ${target}?`,
      confirm: "Restore routing",
      body: [
        paragraph("Operations, delegations and selections include it again."),
        radiusOf(session, "route", { action: "allow", target }),
        commandLine(`route allow ${quoted(target)}`),
      ],
      act: () => run("route", { action: "allow", target }),
    });
  }

  function run(command: string, args: Readonly<Record<string, unknown>>): Promise<Outcome> {
    return session.act(command, args).finally(onChange);
  }
}
