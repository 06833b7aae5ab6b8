// The container and the guest of docs/how-to/set-up/recipes.md on two nodes with systemd, with real Podman, libvirt and QEMU.
// The container is busybox, whose page names the node. Both nodes see the folder with the guest's disk.

import { mkdirSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it } from "vitest"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import type { Container } from "../../support/containers/container.ts"
import { Containers } from "../../support/containers/containers.ts"
import { blocksBelow } from "../../support/pages/pages.ts"
import { clusterFiles } from "../../vm/pair-files.ts"
import { guestAddress, makeGuest } from "./tiny-guest.ts"

const [shop = ""] = blocksBelow("docs/how-to/set-up/recipes.md", "## A podman container").map(
  ({ text }) => text,
)
const [onBoth = "", onOne = "", mail = ""] = blocksBelow(
  "docs/how-to/set-up/recipes.md",
  "## A libvirt guest",
).map(({ text }) => text)
const [shopUrl, definition] = ["http://10.0.0.81/", "/etc/quorumbeat/mail.xml"]

const workplace = await createWorkplace("recipes")
const [folder, place] = [join(workplace.directory, "shared"), "/srv/guests"]
const containers = new Containers(workplace, {
  names: ["a1", "a2"],
  copied: [
    ...["podman", "crun", "catatonit", "containernetworking-plugins", "iptables", "dbus", "busybox-static"],
    ...["libvirt-daemon", "libvirt-clients", "qemu-system-x86", "gettext-base", "procps", "resource-agents"],
  ],
  fetched: ["libvirt-daemon-system"],
  isUnified: true,
  options: [`--bind=${folder}:${place}`, "--system-call-filter=@keyring bpf"],
})
const [a1, a2] = [containers.of("a1"), containers.of("a2")]

/** The nodes are containers themselves: their disks are overlays, and they cannot set limits. */
const nested = {
  "/etc/libvirt/qemu.conf": "cgroup_controllers = []\nnamespaces = []\nmax_core = 0\nremember_owner = 0\n",
  "/etc/containers/storage.conf":
    '[storage]\ndriver = "vfs"\nrunroot = "/run/containers/storage"\ngraphroot = "/var/lib/containers/storage"\n',
  "/etc/containers/containers.conf":
    '[containers]\ncgroups = "disabled"\npids_limit = 0\ndefault_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]\n',
}

/** The work of the packages' scripts. */
const installed = `for name in iptables ip6tables; do ln -s $name-nft /usr/sbin/$name; done
ln -s which.debianutils /usr/bin/which
printf '%s::/:/bin/false\\n' messagebus:x:100:65534 libvirt-qemu:x:64055:64055 >>/etc/passwd
printf '%s:\\n' libvirt-qemu:x:64055 libvirt:x:110 >>/etc/group
systemctl restart dbus.socket dbus
systemctl enable --now virtlogd.socket virtlockd.socket libvirtd libvirt-guests
dpkg --install quorumbeat_*.deb`

const image = `mkdir -p image/bin image/www
cp /bin/busybox image/bin
ln -s busybox image/bin/true
hostname >image/www/index.html
tar -C image -cf image.tar .
podman import --change 'CMD ["/bin/busybox", "httpd", "-f", "-p", "8080", "-h", "/www"]' image.tar localhost/shop:1`

function addBridge(node: Container): Promise<string> {
  return node.must(`ip link add br0 up type bridge
    ip link set br0 address $(cat /sys/class/net/eth0/address)
    ip link set eth0 master br0
    ip address flush dev eth0
    ip address add ${node.address}/24 dev br0`)
}

const onEach = (action: (node: Container) => Promise<unknown>) => Promise.all([a1, a2].map(action))

beforeAll(async () => {
  mkdirSync(folder)
  const guest = makeGuest("mail", folder, place)
  await containers.start()
  await onEach(async (node) => {
    for (const [path, text] of Object.entries(nested)) node.write(path, text)
    await node.must([installed, image, onBoth].join("\n"))
    await addBridge(node)
  })
  a1.write("/tmp/guest.xml", guest)
  await a1.must(`virsh define /tmp/guest.xml; virsh autostart mail\n${onOne}`)
  a2.write(definition, await a1.must(`cat ${definition}`))
  const files = clusterFiles(workplace.directory, `${shop}\n${mail}`)
  await onEach((node) => {
    for (const [path, text] of Object.entries(files)) node.write(`/${path}`, text)
    return node.must(`cd /etc/quorumbeat; mv ${node.name}.key node.key; chmod 600 *.key
      quorumbeat init; quorumbeat config check cluster.toml --resources`)
  })
  await onEach((node) => node.must("systemctl enable --now quorumbeat"))
}, 900_000)

afterAll(async () => {
  await containers.end()
  removeWorkplace(workplace)
})

/** Waits until a client gets exactly this page. */
async function clientSees(url: string, page: string): Promise<void> {
  let seen: string | undefined
  const timeout = {
    what: `${url} says ${page}`,
    limit: 300_000,
    interval: 1_000,
    instead: () => String(seen),
  }
  await waitFor(timeout, async () => {
    seen = (await containers.fetch(url))?.trim()
    return seen === page || undefined
  })
}

const notes: string[] = []
async function guestNotes(...more: readonly string[]): Promise<void> {
  notes.push(...more)
  await clientSees(`http://${guestAddress}/`, notes.join(" "))
}

const list = "podman ps --all --format '{{.Names}}'; virsh list --all --name"
const runningOn = async (node: Container) => (await node.must(list)).match(/^(shop|mail)$/gm) ?? []

async function moveToA2(): Promise<void> {
  await Promise.all(["shop", "mail"].map((name) => a1.until(`quorumbeat service move ${name} a2`)))
  await clientSees(shopUrl, "a2")
  await guestNotes("shutdown", "boot")
  expect(await onEach(runningOn)).toEqual([[], ["shop", "mail"]])
}

it("both start on one node", async () => {
  await clientSees(shopUrl, "a1")
  await guestNotes("boot")
  expect(await onEach(runningOn)).toEqual([["shop", "mail"], []])
}, 700_000)

it("a switchover shuts the guest down, and leaves nothing behind", moveToA2, 900_000)

it("after a power failure the container fails over unattended, and the guest after fencing", async () => {
  await a2.cutPower()
  await clientSees(shopUrl, "a1")
  await a1.until("quorumbeat status | grep 'fence confirm a2'")
  expect(await runningOn(a1)).toEqual(["shop"])
  await a1.must("quorumbeat fence confirm a2 --yes")
  await guestNotes("boot")
}, 900_000)

it("the monitors find that both were killed", async () => {
  await a1.must("podman kill shop; virsh destroy mail")
  await guestNotes("boot")
  await clientSees(shopUrl, "a1")
}, 700_000)

it("the node that lost power can run both again", async () => {
  await a2.turnOn()
  await addBridge(a2)
  await moveToA2()
}, 900_000)

it("a node that shuts down stops the guest before libvirt", async () => {
  await a2.run("systemctl poweroff")
  await guestNotes("shutdown", "boot")
  await clientSees(shopUrl, "a1")
}, 700_000)

it("both stop", async () => {
  await a1.must("quorumbeat service stop shop; quorumbeat service stop mail")
  await a1.until(`[ -z "$(${list})" ]`)
  expect(await containers.fetch(shopUrl)).toBeUndefined()
  await a1.must(`grep -a '${notes.join(" ")} shutdown' ${place}/disk`)
}, 300_000)
