/**
 * Why a shared store refuses a write while other nodes could not recover this node's journal. That lasts a moment on a
 * healthy node too, such as while it takes over a journal. Workers and other nodes report an error only by its message.
 */
export const UNCONFIRMED_JOURNAL = "the shared store has not confirmed this node's journal yet";
