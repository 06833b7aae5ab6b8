/** The pages as the server renders them: names of users and nodes are always escaped. */
import { describe, expect, it } from "vitest"
import { viewDocument } from "../../../worker/dashboard/document.ts"
import { h } from "../../../worker/dashboard/element.ts"
import { toHtml } from "../../../worker/dashboard/html.ts"
import { lanesOf, stateAt } from "../../../worker/dashboard/lanes.ts"
import type { TimelineEntry } from "../../../worker/dashboard/overview.ts"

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

describe("the lanes of the timeline", () => {
  const at = (time: number, name: string, state: string): TimelineEntry => ({
    ...{ at: time, text: "", severity: "info" },
    lane: { name, state, tone: "good" },
  })

  it("show from when to when something was in a state", () => {
    const timeline = [at(10, "web", "a1"), at(20, "db", "a2"), at(30, "web", "a1"), at(40, "web", "a2")]
    const lanes = lanesOf(timeline, 100)
    expect(
      lanes.map(({ name, spans }) => [name, spans.map(({ from, to, state }) => [from, to, state])]),
    ).toEqual([
      ["db", [[20, 100, "a2"]]],
      [
        "web",
        [
          [10, 40, "a1"],
          [40, 100, "a2"],
        ],
      ],
    ])
    const [, web] = lanes
    expect(web && [5, 10, 39, 40].map((time) => stateAt(web, time)?.state)).toEqual([
      undefined,
      "a1",
      "a1",
      "a2",
    ])
  })
})
