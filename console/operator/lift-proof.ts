/**
 * Proof needed to lift an operator threat, in addition to local console access. The operator's credentials are in
 * doubt, so a second party must confirm:
 *
 *   the root key: a file with the secret that unseals it           ──▶ lifted
 *   another operator, in the dashboard: an assertion for this lift ──▶ recorded ──▶ lifted at the console
 *   neither exists (a single-person mesh)                          ──▶ lifted by any caller not suspended
 */

import { setNewest } from "../../base/coordination/primitives/bounded-map.ts";
import { ConsoleError } from "../terminal/exit.ts";
import { present } from "../terminal/format.ts";
import type { Authorizer } from "./authorizer.ts";
import { type Caller, includes, type RefusalReason, RefusedError } from "./role.ts";
import type { Step } from "./step-digest.ts";

/** How long an operator's signature stays valid, ms. */
export const SIGNED_MS: number = 15 * 60_000;
/** Maximum threats with a stored signature. The oldest is evicted first. */
const MAX_SIGNED = 64;
const ROOT_HOLDER = "holder of the root key";

/** The facts needed to check a lift. */
export interface LiftCase {
  /** The threat's id. */
  readonly id: string;
  readonly suspended: readonly string[];
  /** The data directory with the mesh's trusted keys; undefined if the mesh uses no stored keys. */
  readonly keysIn: string | undefined;
  /** Path of the file that the caller presents as the root key's secret. */
  readonly rootSecret: string | undefined;
}

/**
 * Collects and checks lift proofs for one mesh.
 *
 * The second operator must not be suspended, and must have signed the same `threats lift` within 15 minutes.
 * Break-glass does not count. A sole operator who is suspended has to restart the mesh.
 */
export class LiftProofs {
  readonly #authorizer: Authorizer;
  readonly #signed = new Map<string, { readonly who: string; readonly untilMs: number }>();

  constructor(authorizer: Authorizer) {
    this.#authorizer = authorizer;
  }

  /** Records a logged-in operator's signature for lifting a threat. Returns false for any other caller. */
  async sign(id: string, caller: Caller, step: Step): Promise<boolean> {
    const { who, stepUp } = caller;
    const { logins, nowMs } = this.#authorizer;
    if (stepUp === "waived" || logins.operators.named(who) === undefined) return false;
    await this.#authorizer.stepUp(caller, step);
    setNewest(this.#signed, id, { who, untilMs: nowMs() + SIGNED_MS }, MAX_SIGNED);
    return true;
  }

  /** Returns who vouches for a lift requested at the console. Throws RefusedError naming the missing proof. */
  prove({ id, suspended, keysIn, rootSecret }: LiftCase, caller: Caller, step: Step): string {
    const refuse = (reason: RefusalReason, message: string): RefusedError =>
      this.#authorizer.refuseCommand(new RefusedError(reason, `threats: ${message}`), caller, step);
    if (rootSecret !== undefined) {
      const { rootSecretFault } = this.#authorizer.options;
      const fault =
        keysIn === undefined || rootSecretFault === undefined
          ? "this mesh uses no stored keys, so it has no root key to check"
          : rootSecretFault(keysIn, rootSecret);
      if (fault === undefined) return ROOT_HOLDER;
      throw refuse("root-key", `--root-secret: ${fault}`);
    }
    const others = this.#authorizer.logins.operators.list
      .filter(({ name, role }) => includes(role, "operate") && !suspended.includes(name))
      .map(({ name }) => name);
    const { who = "", untilMs = 0 } = this.#signed.get(id) ?? {};
    if (others.includes(who) && this.#authorizer.nowMs() < untilMs) return who;
    const ways = present([
      keysIn && "--root-secret FILE, with the passphrase or the key file that opens the root key",
      others.length > 0 &&
        `threats lift ${id} by ${others.join(" or ")} in the dashboard first, confirmed with an authenticator`,
    ]);
    if (ways.length > 0)
      throw refuse("step-up", `${id} concerns an operator: expected ${ways.join(", or ")}`);
    if (!suspended.includes(caller.who)) return caller.who;
    throw new ConsoleError(
      "MESH_SUSPENDED",
      `threats: ${caller.who} is suspended and cannot lift ${id}, and there is neither another operator nor a root ` +
        "key: stop the mesh and start it again",
    );
  }
}
