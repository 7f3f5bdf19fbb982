import { MeshError } from "../../../base/api/actor/errors.ts";

/** The error of a call whose outcome this node cannot know. */
export function uncertainCall(why: string): MeshError {
  return new MeshError(
    "MESH_CALL_UNCERTAIN",
    `${why}; the call takes effect once or not at all. Retry it only if it is safe to repeat or has an idempotencyKey`,
  );
}
