/** The kinds of events that say that their subject, a service, does not run. */
export const interruptions: readonly string[] = [
  "service-failed",
  "service-down",
  "service-blocked",
  "service-lapsed",
]
