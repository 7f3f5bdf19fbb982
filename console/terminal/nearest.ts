export { didYouMean, editDistance } from "../../coordination/nearest.ts";
