/**
 * The order of test files. End-to-end tests mostly wait and most others compute, so they take turns. Then the files that run
 * at the same time use the CPUs evenly. The longest files start first, so that none of them runs alone at the end.
 */
import { relative, resolve } from "node:path"
import { BaseSequencer, type TestSpecification } from "vitest/node"
import { longest } from "./longest.ts"

const root = resolve(import.meta.dirname, "../../..")
const apart = ["e2e", "worker"]

export class MixedOrder extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const sorted = longestFirst(await super.sort(files))
    const lists = [
      ...apart.map((name) => sorted.filter(({ project }) => project.name === name)),
      sorted.filter(({ project }) => !apart.includes(project.name)),
    ]
    const placed = lists.flatMap(spread)
    return placed.sort((a, b) => a.place - b.place).map(({ file }) => file)
  }
}

/** Between 0 and 1, each file's position is the share of its list's work that precedes it. */
function spread(
  files: readonly TestSpecification[],
): readonly { readonly file: TestSpecification; readonly place: number }[] {
  const total = files.reduce((sum, file) => sum + workOf(file), 0)
  let before = 0
  return files.map((file) => {
    const place = (before / total) * endOf(file)
    before += workOf(file)
    return { file, place }
  })
}

/** Files that wait end a little earlier, because the CPUs would be idle if they were the last. */
const endOf = ({ project }: TestSpecification): number => (apart.includes(project.name) ? 0.9 : 1)

/** A simulation takes about five times as long as other files that compute. */
const workOf = ({ project }: TestSpecification): number => (project.name === "simulation" ? 5 : 1)

function longestFirst(files: readonly TestSpecification[]): readonly TestSpecification[] {
  const rankOf = ({ moduleId }: TestSpecification) => {
    const rank = longest.indexOf(relative(root, moduleId))
    return rank === -1 ? longest.length : rank
  }
  return files.toSorted((a, b) => rankOf(a) - rankOf(b))
}
