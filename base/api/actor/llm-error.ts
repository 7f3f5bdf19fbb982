import { MeshError } from "./errors.ts";

/**
 * A call to a language model failed. Its `code` is one of:
 *
 * - MESH_LLM_BUDGET: the call does not fit into what is left of a budget.
 * - MESH_LLM_REJECTED: the request is invalid or too large.
 * - MESH_LLM_NO_CREDIT: the account has no credit or quota.
 * - MESH_REMOTE_REFUSED: the URL, the model or the key is wrong.
 * - MESH_REMOTE_UNAVAILABLE: all attempts failed.
 * - MESH_REMOTE_BROKEN: the stream failed after the caller had received a part of it.
 * - MESH_REMOTE_TOO_LONG: the response exceeds `maxResponseBytes`.
 */
export class LlmError extends MeshError {
  /** The HTTP status of the endpoint's error, or the one that it named inside a stream. */
  readonly status: number | undefined;

  constructor(
    code: string,
    message: string,
    options: ErrorOptions & { readonly status?: number | undefined } = {},
  ) {
    super(code, message, options);
    this.status = options.status;
  }
}
