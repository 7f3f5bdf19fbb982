import { MeshError, UndeliverableError } from "../../../base/api/actor/errors.ts";

/** The error of a call whose outcome this node cannot know. */
export function uncertainCall(why: string): MeshError {
  return new MeshError(
    "MESH_CALL_UNCERTAIN",
    `${why}; the call takes effect once or not at all. Retry it only if it is safe to repeat or has an idempotencyKey`,
  );
}

/** The error for a call that was sent again and has failed with `error`. A refusal says nothing about the earlier copy. */
export function errorOfRepeat(error: unknown): unknown {
  if (!(error instanceof UndeliverableError)) return error;
  const text = `an earlier copy of the call has run once or not at all, and its repeat was refused (${error.message}); check the agent's state`;
  return new MeshError("MESH_CALL_UNCERTAIN", text, { cause: error });
}
