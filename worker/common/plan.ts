/** The account's plan at Cloudflare, as the operator has stated it. The Worker cannot find it out. */
export type Plan = "free" | "paid" | "none"

/** An unknown value is treated as `free`, because a missing warning is worse than a false one. */
export function planOf({ WORKERS_PLAN: plan }: { readonly WORKERS_PLAN?: string }): Plan {
  const name = plan?.trim().toLowerCase()
  return name === "paid" || name === "none" ? name : "free"
}
