/** How the CONFLICT of a named agent, a device or a service reaches the caller. */
import { attempt } from "../../coordination/primitives/values.ts";
import { isRefusal, RefusalError, refuse } from "../actor/refusal.ts";
import { asDetail, type ConflictDetail } from "../actor/result.ts";

/** The code with which the call rejects. */
export const CONFLICT_CODE = "MESH_CONFLICT";

/** The refusal MESH_CONFLICT. Its `data` is the detail, or only the type if the detail exceeds a refusal's limits. */
export class ConflictError extends RefusalError {
  /** The whole detail, which only this thread has. */
  readonly #detail: ConflictDetail;

  constructor(given: ConflictDetail, agent = "the agent") {
    const detail = asDetail(given);
    const { type } = detail;
    const message = `${agent} answered CONFLICT: ${type}`;
    super(
      CONFLICT_CODE,
      message,
      undefined,
      attempt(() => refuse(CONFLICT_CODE, message, detail).data, { type }),
    );
    this.#detail = detail;
  }

  /** The detail of a MESH_CONFLICT, also of one from another thread; undefined for any other value. */
  static detailOf(error: unknown): ConflictDetail | undefined {
    if (!isRefusal(error) || error.code !== CONFLICT_CODE) return undefined;
    return #detail in error ? error.#detail : asDetail(error.data as ConflictDetail);
  }
}
