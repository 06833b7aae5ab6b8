/** Clusters without services, and checks that stand alone (SPEC CK12). */

import { expect, test } from "vitest"
import { findingsIn } from "../../../node-agent/cli/check.ts"
import { withoutNodes } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { TomlEditor } from "../../../node-agent/cli/config/text/toml-editor.ts"
import { redactedEvent, redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { checksOn } from "../../../node-agent/core/service/checks/runs.ts"
import { judge, reasonsOf } from "../../../node-agent/status/verdict/verdict.ts"
import { nodeId, wallTime } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { accepted, oneSite, type Plain, parse, service } from "../../support/config-builder.ts"
import { tomlOf } from "../../support/configurations.ts"
import { answerWith, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const job = { name: "job", run: ["/usr/bin/check"] }
const configWith = (keys: Plain, size = 3) =>
  accepted(parse({ ...oneSite(size), timings: calmRing, service: [], check: [{ ...job, ...keys }] }))

function formed(keys: Plain, size = 3): World {
  const world = new World(configWith(keys, size), { seed: 1 })
  world.start()
  world.run(20_000)
  return world
}

test.each([1, 3])(
  "a cluster of %i without services is healthy, and its next failure is not unknown",
  (size) => {
    const answer = answerWith(statusAt(formed({ watch: true }, size), nodeId(1)))
    expect(judge(answer)).toMatchObject({ state: "healthy", next_failure: { outcome: "survived" } })
    expect(findingsIn(answer)).toEqual({
      result: "OK",
      lines: [expect.stringContaining("quorum, no services |")],
    })
  },
)

test.each([
  [{}, []],
  [{ watch: true }, [1, 2, 3]],
  [{ watch: true, nodes: ["n2"] }, [2]],
])("[CK12] a check with %j that no service names runs on %j", (keys, ids) => {
  expect([1, 2, 3].filter((id) => checksOn(configWith(keys), nodeId(id)).length > 0)).toEqual(ids)
})

test("[C10] a check without the keys for watching has the fields of 0.4.0, and so its checksum", () => {
  expect(configWith({}).checks).toEqual([{ ...job, interval: 2_000, timeout: 2_000, fall: 3, rise: 2 }])
  expect(configWith({}).newestKey?.since).toBe(4)
})

test.each([true, false])(
  "[CK12] [W27] every node shows a failure, and with send_output = %s the witness gets its output or not",
  (sends) => {
    const keys = { watch: true, nodes: ["n2"], send_output: sends }
    const world = formed(keys)
    const output = "exit status 1: no tape (drive: 2)"
    const posted = sends ? output : "exit status 1"
    world.event(nodeId(2), { kind: "check-ran", check: "job", passes: false, output })
    world.run(1_500)
    for (const id of world.hosts.keys()) {
      const answer = answerWith(statusAt(world, id))
      expect(reasonsOf(judge(answer))).toEqual([`check job fails on n2: ${output}`])
      expect(reasonsOf(judge(redactedStatus(answer, configWith(keys))))).toEqual([
        `check job fails on n2: ${posted}`,
      ])
    }
    const event = {
      id: "1",
      kind: "check-failing",
      subject: "n2/job",
      severity: "warning",
      at: wallTime(0),
      detail: output,
    } as const
    expect(redactedEvent(event, configWith(keys)).detail).toBe(posted)
  },
)

test("a removed node leaves the checks, and takes along those that only it ran", () => {
  const watching = (name: string, ...nodes: string[]) => ({ ...job, name, watch: true, nodes })
  const check = [watching("both", "n1", "n3"), watching("own", "n3"), watching("job", "n3")]
  const text = tomlOf({ ...oneSite(3), check, service: [service("web", { prefer: ["job"] })] })
  expect(new TomlEditor(withoutNodes(text, ["n3"])).get(["check"])).toEqual([watching("both", "n1"), job])
})
