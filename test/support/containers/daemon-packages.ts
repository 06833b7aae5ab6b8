/** Debian's packages of common daemons, for containers that install them with their own scripts. */
import { fetchPackages } from "../../vm/image.ts"

export const daemonPackages = ["nginx-common", "nginx", "haproxy", "bind9", "mosquitto", "redis-server"]

/** Dependencies that this machine may lack, or whose version must match. */
export const daemonLibraries = [
  "bind9-libs",
  "bind9-utils",
  "redis-tools",
  "libcjson1",
  "libdlt2",
  "libmosquitto1",
  "libwrap0",
]

/** Returns the folder with the `.deb` files. Only the first call needs a network. */
export function fetchDaemons(): string {
  return fetchPackages("daemons", [...daemonPackages, ...daemonLibraries], "packed")
}
