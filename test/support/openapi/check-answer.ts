/** Compares the Worker's responses with the OpenAPI document. */
import * as v from "valibot"
import { errorAnswer, requestReasons } from "../../../worker/common/errors.ts"
import { answers } from "./answers.ts"
import { operations } from "./document.ts"

const errorSchema = v.strictObject({
  error: v.strictObject({ reason: v.picklist(requestReasons), message: v.pipe(v.string(), v.nonEmpty()) }),
})

/** Throws if the document does not describe the answer. */
export async function checkAnswer(request: Request, response: Response): Promise<void> {
  const { pathname } = new URL(request.url)
  const route = `${request.method} ${pathname}`
  if (request.method === "OPTIONS" || request.method === "HEAD") return
  const isText = response.headers.get("content-type")?.startsWith("text/plain") === true
  const body: unknown = isText ? await response.clone().text() : await response.clone().json()
  if (response.status >= 400) {
    const { error } = v.parse(errorSchema, body)
    if (errorAnswer(error.reason).status !== response.status) throw new Error(`${route}: ${error.reason}`)
    return
  }
  const operation = patterns.find(({ pattern }) => pattern.test(route))?.operation
  const schema = answers[operation?.id ?? ""]
  if (operation === undefined || schema === undefined) throw new Error(`${route} is not documented`)
  if (!operation.successes.includes(response.status))
    throw new Error(`${route}: status ${response.status} is not documented`)
  const parsed = v.safeParse(schema, body)
  if (parsed.success) return
  const [issue] = parsed.issues
  throw new Error(`${route}: ${operation.id}: ${v.getDotPath(issue) ?? "answer"}: ${issue.message}`)
}

const patterns = operations.map((operation) => {
  const path = operation.path.replaceAll(/\{\w+\}/g, "[^/]+")
  return { operation, pattern: new RegExp(`^${operation.method.toUpperCase()} ${path}$`) }
})
