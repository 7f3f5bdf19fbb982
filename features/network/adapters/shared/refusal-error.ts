import { MeshError } from "../../../../base/api/actor/errors.ts";
import { refuse } from "../../../../base/api/actor/refusal.ts";

/**
 * What a turn throws when its remote system has refused the request. A 4xx is about that request, so it only refuses the
 * message. Otherwise one caller's bad requests would get the agent quarantined for all callers.
 */
export function refusalError(why: string, status: number | undefined): MeshError {
  const isAboutRequest = status !== undefined && status >= 400 && status <= 499;
  if (isAboutRequest) return refuse("MESH_REMOTE_REFUSED", why, { status });
  return new MeshError("MESH_REMOTE_REFUSED", why);
}
