import type { Source, Sources } from "./sources.ts"

/** A node speaks of itself and its site, which the witness has to name. */
export function fromAfar(text: string, { name, report }: Source, { nameOf }: Sources): string {
  if (report?.overview?.isNamed) return text
  return text
    .replace(/\b([Tt])his site\b/g, (_, first) => `${first === "T" ? "Site" : "site"} ${name}`)
    .replace(/\b[Tt]his node\b/g, (words) => (report === undefined ? words : nameOf(report.node)))
    .replace(/\b(runs?|stops?|stopped|running) here\b/g, (_, verb) => `${verb} at ${name}`)
}
