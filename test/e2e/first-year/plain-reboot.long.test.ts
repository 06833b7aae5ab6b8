// A reboot of the owner, with everything that systemd would stop on its own. A tmpfs with `_netdev` stands in
// for a network file system, and a sleeping unit for Docker.

import { expect, it, onTestFinished } from "vitest"
import { postgresql } from "../../support/containers/containers.ts"
import { SystemdCluster } from "../../support/first-year/systemd-cluster.ts"

const unit = (keys: string): string =>
  `[Unit]\n${keys}\n[Service]\nExecStart=/bin/sleep infinity\nExecStop=/bin/sh -c "sleep 0.3; echo %N >>/var/log/stops"\n`

const units = {
  // The clone stops last, although systemd would stop it first.
  proxy: unit("After=multi-user.target nginx.service"),
  shop: unit("Wants=cart.service\nAfter=cart.service"),
  cart: unit("PartOf=shop.service"),
  docker: unit(""),
  // Like the daemons that the OCF agent nfsserver stops.
  statd: unit("Before=docker.service"),
}

const stop = `[ -e /run/front ] || exit 0
sleep 3
mountpoint /srv/net-data && pg_isready && systemctl is-active nginx && echo front >>/var/log/stops
systemctl stop statd
rm /run/front
`

const services = `[[service]]
name = "proxy"
clone = true
resource = [{ kind = "systemd", name = "proxy", unit = "proxy.service" }]

[[service]]
name = "front"
after = ["web", "accounts"]
proof = "gate"
resource = [
  { kind = "systemd", name = "shop", unit = "shop.service" },
  { kind = "ip", name = "front-address", address = "10.0.0.51/24" },
  { kind = "command", name = "drain", start = ["/bin/touch", "/run/front"], stop = ["/bin/sh", "/etc/stop-front"], monitor = ["/bin/sh", "-c", "[ -e /run/front ] || exit 7"] },
]
`

const psql = (sql: string): string => `cd /; runuser -u postgres -- psql -Atc "${sql}"`

it("[SU9] [GB7] a reboot of the owner stops everything in the cluster's order, and nothing fails", async () => {
  const cluster = await SystemdCluster.create("plain-reboot", { configured: postgresql })
  onTestFinished(() => cluster.end(), 60_000)
  await cluster.start()
  const [a1, a2] = [cluster.of("a1"), cluster.of("a2")]
  for (const node of [a1, a2]) {
    for (const [name, text] of Object.entries(units)) node.write(`/etc/systemd/system/${name}.service`, text)
    node.write("/etc/stop-front", stop)
    node.write("/etc/fstab", "none /srv/net-data tmpfs _netdev,nofail\n")
    node.write("/etc/postgresql/15/main/start.conf", "manual\n")
    await node.must("systemctl daemon-reload; systemctl start docker statd /srv/net-data")
  }
  await a2.must("pg_ctlcluster 15 main stop; rm -r /var/lib/postgresql/15/main")
  await a1.must(
    "quorumbeat service add accounts --ip 10.0.0.62/24 --postgresql /var/lib/postgresql/15/main --yes",
  )
  a1.write("/etc/more.toml", `${await a1.must("grep -v ^version /etc/quorumbeat/cluster.toml")}\n${services}`)
  await a1.must("quorumbeat config apply --ensure --yes /etc/more.toml")
  await cluster.healthy("a1", "a2")
  await a1.must("quorumbeat service move front a1 --once")
  await a1.until("test -e /run/front; quorumbeat status")
  await a1.must(`: >/var/log/stops; ${psql("CREATE TABLE kept AS SELECT 42 AS n")}`)
  // Most package upgrades do this. systemd then reads transient units back from their files.
  await a1.must("systemctl daemon-reload")

  const { refused } = await cluster.countRequests("plain reboot", async () => {
    await a1.shutDown("reboot")
    await cluster.servedBy("a2")
    await a2.until("test -e /run/front")
    expect(await a2.must(psql("UPDATE kept SET n = 43"))).toBe("UPDATE 1\n")
    await a1.turnOn()
    await cluster.healthy("a1", "a2")
  })
  expect(await a1.must("cat /var/log/stops")).toBe("front\nstatd\nshop\ncart\nproxy\ndocker\n")
  const boot = await a1.must("journalctl -b")
  expect(boot).toMatch(/gate-repaired: [^\n]*10\.0\.0\.51.*Reached target network-pre/s)
  expect(boot).not.toContain("ordering cycle")
  expect(refused).toBe(0)
  expect(await a1.must("quorumbeat history")).not.toMatch(/has failed|cannot use/)
  await a1.must("systemctl is-active quorumbeat-shutdown; systemctl stop quorumbeat")
  await a1.until("! systemctl is-active quorumbeat-shutdown")
}, 600_000)
