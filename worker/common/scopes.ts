/**
 * What a credential allows. Each scope includes the ones before it. `read`: view everything. `operate`:
 * acknowledge and resolve incidents, set silences, test receivers, resend notifications. `admin`: change
 * rules, credentials and the configuration, delete the cluster.
 */
export const scopes = ["read", "operate", "admin"] as const
export type Scope = (typeof scopes)[number]

export function reaches(scope: Scope, wanted: Scope): boolean {
  return scopes.indexOf(scope) >= scopes.indexOf(wanted)
}
