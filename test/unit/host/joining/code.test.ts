import { expect, test } from "vitest"
import { createCode, readCode } from "../../../../node-agent/host/joining/code.ts"

test("a code can be typed in capitals, without hyphens, and with letters that look alike", () => {
  const code = createCode()
  expect(code).toMatch(/^([0-9a-z]{4}-){4}[0-9a-z]{4}$/)
  const keys = readCode(code)
  expect(keys).toMatchObject({ kind: "ok", value: { search: expect.stringMatching(/^[0-9a-f]{32}$/) } })
  const typed = code.toUpperCase().replaceAll("-", " ").replaceAll("0", "O").replaceAll("1", "l")
  expect(readCode(typed)).toEqual(keys)
})

test("the search says nothing of the secret, and another code has others", () => {
  const [one, other] = [readCode(createCode()), readCode(createCode())]
  if (one.kind === "error" || other.kind === "error") throw new Error("a new code can be read")
  expect(Buffer.from(one.value.secret).toString("hex")).not.toContain(one.value.search)
  expect(one.value.secret).not.toEqual(other.value.secret)
  expect(one.value.search).not.toBe(other.value.search)
})

test("most mistakes are noticed, and the wrong code is not shown", () => {
  const code = createCode().replaceAll("-", "")
  for (const wrong of ["", code.slice(1), `${code}0`, `u${code.slice(1)}`, "k4f9"])
    expect(readCode(wrong).kind, wrong).toBe("error")
  const changed = [...code.slice(0, -1)].map((letter, at) => {
    const other = letter === "7" ? "8" : "7"
    return readCode(code.slice(0, at) + other + code.slice(at + 1))
  })
  expect(changed.filter(({ kind }) => kind === "error").length).toBeGreaterThan(changed.length / 2)
  expect(JSON.stringify(changed)).not.toContain(code)
})
