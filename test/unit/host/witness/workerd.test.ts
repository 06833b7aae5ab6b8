/** Scripts stand in for a workerd that dies, and a file for the memory map of a kernel with 39-bit addresses. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { requireSupportedMachine } from "../../../../node-agent/cli/witness/own.ts"
import { findWorkerd, tryWorkerd } from "../../../../node-agent/host/witness/workerd.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

function file(text: string): string {
  const path = join(temporaryDirectory(), "file")
  writeFileSync(path, text, { mode: 0o755 })
  return path
}

const dying = (signal: string): string =>
  file(`#!/bin/sh\nulimit -c 0; echo no memory >&2; kill -${signal} $$\n`)
const smallMap = (): string => file("7fd3a1c000-7fd3a3d000 rw-p 00000000 00:00 0    [stack]\n")

it("a workerd that runs is accepted on any kernel", () => {
  expect(tryWorkerd(findWorkerd(), smallMap()).kind).toBe("runs")
})

it("an abort on a 39-bit kernel is explained", () => {
  expect(tryWorkerd(dying("ABRT"), smallMap())).toEqual({
    kind: "unsupported",
    reason: expect.stringMatching(/48-bit.*has 39$/),
    remedy: expect.stringContaining("Debian's"),
  })
})

it("an abort on this kernel may be temporary", () => {
  expect(tryWorkerd(dying("ABRT"))).toEqual({
    kind: "failed",
    reason: "workerd was killed by SIGABRT: no memory",
  })
  expect(() => requireSupportedMachine(dying("ABRT"))).not.toThrow()
})

it("an unsupported machine gives the exit status after which systemd does not restart", () => {
  expect(() => requireSupportedMachine(dying("ILL"))).toThrow(
    expect.objectContaining({ status: 2, message: expect.stringMatching(/CPU.*Cloudflare/) }),
  )
})
