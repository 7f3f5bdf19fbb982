/**
 * How the message of an error begins that a run has stored without the fields `agent` and `action`. Do not reword these
 * texts together with the current messages.
 */
export function fieldlessErrorText(
  code: "MESH_NOT_FOUND" | "MESH_RUN_NOT_FOUND" | "MESH_FORBIDDEN",
  { agent, action = "" }: { readonly agent: string; readonly action?: string | undefined },
): string {
  const quoted = (text: string): string => JSON.stringify(text.slice(0, 80));
  switch (code) {
    case "MESH_NOT_FOUND":
      return `${agent} does not exist`;
    case "MESH_RUN_NOT_FOUND":
      return `the signal ${action} of ${agent} `;
    case "MESH_FORBIDDEN":
      return `not allowed to call ${quoted(action)} of ${quoted(agent)}`;
  }
}
