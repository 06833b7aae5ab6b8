/** An address on `lo`, which Debian's BIRD on the WAN's router routes to the site whose virtual IP answers BFD. */
import { writeFileSync } from "node:fs"
import { Child } from "../cluster/child.ts"
import { recipe, serviceRecipe } from "./recipes.ts"
import { siteAddresses, type Way } from "./way.ts"

/** For `birdc`, in the directory of the client's machine. */
export const routerSocket = "router.ctl"

export function routedWay(): Way {
  const { addresses, resources } = siteAddresses(50)
  const { keys, resource, checks } = serviceRecipe('device = "lo"')
  return {
    service: { name: "routed", keys, checks, resources: [...resources, resource] },
    port: 81,
    setup: `sysctl -qw net.ipv4.ip_nonlocal_bind=1
cat >/run/bird.conf <<'END'
${recipe("# /etc/bird/bird.conf on a node")}END
case $(hostname) in b*) sed -i 's/10[.]98[.]1[.]/10.98.2./g' /run/bird.conf ;; esac
mkdir -p /run/bird
bird -d -c /run/bird.conf >>"$0/bird.log" 2>&1 &`,
    async start(machines, client) {
      // A switch keeps its carrier while any machine is on. So only BFD tells the router that a site is lost.
      for (const { name } of machines.sites) machines.addGuest(`idle-${name}`, name)
      const file = client.folder("router.conf")
      writeFileSync(file, recipe("# /etc/bird/bird.conf on the router"))
      const bird = ["bird", "-d", "-c", file, "-s", client.folder(routerSocket)]
      const program = ["ip", "netns", "exec", machines.network.switchName, ...bird]
      new Child({ name: "router", program, logFile: client.folder("router.log") })
      const host = String(resource.address).replace("/32", "")
      return { front: { host }, direct: Object.values(addresses) }
    },
  }
}
