#!/bin/sh
# Writes the layer of settings that lies above Debian's packages: settings.sh FOLDER.
set -eu
root=$1
write() { mkdir -p "$(dirname "$root$1")" && cat >"$root$1"; }

# mask FOLDER NAME…
mask() {
  folder=$root/etc/systemd/$1
  shift
  mkdir -p "$folder"
  for name; do ln -s /dev/null "$folder/$name"; done
}

# The tenant's /dev and /sys already lack what these read: the console, disks, vsock and the firmware's tables.
mask system-generators systemd-getty-generator systemd-ssh-generator systemd-gpt-auto-generator systemd-debug-generator \
  systemd-run-generator systemd-hibernate-resume-generator systemd-tpm2-generator systemd-system-update-generator
mask system getty.target getty@.service serial-getty@.service console-getty.service container-getty@.service debug-shell.service \
  emergency.service rescue.service systemd-firstboot.service systemd-ask-password-console.path systemd-pstore.service \
  systemd-networkd.service systemd-networkd.socket systemd-network-generator.service
# They have nothing to do here.
mask system apt-daily.timer apt-daily-upgrade.timer fstrim.timer systemd-modules-load.service modprobe@.service

write /etc/systemd/system.conf.d/sublet.conf <<F
[Manager]
ShowStatus=no
# systemd itself inherits the agent's protection.
DefaultOOMScoreAdjust=0
F
write /etc/systemd/journald.conf.d/sublet.conf <<F
[Journal]
SystemMaxUse=32M
F
# Debian's linux-sysctl-defaults, which many packages recommend, would give the host SysRq.
write /etc/sysctl.d/zz-sublet.conf <<F
kernel.sysrq = 0
kernel.printk = 0
F

write /etc/systemd/system/ssh.service <<F
[Unit]
Description=SSH server with the attested host key
[Service]
# A full disk must not keep the tenant out.
ExecStartPre=-/usr/lib/sublet/disk keys
ExecStart=/usr/bin/tcpsvd -c 1000 -b 1000 -l sublet 0 22 /usr/sbin/ssh-door
Restart=always
# Logins are in this unit.
KillMode=process
OOMPolicy=continue
TasksMax=infinity
IgnoreSIGPIPE=no
F
mkdir "$root/etc/systemd/system/multi-user.target.wants"
ln -s ../ssh.service "$root/etc/systemd/system/multi-user.target.wants/"

# Docker's default log driver fills the disk; this one keeps 100 MB for each container.
write /etc/docker/daemon.json <<F
{ "log-driver": "local" }
F
# The host is on the same link, and could otherwise address a container whose port is published only on 127.0.0.1.
write /etc/systemd/system/docker.service.d/sublet.conf <<'F'
[Service]
Environment="RULE=PREROUTING -t raw -i eth0 ! -d 10.0.2.15 -j DROP"
ExecStartPre=/bin/sh -c 'iptables -C $$RULE 2>/dev/null || iptables -I $$RULE'
F
write /etc/fstab </dev/null
write /etc/machine-id </dev/null
mkdir "$root/data" "$root/dev"
