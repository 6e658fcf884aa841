#!/bin/sh
# container.sh ROOT USER [ro|rw SOURCE TARGET]... -- COMMAND...
#
# Runs the command as USER, without capabilities, in the read-only file system ROOT. Only /tmp, which starts empty, and
# the `rw` mounts are writable. Start it with `unshare --map-root-user --mount`, which needs no privileges.
set -e
root=$1 user=$2 search=$PATH
shift 2
PATH=/usr/sbin:/usr/bin:/sbin:/bin

mount --bind "$root" "$root"
mkdir -p "$root/tmp" "$root/dev" "$root/proc"
mount -t tmpfs tmpfs "$root/tmp"
mount --rbind /dev "$root/dev"
mount --rbind /proc "$root/proc"
while [ "$1" != -- ]; do
    mkdir -p "$root$3"
    mount --rbind "$2" "$root$3"
    mount -o "remount,bind,$1" "$root$3"
    shift 3
done
shift

cd "$root"
pivot_root . .
umount --lazy .
cd /
mount -o remount,bind,ro /
exec unshare --map-user="$user" --map-group=0 env -u PWD -u OLDPWD -u SHLVL PATH="$search" HOME=/ "$@"
