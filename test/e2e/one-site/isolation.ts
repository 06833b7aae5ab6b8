/** A node that no other node receives from: its flight recorder, and its shutdown. */
import { existsSync, readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { Agent } from "../../support/cluster/agent.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { type Lab, timeout } from "../lab.ts"

/** When the agent last logged the event, in ms. */
function loggedAt({ node }: Agent, event: string): number {
  const line = readFileSync(node.logFile, "utf8")
    .split("\n")
    .findLast((each) => each.includes(`"event":"${event}"`))
  return Date.parse(JSON.parse(line ?? "{}").time)
}

export function testIsolation(lab: Lab): void {
  describe("a node that no other node hears", () => {
    it("[H17] [R13] records what led to the loss of its right, and exits cleanly within a second when it is stopped", async () => {
      const owner = lab.ownerAgent()
      const { runtimeDirectory, stateDirectory } = owner.node
      const folder = join(stateDirectory, "blackbox")
      const records = (): readonly string[] => (existsSync(folder) ? readdirSync(folder) : [])
      const previous = records()
      await Promise.all(lab.others(owner).map((other) => other.kill()))
      const name = await waitFor({ what: "a record is kept", limit: timeout }, () =>
        records().find((each) => each.endsWith("right-lost.flight") && !previous.includes(each)),
      )
      const record = join(folder, name)
      await waitFor({ what: "the record is complete", limit: timeout }, () => {
        return readFileSync(record, "utf8").endsWith('{"end":true}\n') || undefined
      })
      const shown = await lab.cluster.quorumbeat("blackbox", "show", record)
      expect(shown).toContain("keep-record reason=right-lost")
      expect(shown).toContain("view-installed")
      expect(shown).toMatch(/<- a\d on 0: token ring=/)
      expect(shown).toMatch(/-> a\d on 0: token-ack ring=/)
      const replayed = await lab.cluster.quorumbeat("blackbox", "replay", record)
      expect(replayed).toMatch(/^\d+ steps replayed, with the same effects$/)
      const asked = await lab.cluster.quorumbeat("blackbox", "keep", "--runtime-dir", runtimeDirectory)
      expect(existsSync(asked), asked).toBe(true)

      await lab.statusWhen(owner, "no quorum", ({ rights }) => !rights.voice.held)
      const { pid } = owner
      await owner.stop(timeout)
      expect(lab.exitStatus(pid)).toBe(0)
      expect(loggedAt(owner, "agent-ending") - loggedAt(owner, "stop-requested")).toBeLessThan(1_000)
    })
  })
}
