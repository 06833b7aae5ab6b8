/** CIBs that run under Pacemaker and as an imported cluster. `placement-cases.ts` has more. */
import { cibOf, element, meta, operations, parameters, primitive } from "./cib.ts"

export const awkwardText = `two  words; $(hostname) \`id\` /b* "a" 'b' \\n`
const deepCheck = element(
  "op",
  { name: "monitor", interval: "2s", timeout: "40s" },
  parameters({ OCF_CHECK_LEVEL: "20" }),
)

/** For `like-pacemaker`, which compares the calls of the agents. */
export const loggedCib = cibOf({
  properties: { "stonith-action": "off" },
  others: {
    op_defaults: meta({ timeout: "25s" }),
    "fencing-topology": ["stuck", "power"]
      .map((devices, at) => element("fencing-level", { target: "c", index: `${at + 1}`, devices }))
      .join(""),
  },
  resources: [
    primitive("power", "stonith:fence_logged", parameters({ pcmk_host_map: "a:plug-a;b:plug-b;c:plug-c" })),
    primitive(
      "stuck",
      "stonith:fence_logged",
      parameters({ pcmk_host_map: "c:plug-c", mood: "hangs", pcmk_off_timeout: "5s" }),
    ),
    element(
      "group",
      { id: "shop" },
      meta({ "resource-stickiness": "1000", "migration-threshold": "2" }),
      primitive(
        "disk",
        "ocf:test:Logged",
        parameters({ text: awkwardText }),
        `<operations>${deepCheck}</operations>`,
      ),
      primitive("address", "ocf:heartbeat:IPaddr2", parameters({ ip: "10.78.46.100", cidr_netmask: "24" })),
      primitive(
        "app",
        "ocf:test:Logged",
        parameters({ undeclared: "1" }),
        operations({ name: "monitor", interval: "1s" }, { name: "stop", timeout: "30s" }),
      ),
    ),
  ],
  constraints: ["a", "b", "c"].map((node, index) =>
    element("rsc_location", { rsc: "shop", node, score: `${30 - index}` }),
  ),
})

/** For `from-pacemaker`, whose machines have systemd. */
export const nginxConfiguration = `<configuration>
  <crm_config>
    <cluster_property_set id="cib-bootstrap-options">
      <nvpair id="stonith" name="stonith-enabled" value="false"/>
    </cluster_property_set>
  </crm_config>
  <resources>
    <group id="web">
      <primitive id="address" class="ocf" provider="heartbeat" type="IPaddr2">
        <instance_attributes id="address-attributes">
          <nvpair id="address-ip" name="ip" value="10.0.0.50"/>
          <nvpair id="address-netmask" name="cidr_netmask" value="24"/>
        </instance_attributes>
        <operations><op id="address-monitor" name="monitor" interval="10s" timeout="20s"/></operations>
      </primitive>
      <primitive id="nginx" class="systemd" type="nginx">
        <operations><op id="nginx-monitor" name="monitor" interval="10s" timeout="100s"/></operations>
      </primitive>
    </group>
  </resources>
  <constraints><rsc_location id="web-on-a1" rsc="web" node="a1" score="50"/></constraints>
  <rsc_defaults>
    <meta_attributes id="defaults"><nvpair id="sticky" name="resource-stickiness" value="100"/></meta_attributes>
  </rsc_defaults>
</configuration>
`
