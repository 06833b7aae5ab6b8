/** Requests about the local instance of a service with replicas, from this node or another (SPEC LN13). */
import * as v from "valibot"
import { type JobsReport, jobKinds } from "../services/replica/instance-jobs.ts"

export const instanceRequestSchema = v.object({
  kind: v.literal("instance"),
  service: v.string(),
  /** Without it, the request only asks for the report. */
  begin: v.optional(v.picklist(jobKinds)),
  /** The operator, for the history. */
  by: v.string(),
})

export type InstanceRequest = v.InferOutput<typeof instanceRequestSchema>

export type InstanceAnswer = JobsReport | { readonly error: string }
