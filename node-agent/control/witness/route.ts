/** Whether one pulled cable would take two of this machine's addresses with it. */
import { networkInterfaces } from "node:os"

/** False if either address is not found, or is on a loopback interface, such as that of a local proxy. */
export function onDifferentInterfaces(a: string, b: string): boolean {
  try {
    const all = Object.entries(networkInterfaces())
    const [first, second] = [a, b].map((text) => {
      const [wanted] = text.split("%")
      const found = all.find(([, infos]) => infos?.some((each) => each.address === wanted && !each.internal))
      // An alias is listed as `eth0:1`.
      return found?.[0].split(":")[0]
    })
    return first !== undefined && second !== undefined && first !== second
  } catch {
    // A sandbox may forbid netlink.
    return false
  }
}
