/**
 * Layouts that Pacemaker and the imported cluster run side by side, on the nodes a and b. In each, the
 * resource `f` first crashes, then cannot start on one node, and then on any. `@` stands for the case's name.
 */
import { cibOf, element, meta, operations, parameters, primitive } from "./cib.ts"
import { colocation, group, location, order, set } from "./cib-cases.ts"

type Pairs = Readonly<Record<string, string>>

/** What runs where at first, after `f` has failed on one node, and on all. Node 1 is where `x` began. */
type Outcomes = readonly [first: string, onOne: string, onAll: string]

export interface PlacementCase {
  readonly resources: readonly string[]
  readonly constraints?: readonly string[]
  /** Shell code that makes a start fail. `$fault` is its own file. The default is `exit 1`. */
  readonly fault?: string
  /** The address of the resource `v`. */
  readonly address?: string
  readonly outcomes: Outcomes
  /** Where the imported cluster differs, and the reason with which the import says so. */
  readonly changed?: { readonly outcomes: Outcomes; readonly reason: RegExp }
}

const mock = (id: string, ...children: string[]) => primitive(`@${id}`, "ocf:test:Placed", ...children)
const check = { name: "monitor", interval: "2s" }
const rarely = () => operations({ name: "monitor", interval: "60s" })
const x = mock("x", rarely())
const y = mock("y", rarely())
const z = mock("z", rarely())
const failing = (pairs: Pairs, ...more: Pairs[]) => mock("f", meta(pairs), operations(check, ...more))
const f = failing({})
const v = (ip: string) =>
  primitive("@v", "ocf:heartbeat:IPaddr2", parameters({ ip, cidr_netmask: "24", nic: "eth0" }))
const inGroup = (...children: string[]) => group("@g", ...children)
const cloned = (child: string, pairs: Pairs = {}) => element("clone", { id: "@c" }, meta(pairs), child)
const follows = (rsc: string, on: string, more: Pairs = {}) => [colocation(rsc, on, more), order(on, rsc)]
const minor = { critical: "false" }
const moves: Outcomes = ["f1 x1", "f2 x2", "x2"]
const stays: Outcomes = ["f1 x1", "x1", "x1"]

