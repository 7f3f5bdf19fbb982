let loading: Promise<void> | undefined;

/**
 * Lets this thread load TypeScript modules: through Node's type stripping if available, otherwise through the tsx
 * package, which must then be installed.
 */
export function loadTypeScript(): Promise<void> {
  const { typescript } = process.features as { readonly typescript?: unknown };
  if (typescript !== undefined && typescript !== false) return Promise.resolve();
  loading ??= registerTsx();
  return loading;
}

async function registerTsx(): Promise<void> {
  // Both, because a file outside a package may be either. The names are not literal imports, so tsx stays optional.
  for (const api of ["tsx/cjs/api", "tsx/esm/api"]) {
    const { register } = (await import(api).catch(() => {
      throw new Error("this version of Node needs a package to load TypeScript: npm install tsx");
    })) as { register(): unknown };
    register();
  }
}
