/** Reads a cluster's metrics. For some minutes after a deployment, its object may still run the old code. */
import type { ClusterStub } from "./clusters.ts"

type Scraped = Pick<NonNullable<Awaited<ReturnType<ClusterStub["scrape"]>>>, "granted" | "described">

/** Without a credential, the caller must have authorized the operator. */
export async function scrapeObject(object: ClusterStub, credential?: string): Promise<Scraped | undefined> {
  const answer: Scraped | undefined = await object.scrape(credential)
  if (answer === undefined || !("kind" in answer)) return answer
  // An object of 0.3.0 puts the authorization beside `described`, and refuses a call without a credential.
  if (credential !== undefined) return { ...answer, granted: answer as NonNullable<Scraped["granted"]> }
  const described = await object.describe("live")
  return described === undefined ? undefined : { described }
}
