/** Characters that JSON leaves unescaped but a terminal would act on: controls and bidirectional overrides. */
const STEERING = /[\u007f-\u009f\u2028-\u202e\u2066-\u2069]/g;

/** Escapes JSON text so that it is safe to print with `cat` or `curl`. It parses to the same value. */
export function harmlessJson(text: string): string {
  return text.replaceAll(
    STEERING,
    (letter) => `\\u${letter.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
