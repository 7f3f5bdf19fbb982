import { kindsModule } from "./named.ts";

const RELEASES = new URL("../agents/account-releases.mjs", import.meta.url);

/** Writes a module with these kinds of `account-releases.mjs`; returns its path. `changes` is the source of an object. */
export function releaseModule(changes = "{}", kinds = "account, refund"): string {
  return kindsModule(
    `import { kindsOf } from "${RELEASES}";\nexport const { ${kinds} } = kindsOf(${changes});`,
  );
}
