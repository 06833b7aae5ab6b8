/** The sign-in page, and the page to which it leads. */
import * as v from "valibot"
import { type Child, h } from "../../portable/dashboard/element.ts"
import { icon } from "../../portable/dashboard/icons.ts"
import { field } from "../../portable/dashboard/pages/parts.ts"
import { clusterNamePattern } from "../clusters.ts"

const text = v.fallback(v.pipe(v.string(), v.trim()), "")
const formSchema = v.object({ name: text, cluster: text, credential: text, next: text })

export type SignInForm = v.InferOutput<typeof formSchema>

export function readSignIn(body: unknown): SignInForm {
  return v.parse(formSchema, { name: "", cluster: "", credential: "", next: "", ...Object(body) })
}

/**
 * `next` if it is a page of a cluster that the user signs in to. The result is put together from checked
 * parts, so it cannot lead to another site.
 */
export function destinationOf({ cluster, next }: SignInForm): string {
  const [, wanted = "", page = "", query] = /^\/dashboard\/([^/]+)\/([a-z-]*)(?:\?(.*))?$/.exec(next) ?? []
  if (!clusterNamePattern.test(wanted) || (cluster !== "" && cluster !== wanted))
    return cluster === "" ? "/dashboard/" : `/dashboard/${cluster}/`
  return `/dashboard/${wanted}/${page}${query === undefined ? "" : `?${new URLSearchParams(query)}`}`
}

export function signInPage(
  { name, cluster, next }: Partial<Omit<SignInForm, "credential">>,
  refusal?: string,
): readonly Child[] {
  const secret = { type: "password", required: true, autocomplete: "current-password" }
  const code = (words: string): Child => h("code", null, words)
  return [
    refusal === undefined
      ? undefined
      : h("p", { class: "refusal bad", role: "alert" }, icon("down"), h("span", null, refusal)),
    h(
      "form",
      { class: "form", method: "post", action: "/dashboard/sign-in" },
      h("input", { type: "hidden", name: "next", value: next }),
      field(
        "cluster",
        "Cluster",
        { value: cluster, autocomplete: "username", autocapitalize: "none", spellcheck: "false" },
        "With the operator credential, leave it empty to see all clusters.",
      ),
      field("credential", "Credential", secret),
      field(
        "name",
        "Your name",
        { value: name, autocomplete: "name" },
        "Optional. It is recorded with your changes.",
      ),
      h("button", { type: "submit", class: "button primary" }, "Sign in"),
    ),
    h(
      "section",
      { class: "sources" },
      h("h2", null, "Where do I find a credential?"),
      h(
        "p",
        null,
        h("b", null, "For one cluster: "),
        "in ",
        code("/etc/quorumbeat/witness-credentials.json"),
        " on its nodes. ",
        "Its administrator can issue more, also read-only ones.",
      ),
      h(
        "p",
        null,
        h("b", null, "For all clusters: "),
        "in the file ",
        code("operator.credential"),
        " that ",
        code("quorumbeat witness deploy"),
        " or ",
        code("witness serve"),
        " has created.",
      ),
    ),
  ]
}
