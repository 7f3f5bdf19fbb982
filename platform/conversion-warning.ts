const warned = new WeakSet<object>();

/** Reports a lossy conversion as a process warning, once per mesh (identified by `plan`). Call it on main. */
export function warnOfConversion(plan: object, text: string): void {
  if (warned.has(plan)) return;
  warned.add(plan);
  emitConversionWarning(text);
}

/** Emits a process warning with the code MESH_VALUE_CONVERTED. */
export function emitConversionWarning(text: string): void {
  process.emitWarning(text, { code: "MESH_VALUE_CONVERTED" });
}
