/** The copies of diverged Redis data, in a real directory. The server's state and the free space are given. */
import { execFileSync } from "node:child_process"
import { expect, it } from "vitest"
import { redisData } from "../../../../node-agent/resources/ocf/redis-data.ts"

/** The AOF and each of four copies have 1 MiB. */
function run(script: string): string {
  const setup = `folder=$(mktemp -d) && trap 'rm -r "$folder"' EXIT && cd "$folder" || exit
    mkdir -p quorumbeat.diverged/200{1..4} && truncate -s 1M aof quorumbeat.diverged/200{1..4}/aof
    as_owner() { "$@"; }
    has() { true; }
    state=db0:keys=1 appendfilename=aof
    measure`
  return execFileSync("bash", ["-c", `${redisData}${setup}\n${script}`], { encoding: "utf8" })
}

it("[RD4] no diverged copy is deleted for its age", () => {
  expect(run("prune && ls quorumbeat.diverged | xargs")).toBe("2001 2002 2003 2004\n")
})

it("[RD4] a sync waits before the copies fill the disk", () => {
  expect(run("stat() { echo 4000000; }; check_room")).toContain("needs 6 MiB free")
  expect(run("stat() { echo 6000000; }; check_room")).toBe("")
})