export const placementCases: Readonly<Record<string, PlacementCase>> = {
  last: {
    resources: [inGroup(v("10.78.46.101"), x, f)],
    address: "10.78.46.101",
    outcomes: ["f1 v1 x1", "f2 v2 x2", "v2 x2"],
  },
  middle: {
    resources: [inGroup(meta({ "target-role": "Started", "is-managed": "true" }), x, f, z)],
    outcomes: ["f1 x1 z1", "f2 x2 z2", "x2"],
  },
  first: { resources: [inGroup(f, x)], outcomes: ["f1 x1", "f2 x2", ""] },
  sticky: { resources: [inGroup(meta({ "resource-stickiness": "INFINITY" }), x, f)], outcomes: moves },
  uncritical: { resources: [inGroup(x, failing(minor))], outcomes: stays },
  "behind-uncritical": {
    resources: [inGroup(x, mock("y", meta(minor), rarely()), f)],
    outcomes: ["f1 x1 y1", "x1 y1", "x1 y1"],
  },
  "stopped-last": {
    resources: [inGroup(x, f, mock("z", meta({ "target-role": "Stopped" })))],
    outcomes: moves,
  },
  timeout: {
    resources: [inGroup(x, failing({}, { name: "start", timeout: "8s", "on-fail": "restart" }))],
    fault: "sleep 15",
    outcomes: moves,
  },
  "on-fail-stop": {
    resources: [inGroup(x, failing({}, { name: "start", "on-fail": "stop" }))],
    outcomes: stays,
  },
  helpers: {
    resources: [f, z, x],
    constraints: [...follows("@f", "@x"), ...follows("@z", "@x")],
    outcomes: ["f1 x1 z1", "f2 x2 z2", "x2 z2"],
  },
  "no-influence": {
    resources: [x, f],
    constraints: follows("@f", "@x", { influence: "false" }),
    outcomes: stays,
  },
  influence: {
    resources: [x, failing(minor)],
    constraints: follows("@f", "@x", { influence: "true" }),
    outcomes: moves,
  },
  reversed: {
    resources: [x, f],
    constraints: [colocation("@x", "@f"), order("@x", "@f")],
    outcomes: ["f1 x1", "f2 x2", ""],
  },
  "with-group": {
    resources: [inGroup(x, f), z],
    constraints: follows("@z", "@g"),
    outcomes: ["f1 x1 z1", "f2 x2 z2", "x2"],
  },
  sets: {
    resources: [z, f, y, x],
    constraints: [
      element(
        "rsc_colocation",
        { score: "INFINITY" },
        set({ sequential: "false" }, "@f", "@z"),
        set({}, "@x", "@y"),
      ),
      element("rsc_order", {}, set({}, "@x", "@y"), set({ sequential: "false" }, "@f", "@z")),
    ],
    outcomes: ["f1 x1 y1 z1", "f2 x2 y2 z2", "x2 y2 z2"],
  },
  "address-last": {
    resources: [inGroup(x, f, v("10.78.46.102"))],
    address: "10.78.46.102",
    outcomes: ["f1 v1 x1", "f2 v2 x2", "x2"],
    changed: { outcomes: ["f1 v1 x1", "f2 v2 x2", ""], reason: /whole service stops/ },
  },
  apart: {
    resources: [x, f],
    constraints: [colocation("@f", "@x", { score: "-INFINITY", influence: "false" })],
    outcomes: ["f2 x1", "x1", "x1"],
  },
  clone: {
    resources: [cloned(f, { "clone-max": "2", "clone-node-max": "1", "globally-unique": "false" })],
    outcomes: ["f1 f2", "f2", ""],
  },
  "follows-clone": {
    resources: [x, cloned(f)],
    constraints: [colocation("@x", "@c")],
    outcomes: ["f1 f2 x1", "f2 x2", ""],
  },
  "clone-follows": { resources: [x, cloned(f)], constraints: follows("@c", "@x"), outcomes: moves },
  promotable: {
    resources: [
      cloned(
        primitive(
          "@r",
          "ocf:heartbeat:redis",
          parameters({ config: "/run/redis.conf" }),
          operations(
            { name: "monitor", interval: "5s", role: "Promoted" },
            { name: "monitor", interval: "6s" },
          ),
        ),
        { promotable: "true", "promoted-max": "1", "promoted-node-max": "1", notify: "true" },
      ),
      inGroup(x, f),
    ],
    constraints: [
      colocation("@g", "@c", { "with-rsc-role": "Promoted" }),
      order("@c", "@g", { "first-action": "promote", "then-action": "start" }),
    ],
    outcomes: ["f1 r1 x1", "f2 r2 x2", "r2 x2"],
  },
  /** Each fault makes one start fail. The resource returns to its preferred node when that has expired. */
  expiry: {
    resources: [failing({ "failure-timeout": "30s", "resource-stickiness": "0" })],
    fault: "rm $fault; exit 1",
    outcomes: ["f1", "f1", "f1"],
  },
}

/** An opt-in cluster, in which no resource names node c. */
export function placementCib(cases: readonly (readonly [string, PlacementCase])[]): string {
  const power = primitive("power", "stonith:fence_logged", parameters({ pcmk_host_list: "a b c" }))
  const all = (part: "resources" | "constraints"): readonly string[] =>
    cases.flatMap(([name, layout]) =>
      (layout[part] ?? []).map((text) =>
        text.replaceAll(/id="(?=e\d)/g, 'id="@').replaceAll("@", `${name}_`),
      ),
    )
  const resources = [power, ...all("resources")]
  const ids = resources.flatMap((text) => /id="(.+?)"/.exec(text)?.[1] ?? [])
  return cibOf({
    properties: {
      "symmetric-cluster": "false",
      "start-failure-is-fatal": "true",
      "load-threshold": "10000%",
    },
    resources,
    constraints: [
      ...all("constraints"),
      ...ids.flatMap((id) => [location(id, "a", "2"), location(id, "b", "1")]),
    ],
    others: { rsc_defaults: meta({ "resource-stickiness": "1000" }), op_defaults: meta({ timeout: "60s" }) },
  })
}
