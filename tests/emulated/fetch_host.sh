#!/usr/bin/env bash
# Fetches what an emulated host of x86_64 is made of into a folder: the kernel and a root folder of Debian's packages, with
# systemd and an OpenSSH server. They are unpacked, never installed; apt keeps its lists there too. Usage: fetch_host.sh FOLDER
set -euo pipefail
folder=$(mkdir -p "$1" && cd "$1" && pwd)
if [ -e "$folder/complete" ]; then
  exit 0
fi
apt="$folder/apt" root="$folder/root"
rm -rf "$apt" "$root"
mkdir -p "$apt/lists/partial" "$apt/archives/partial" "$root"/usr/{bin,sbin,lib,lib64}
touch "$apt/status"
for merged in bin sbin lib lib64; do
  ln -s "usr/$merged" "$root/$merged"
done
with=(-qq -o APT::Architecture=amd64 -o APT::Architectures::=amd64 -o Dir::State="$apt" -o Dir::State::Lists="$apt/lists"
      -o Dir::State::status="$apt/status" -o Dir::Cache="$apt" -o APT::Sandbox::User=root)
apt-get "${with[@]}" update
apt-get "${with[@]}" install --yes --download-only --no-install-recommends linux-image-cloud-amd64 systemd-sysv libpam-systemd dbus \
  openssh-server python3 iproute2 kmod sudo busybox-static bash dash grep libc-bin sed >/dev/null
unused=()
for path in usr/share/{doc,man,locale,lintian,bash-completion} usr/lib/udev boot/{System.map,config}-\* \
  lib/modules/\*/kernel/{arch,sound,fs/[!f]\*} lib/modules/\*/kernel/drivers/{gpu,hv,infiniband,md,nvme,scsi,usb,xen,target}; do
  unused+=(--exclude="./$path")
done
for package in "$apt"/archives/*.deb; do
  case ${package##*/} in
    perl* | libperl* | *-perl_* | initramfs* | *klibc* | dpkg* | debconf* | usrmerge* | adduser* | cpio* | ucf*) ;; # for installing
    *) dpkg-deb --fsys-tarfile "$package" | tar -x --keep-directory-symlink -C "$root" "${unused[@]}" ;;
  esac
done
mv "$root"/boot/vmlinuz-* "$folder/vmlinuz"
chroot "$root" ldconfig
chroot "$root" depmod "$(ls "$root/lib/modules")"
chroot "$root" python3 -m compileall -q --invalidation-mode unchecked-hash /usr/lib/python3.11 || true # some files are no Python
rm -rf "$apt"
touch "$folder/complete"
