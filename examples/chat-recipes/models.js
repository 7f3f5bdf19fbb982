// Replace these with your models and tools. The AI SDK resolves a model's name through its default provider.
export const model = "anthropic/claude-sonnet-4-5";
export const embeddingModel = "openai/text-embedding-3-small";
export const tools = {};
