/** What a node tells commands about plain directories, on real files. */

import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from "node:fs"
import { userInfo } from "node:os"
import { expect, it } from "vitest"
import { type Answerer, answerTo } from "../../../node-agent/control/history/answers.ts"
import { PreflightAnswers } from "../../../node-agent/control/preflight/questions.ts"
import { MirrorAnswers } from "../../../node-agent/resources/directory/questions.ts"
import {
  idOf,
  placeProblem,
  remainsOf,
  roomProblem,
  surveyPath,
} from "../../../node-agent/resources/directory/survey.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

function directory(): string {
  const top = realpathSync(temporaryDirectory())
  mkdirSync(`${top}/data/inner`, { recursive: true })
  writeFileSync(`${top}/data/inner/file`, Buffer.alloc(3 << 20, 1), { flush: true })
  return top
}

it("measures a directory, and names its owners", async () => {
  const top = directory()
  const { uid: id, username: name } = userInfo()
  const found = await surveyPath(`${top}/data`)
  expect(found).toMatchObject({ exists: true, entries: 2, megabytes: expect.toBeOneOf([3, 4]) })
  expect(found.owners).toContainEqual({ database: "passwd", id, name })
  expect(await idOf({ database: "passwd", name })).toBe(id)
  expect(await idOf({ database: "group", name: "no-such-group" })).toBeUndefined()
  expect(await surveyPath(`${top}/missing/too`)).toEqual({
    exists: false,
    megabytes: 0,
    entries: 0,
    owners: [],
  })
})

it("refuses links, files and mount points", async () => {
  const top = directory()
  symlinkSync(`${top}/data`, `${top}/link`)
  expect(await placeProblem(`${top}/data`, ["/", `${top}/data-2`])).toBeUndefined()
  expect(await placeProblem(`${top}/link`, [])).toContain(`name ${top}/data instead`)
  expect(await placeProblem(`${top}/link/new`, [])).toContain(`name ${top}/data/new instead`)
  expect(await placeProblem(`${top}/data/inner/file`, [])).toContain("is not a directory")
  expect(await placeProblem(`${top}/data`, [`${top}/data`])).toContain("is a mount point")
  expect(await placeProblem(`${top}/data`, [`${top}/data/inner`])).toContain("contains the mount point")
})

it("refuses the directory of a dynamic user", async () => {
  expect(await placeProblem("/var/lib/private/notes", [])).toContain("DynamicUser")
})

it("asks for room only for what an image lacks", async () => {
  const top = directory()
  expect(await roomProblem(`${top}/new`, 2 ** 40)).toContain("MB of free space")
  writeFileSync(`${top}/data.img`, Buffer.alloc(1 << 20))
  expect(await roomProblem(top, 1)).toBeUndefined()
})

it("finds the original that was set aside last", async () => {
  const top = directory()
  const originals = [`${top}/data.before-quorumbeat`, `${top}/data.before-quorumbeat-2`]
  for (const path of [...originals, `${top}/data.old`]) mkdirSync(path)
  expect(remainsOf(`${top}/data`)).toEqual({ hasFiles: true, original: originals[1] })
})

it("[SU12] unlocks no directory of an active service, and writes marks only into a mounted mirror", async () => {
  const top = directory()
  const managed = [{ kind: "directory", paths: [`${top}/data`], images: top } as unknown as ResourceConfig]
  const answers = new MirrorAnswers()
  await expect(
    answers.answer({ verb: "uncover", path: `${top}/data`, restoresOriginal: true }, managed),
  ).resolves.toEqual({ isHeld: true })
  const mark = crypto.randomUUID()
  await expect(answers.answer({ verb: "mark", images: top, mark }, [])).rejects.toThrow("has no image")
  await expect(answers.answer({ verb: "mark", images: top, mark }, managed)).rejects.toThrow("not mounted")
})

it("[LN13] another node can ask, and gets the reason of a refusal", async () => {
  const answers = new PreflightAnswers()
  const preflight: Answerer["preflight"] = (question) =>
    answers.answer(nodeId(2), question, configOf("2x2"), nodeId(1))
  const ask = async (request: object): Promise<unknown> =>
    JSON.parse(await answerTo(JSON.stringify({ kind: "mirror", request }), { preflight } as Answerer))
  expect(await ask({ verb: "path", path: `${directory()}/data` })).toMatchObject({ exists: true, entries: 2 })
  expect(await ask({ verb: "machine" })).toMatchObject({
    ports: expect.any(Array),
    images: expect.any(Array),
  })
  expect(await ask({ verb: "path", path: "/etc" })).toEqual({
    error: expect.stringContaining("needs for itself"),
  })
})
