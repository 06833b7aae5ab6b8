/** The author and time of the packaged commit, so that builds are reproducible. */
import { execFileSync } from "node:child_process"

export interface Commit {
  /** `Name <address>`. */
  readonly author: string
  /** Seconds since 1970. */
  readonly time: number
}

export function lastCommit(): Commit {
  const output = execFileSync("git", ["log", "-1", "--format=%an <%ae>%n%ct"], {
    cwd: import.meta.dirname,
    encoding: "utf8",
  })
  const [author = "", time = ""] = output.split("\n")
  return { author, time: Number(time) }
}
