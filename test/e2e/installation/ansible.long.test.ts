// Debian's Ansible builds a pair with the shipped role, over SSH, in containers with systemd. Cloudflare is a mock.
import { execFileSync, spawn } from "node:child_process"
import { once } from "node:events"
import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { text as textFrom } from "node:stream/consumers"
import { afterAll, beforeAll, expect, it } from "vitest"
import { apiToken } from "../../support/cloudflare/account.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { Containers } from "../../support/containers/containers.ts"
import { blocksOf } from "../../support/pages/pages.ts"

const minutes = 60_000
const secret = "s3cret-in-the-configuration"

let workplace: Workplace
let lab: Containers
let mockUrl: string
let variables: Record<string, string>

const file = (name: string): string => join(workplace.directory, name)

beforeAll(async () => {
  workplace = await createWorkplace("ansible")
  lab = new Containers(workplace, { names: ["a1", "a2", "a3"], copied: ["openssh-server", "python3-apt"] })
  await lab.start()
  await lab.startCloudflare()
  execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", file("ssh.key")])
  for (const node of lab.all) {
    await node.must(
      `mkdir -p .ssh; echo '${readFileSync(file("ssh.key.pub"), "utf8")}' >.ssh/authorized_keys`,
    )
    await node.must(`echo 'sshd:*:999:65534::/run/sshd:/bin/false' >>/etc/passwd; mkdir -p /run/sshd /etc/ssh
      ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
      systemd-run /usr/sbin/sshd -D -f /dev/null`)
  }
  // The operator's computer is a3, which becomes a node only at the end.
  const deb = (await lab.of("a3").must("dpkg -i ./*.deb >&- && ls ~/*.deb")).trim().split("\n").at(-1) ?? ""
  const deploy = `CLOUDFLARE_API_TOKEN=${apiToken} quorumbeat witness deploy`
  const deployed = await json("a3", deploy)
  expect(deployed).toMatchObject({ changed: true, created: true, public_key: expect.any(String) })
  mockUrl = deployed.url
  variables = { ansible_become: "false", quorumbeat_package: deb, vault_invitation: deployed.invitation }
  const [playbook] = blocksOf("docs/how-to/set-up/automation.md").filter(
    ({ language }) => language === "yaml",
  )
  writeFileSync(file("site.yml"), playbook?.text ?? "")
}, 10 * minutes)

afterAll(async () => {
  await lab.end()
  removeWorkplace(workplace)
})

/** Standard output has to be one JSON document. */
async function json(node: string, command: string) {
  return JSON.parse(await lab.of(node).must(`${command} --json 2>stderr || { cat stderr; exit 1; }`))
}

/** Returns the output, and for each host the number of changed tasks. The role is that of the installed package. */
async function play(nodes: readonly string[], more: object = {}, ...options: readonly string[]) {
  const hosts = nodes.map((name) => `${name} ansible_host=${lab.of(name).address}\n`)
  writeFileSync(file("inventory"), `[quorumbeat]\n${hosts.join("")}`)
  writeFileSync(file("variables.json"), JSON.stringify({ ...variables, ...more }))
  const playbook = ["ansible-playbook", "-vvv", "-i", "inventory", "-e", "@variables.json", "site.yml"]
  const ansible = spawn("ip", ["netns", "exec", lab.network.name("outside"), ...playbook, ...options], {
    cwd: workplace.directory,
    stdio: ["ignore", "pipe", "pipe"],
    env: {
      ...{ PATH: process.env.PATH, HOME: workplace.directory, LANG: "C.UTF-8" },
      ANSIBLE_ROLES_PATH: file("a3/disk/usr/share/doc/quorumbeat/ansible/roles"),
      ANSIBLE_PYTHON_INTERPRETER: "/usr/bin/python3",
      ANSIBLE_PIPELINING: "true",
      ANSIBLE_SSH_ARGS: `-F /dev/null -i ${file("ssh.key")} -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null`,
    },
  })
  const [stdout, stderr, [status]] = await Promise.all([
    textFrom(ansible.stdout),
    textFrom(ansible.stderr),
    once(ansible, "exit"),
  ])
  const output = stdout + stderr
  const recap = [...stdout.matchAll(/^(a\d) +: ok=\d+ +changed=(\d+)/gm)]
  const changed = Object.fromEntries(recap.map(([, host, count]) => [host, Number(count)]))
  return { status, output, changed }
}

async function played(...parameters: Parameters<typeof play>) {
  const { status, output, changed } = await play(...parameters)
  expect(status, output.slice(-6_000)).toBe(0)
  for (const hidden of [variables.vault_invitation ?? "", secret]) expect(output).not.toContain(hidden)
  expect(output).not.toMatch(/qb1[\w-]{20}|cWIx[\w+/]{20}/)
  return changed
}

