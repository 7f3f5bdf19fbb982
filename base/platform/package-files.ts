/**
 * Locates the package's own files. The code runs either built (`dist/`) or from its TypeScript sources, and threads and
 * processes must load the same form as the code that starts them.
 *
 * `import.meta.url` is read only inside functions: a CommonJS bundle has none, and must still load far enough to report
 * MESH_BUNDLED. In the package's chunks, scripts/bundle.mjs keeps it at `dist/base/platform/package-files.js`.
 */

/** True when this code runs from the TypeScript sources. */
export function runsFromSource(): boolean {
  return import.meta.url.endsWith(".ts");
}

/** The URL of a file or directory, given by its path from the package root. */
export function packageUrl(path: string): URL {
  return new URL(`${runsFromSource() ? "../../" : "../../../"}${path}`, import.meta.url);
}

/**
 * The URL to load for a source file such as `runtime/workers/worker.ts`: the file itself, or its built form. A module
 * that is loaded this way must be listed in `files` of package.json.
 */
export function codeUrl(source: string): URL {
  // Journals and users' options name the built-in agents as `dist/adapters/…` and `dist/demo/…`, so they are built there.
  const built = source.replace(/^features\/network\/(?=adapters\/)|^testing\/(?=demo\/)/, "");
  return new URL(
    `../../${runsFromSource() ? source : built.replace(/\.ts$/, ".js")}`,
    import.meta.url,
  );
}

/** Node flags for a thread or process that loads a {@link codeUrl}; none for the build. */
export function loaderFlags(): string[] {
  return runsFromSource() ? ["--import", import.meta.resolve("tsx")] : [];
}
