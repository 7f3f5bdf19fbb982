/** A secret, or the name of the environment variable that contains it. */
export type Secret = string | { readonly env: string };