async function untilHealthyWith(address: string): Promise<void> {
  let last = ""
  await waitFor({ what: "healthy", limit: minutes, interval: 500, instead: () => last }, async () => {
    const { status, output } = await lab.of("a2").run("quorumbeat status")
    last = output
    return (status === 0 && output.includes(address) && output.includes("witness")) || undefined
  })
}

const pair = ["a1", "a2"]
const moved = {
  quorumbeat_config: `# ${secret}
[[service]]
name = "web"
resource = [{ kind = "ip", name = "address", address = "10.0.0.51/24" }]
`,
}

it("builds a pair with a witness and a service, and the second run changes nothing", {
  timeout: 10 * minutes,
}, async () => {
  const planned = await played(pair, {}, "--check")
  expect(planned).toEqual({ a1: 2, a2: 2 })
  await played(pair)
  await untilHealthyWith("10.0.0.50")
  expect(await played(pair)).toEqual({ a1: 0, a2: 0 })
})

it("check mode finds a changed variable, and the next run applies it", {
  timeout: 10 * minutes,
}, async () => {
  expect(await played(pair, moved, "--check")).toEqual({ a1: 1, a2: 0 })
  await untilHealthyWith("10.0.0.50")
  expect(await played(pair, moved)).toEqual({ a1: 1, a2: 0 })
  await untilHealthyWith("10.0.0.51")
})

it("names the line of an error in the configuration", { timeout: 10 * minutes }, async () => {
  const { status, output } = await play(pair, { quorumbeat_config: '\nprofile = "quick"\n' })
  expect([status, output]).toEqual([2, expect.stringContaining("/dev/stdin:2:1: profile")])
})

it("each command says whether it has changed anything", { timeout: 10 * minutes }, async () => {
  const twice = async (command: string, node = "a1") => {
    const run = async () => (await json(node, `quorumbeat ${command}`)).changed
    return `${command}: ${await run()} ${await run()}`
  }
  lab
    .of("a1")
    .write(
      "/etc/alerts.toml",
      `[[receiver]]\nname = "pager"\nkind = "ntfy"\ntopic = "t"\nurl = "${mockUrl}"\n`,
    )
  for (const command of [
    "service start web",
    "node online a2",
    "maintenance off",
    "config resume",
    "init --yes",
    "node adopt --yes",
    "witness register",
  ])
    expect(await twice(command)).toBe(`${command}: false false`)
  expect(await twice("join --ensure", "a2")).toBe("join --ensure: false false")
  for (const command of [
    ...["service stop web", "service manual web", "service auto web", "node standby a2", "node online a2"],
    ...[
      "maintenance on",
      "maintenance off",
      "config fetch /etc/quorumbeat/old.toml",
      "service add other --ip 10.0.0.52/24",
    ],
    "alerts apply /etc/alerts.toml",
  ])
    expect(await twice(command)).toBe(`${command}: true false`)
  expect((await json("a1", "quorumbeat service start web")).changed).toBe(true)
  const removed = await json("a1", "quorumbeat service remove other --yes")
  const checked = await lab.of("a1").must("quorumbeat config check /etc/quorumbeat/cluster.toml")
  expect(removed).toMatchObject({ changed: true, checksum: /checksum (\w+)/.exec(checked)?.[1] })

  // The file is two versions behind.
  const stale = "witness register --config /etc/quorumbeat/old.toml"
  expect((await lab.of("a1").run(`quorumbeat ${stale}`)).status).toBe(1)
  expect(await twice(`${stale} --ensure`)).toMatch(/false false$/)
  expect(await twice("config apply /etc/quorumbeat/old.toml --ensure --yes")).toMatch(/false false$/)
  expect((await lab.of("a1").run("quorumbeat config apply /etc/quorumbeat/old.toml --yes")).status).toBe(1)
  expect(await lab.of("a3").run("TOKEN=; quorumbeat join $TOKEN")).toMatchObject({ status: 2 })
})

it("adds a third node, and does not undo the rotation of a key", { timeout: 10 * minutes }, async () => {
  expect(await json("a2", "quorumbeat key rotate-node")).toMatchObject({
    changed: true,
    public_key: expect.any(String),
  })
  const all = [...pair, "a3"]
  expect(await played(all, moved, "--limit", "a3")).toEqual({ a3: 3 })
  expect(await played(all, moved)).toEqual({ a1: 0, a2: 0, a3: 0 })
  expect((await json("a3", "quorumbeat status")).status.peers).toHaveLength(2)
})
