/**
 * A guest of Debian's kernel and busybox. It notes each boot and each clean shutdown on its disk, and serves these
 * notes over HTTP.
 */
import { execFileSync } from "node:child_process"
import { copyFileSync, mkdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { fetchKernel, installWithDependencies, kernelFile } from "../../vm/image.ts"

export const guestAddress = "10.0.0.83"

const modules = ["crc32c_generic", "virtio_pci", "virtio_blk", "virtio_net", "ext4", "button", "evdev"]

const init = (order: readonly string[]): string => `#!/busybox sh
/busybox --install -s /bin
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
for module in ${order.join(" ")}; do insmod /$module.ko; done
mount -t ext4 /dev/vda /www || poweroff -f
note() { printf '%s ' $1 >>/www/index.html; sync; }
note boot
exec 3</dev/input/$(grep -l 'Power Button' /sys/class/input/event*/device/name | cut -d/ -f5)
ip address add ${guestAddress}/24 dev eth0
ip link set eth0 up
httpd -h /www
dd bs=24 count=1 of=/dev/null <&3 && note shutdown
poweroff -f
`

/** Writes its files into `folder`. Returns its definition for nodes that see this folder at `place`. */
export function makeGuest(name: string, folder: string, place: string): string {
  fetchKernel()
  const root = join(folder, "initrd")
  for (const each of ["bin", "sys", "dev", "www"]) mkdirSync(join(root, each), { recursive: true })
  copyFileSync("/bin/busybox", join(root, "busybox"))
  const order = new Set(modules.flatMap((each) => installWithDependencies(each, root)))
  writeFileSync(join(root, "init"), init([...order]), { mode: 0o755 })
  execFileSync("sh", ["-c", "find . | cpio -o -H newc --quiet >../initrd.cpio"], { cwd: root })
  copyFileSync(kernelFile(), join(folder, "vmlinux"))
  execFileSync("mkfs.ext4", ["-q", join(folder, "disk"), "8M"])
  return `<domain type='qemu'>
  <name>${name}</name>
  <memory unit='MiB'>192</memory>
  <os>
    <type arch='x86_64'>hvm</type>
    <kernel>${place}/vmlinux</kernel>
    <initrd>${place}/initrd.cpio</initrd>
    <cmdline>quiet mitigations=off no_timer_check cryptomgr.notests</cmdline>
  </os>
  <features><acpi/></features>
  <devices>
    <disk type='file'><source file='${place}/disk'/><target dev='vda' bus='virtio'/></disk>
    <interface type='bridge'>
      <mac address='52:54:00:00:00:83'/><source bridge='br0'/><model type='virtio'/><rom enabled='no'/>
    </interface>
    <controller type='usb' model='none'/>
    <memballoon model='none'/>
  </devices>
</domain>
`
}
