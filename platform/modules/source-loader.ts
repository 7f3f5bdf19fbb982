let loading: Promise<void> | undefined;

/**
 * Lets this thread load TypeScript modules: through the tsx package if it is installed, and otherwise through Node's
 * type stripping, which knows neither `enum` nor `./step.js` for `step.ts`. Rejects if there is neither.
 */
export function loadTypeScript(): Promise<void> {
  loading ??= registerTsx();
  return loading;
}

async function registerTsx(): Promise<void> {
  const { typescript } = process.features as { readonly typescript?: unknown };
  // Both, because a file outside a package may be either. The names are not literal imports, so tsx stays optional.
  for (const name of ["tsx/cjs/api", "tsx/esm/api"]) {
    const api = (await import(name).catch(() => undefined)) as { register(): unknown } | undefined;
    if (api !== undefined) api.register();
    else if (!typescript)
      throw new Error("this version of Node needs a package to load TypeScript: npm install tsx");
  }
}
