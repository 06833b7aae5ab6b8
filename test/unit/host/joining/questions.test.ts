import { expect, test } from "vitest"
import { askFor, isNewCluster } from "../../../../node-agent/cli/joining/questions.ts"

const eth0 = { device: "eth0", address: "10.0.0.1", prefix: 24 }
const eth1 = { device: "eth1", address: "10.1.0.1", prefix: 24 }

/** Answers question after question. Fails if there are more questions than answers. */
function answering(...answers: readonly string[]) {
  const left = [...answers]
  return async (question: string) => {
    const answer = left.shift()
    if (answer === undefined) throw new Error(`no answer to: ${question}`)
    return answer
  }
}

test("a machine with one address is asked only what cannot be detected", async () => {
  expect(await askFor(answering("", "", "", ""), [eth0])).toEqual({
    cluster: "main",
    site: "main",
    link: "10.0.0.1",
    address: undefined,
    witness: undefined,
  })
})

test("wrong answers are asked again", async () => {
  const answers = answering(
    "My Office",
    "office",
    "north",
    "10.9.9.9",
    "10.1.0.1",
    "10.1.0.50",
    ...["10.1.33.50/24", "10.1.33.50/32", "fd00::50/64"],
    ...["10.1.0.1/24", "10.0.0.1/24", "10.1.0.255/24", "10.1.0.255/32", "10.1.0.0/24", "10.1.0.500/24"],
    "10.1.0.50/24",
    "",
  )
  expect(await askFor(answers, [eth0, eth1])).toEqual({
    cluster: "office",
    site: "north",
    link: "10.1.0.1",
    address: "10.1.0.50/24",
    witness: undefined,
  })
})

test("an IPv6 address can be written with brackets", async () => {
  const own = [eth0, { device: "eth0", address: "fd00::1", prefix: 64 }]
  expect(await askFor(answering("", "", "[fd00::1]", "", ""), own)).toMatchObject({ link: "fd00::1" })
})

test("on other nodes than the first there are no more questions", async () => {
  expect(await isNewCluster(answering("n"))).toBe(false)
})
