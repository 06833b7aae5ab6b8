/** Inputs for `import keepalived`, which the real keepalived checks as well. */
import { readFileSync } from "node:fs"
import { join } from "node:path"

export function sample(name: "proxy" | "router" | "dns"): string {
  return readFileSync(join(import.meta.dirname, `../../fixtures/import/keepalived/${name}.conf`), "utf8")
}

/** An instance with one address, and these further lines. */
export function instance(lines = "", { name = "web", id = 7, priority = 100 } = {}): string {
  return `vrrp_instance ${name} {
  interface eth0
  virtual_router_id ${id}
  priority ${priority}
  virtual_ipaddress {
    10.0.0.${id + 50}/24
  }
  ${lines}
}
`
}

const plain = instance("", { priority: 150 })

/** Ways to write the same instance for the host `a1`. `main.conf` is the file to read. */
export const spellings: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  plain: { "main.conf": plain },
  "braces on their own lines": { "main.conf": plain.replaceAll(" {", "\n{") },
  "braces that touch words": { "main.conf": plain.replaceAll(" {", "{").replace("/24\n", "/24") },
  "a block on one line": { "main.conf": plain.replace(/\{\s+(10\S+)\s+\}/, "{ $1 }") },
  "both comment signs": { "main.conf": `! one {\n# two }\n${plain.replaceAll("\n", " ! it's # \"\n")}` },
  quotes: { "main.conf": plain.replace("web", '"web"').replace("eth0", '"eth0"') },
  "tabs and CRLF": { "main.conf": plain.replaceAll("  ", "\t").replaceAll("\n", "\r\n") },
  variables: {
    "main.conf": `$NET=10.0.\${THIRD}\n$THIRD=0\n$NIC=eth0\n${plain.replace("10.0.0", `\${NET}`).replace("eth0", "$NIC")}`,
  },
  "a variable of several lines": {
    "main.conf": `$ALL= \\\n${plain.trim().replaceAll(/\n\s*/g, " \\\n")}\n$ALL\n`,
  },
  "lines for hosts": {
    "main.conf": plain.replace("priority 150", "@a1 priority 150\n@a2 priority 90\n@^a1 10.0.0.99 {"),
  },
  includes: {
    "main.conf": "include conf.d/*.{conf,cfg}\n",
    "conf.d/web.conf": plain.replace("10.0.0.57/24", "include ../address"),
    "conf.d/web.conf.old": "}",
    "conf.d/.hidden.conf": "}",
    address: "10.0.0.57/24\n",
  },
}
