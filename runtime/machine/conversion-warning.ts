const warned = new WeakSet<object>();

/** Reports a lossy conversion as a process warning, once for each mesh, which its `plan` identifies. For the main thread. */
export function warnOfConversion(plan: object, text: string): void {
  if (warned.has(plan)) return;
  warned.add(plan);
  process.emitWarning(text, { code: "MESH_VALUE_CONVERTED" });
}
