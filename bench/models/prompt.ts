// What a voter asks, in the mesh and in the plain loops that it is compared with.

/** The longest answer, tokens. */
export const MAX_TOKENS = 4;

/** Prompts are equally long, and differ early, so that a server's cache does not answer them. */
export function promptOf(voter: number): string {
  return `Voter ${String(voter).padStart(6, "0")}: should the town close its center to cars? Yes or no?`;
}
