/** The entry point that is bundled with a rule removed. */
export { formed, rateVectors } from "./clusters.ts"
export { explore } from "./explore.ts"
