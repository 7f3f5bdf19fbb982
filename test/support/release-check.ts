// `npm run release-check` runs every test file that imports this module, with the tests and sizes that take too long
// for each change.

export const IS_RELEASE_CHECK: boolean = process.env.MESH_RELEASE_CHECK === "1";

/** The number of rounds, kills or seeds of a repeated test. */
export function sizeOf(sizes: { readonly usual: number; readonly release: number }): number {
  return IS_RELEASE_CHECK ? sizes.release : sizes.usual;
}
