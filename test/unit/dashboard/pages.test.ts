/** The pages as the server renders them: names of users and nodes are always escaped. */
import { describe, expect, it } from "vitest"
import { viewDocument } from "../../../worker/portable/dashboard/document.ts"
import { h } from "../../../worker/portable/dashboard/element.ts"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"

const hostile = `</script><img src=x onerror='alert(1)' alt="&">`

describe("text on the pages", () => {
  it("cannot open or close an element or an attribute", () => {
    const html = toHtml(h("p", { title: hostile }, hostile))
    expect(html.match(/<[a-z/]/g)).toEqual(["<p", "</"])
    expect(html).toContain("&lt;img src=x onerror=&#39;alert(1)&#39; alt=&quot;&amp;&quot;&gt;")
  })

  it("cannot end the data of the script", () => {
    const html = viewDocument({
      ...{ title: hostile, cluster: hostile, assets: "assets/" },
      navigation: [{ href: "./", label: hostile, isHere: true }],
      view: {
        page: { kind: "changes", rows: [{ at: 0, by: hostile, what: hostile, result: hostile }] },
        ...{ now: 0, age: 0, staleAfter: undefined, live: { kind: "still" } },
      },
    })
    expect(html).not.toContain("<img")
    expect(html.match(/<\/script>/g)).toHaveLength(2)
    const data = /<script id="state" type="application\/json">(.*)<\/script>/s.exec(html)?.[1] ?? ""
    expect(JSON.parse(data).page.rows[0].by).toBe(hostile)
  })
})
