import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { interpreterProblem } from "../../../node-agent/resources/interpreter.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

it.each([
  ["#!/bin/sh\n", undefined],
  ["#! /bin/sh -e\n", undefined],
  ["#!/usr/bin/env sh\n", undefined],
  ["#!/usr/bin/env -S LANG=C sh -e\n", undefined],
  ["\x7fELF", undefined],
  ["", undefined],
  ["#!/no/such/python -tt\nimport sys\n", "needs /no/such/python, which cannot be run"],
  ["#!/usr/bin/env no-such-python\n", "needs no-such-python, which is not installed"],
])("[H7] the interpreter of a program that begins with %j", (text, problem) => {
  const program = join(temporaryDirectory(), "program")
  writeFileSync(program, text, { mode: 0o755 })
  expect(interpreterProblem(program)).toBe(problem === undefined ? undefined : `${program} ${problem}`)
})
