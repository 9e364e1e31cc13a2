#!/usr/bin/env bash
# Runs Holt in virtual machines with Debian, systemd and cgroup v2. `make vm` calls it.
#
#   run.sh 1 [STEP...]   one machine: the steps of one.sh
#   run.sh arm64 [STEP...]   the same on an emulated arm64 machine, from the .deb: the steps of arm64.sh
#   run.sh 3 [STEP...]   three machines that are server and agent both: the steps of three.sh
#   run.sh install [STEP...]   one machine, and the packages of make dist: the steps of install.sh
#   run.sh upgrade [STEP...]   three machines with the last release: the steps of upgrade.sh
#   run.sh ssh [STEP...]   three machines that get Holt from holt install --ssh: the steps of ssh.sh
#   run.sh drivers [STEP...]   two machines with an NFS server and a log collector: the steps of drivers.sh
#   run.sh volumes [STEP...]   two or three agents with disk images and DRBD: the steps of volumes.sh
#   run.sh conformance [STEP...]   one machine, and some of Kubernetes' own tests: the steps of conformance.sh
#   run.sh quickstart   one machine, and the commands of docs/start/quickstart.md
#
# The machines live in network and PID namespaces of this script. They reach nothing else, and end when it ends.
set -euo pipefail
here=$(dirname "$(realpath "$0")")
cd "$here/../.."
arch=amd64 packages=nftables,rpm,e2fsprogs
case ${1:-} in
1) scenario=one ;;
arm64) scenario=arm64 arch=arm64 packages=nftables,e2fsprogs ;;
3) scenario=three ;;
install | ssh | upgrade | quickstart | conformance) scenario=$1 ;;
drivers) scenario=drivers packages=nfs-kernel-server,rsyslog ;;
volumes) scenario=volumes packages=drbd-utils,e2fsprogs,xfsprogs,fio,nftables,dmsetup ;;
*) echo 'make vm: MACHINES is 1 or 3' >&2; exit 2 ;;
esac
release=${DEBIAN:-trixie}
image=${XDG_CACHE_HOME:-$HOME/.cache}/holt/vm-$release-$arch-$(cat "$here"/{debian,unpack,image}.sh - <<<"$packages" | sha256sum | cut -c-8)

if [ $$ != 1 ]; then
	[ -s "$image/disk" ] || "$here/image.sh" "$release" "$image" "$packages" "$arch"
	exec setpriv --pdeathsig KILL unshare --net --pid --mount-proc --kill-child "$here/run.sh" "$@"
fi
shift

# shellcheck disable=SC2034 # the scenarios use it
dist_holt=bin/dist-work/$arch/holt
work=$PWD/bin/vm
rm -rf "$work"
mkdir -p "$work"
export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/cache PATH=$PWD/bin:$PATH no_proxy='*' NO_PROXY='*'
for part in steps machine load apply "$scenario"; do
	# shellcheck source=/dev/null # each part is checked by itself
	source "$here/$part.sh"
done
trap 'exit 130' INT TERM
trap 'finish $?' EXIT
make_network
read -ra steps <<<"${*:-$(default_steps)}"
run_steps "$work" install "${steps[@]}"
