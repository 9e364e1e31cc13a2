#!/bin/sh
# Installs or upgrades Holt from this folder, without a network. It checks the files and runs holt install.
#
#   ./install.sh                                              the first machine, or an upgrade
#   ./install.sh --join https://HOST:6443 --token-file FILE   a further machine
#   ./install.sh --apply DIR                                  a server that starts with these manifests
#   ./install.sh --backup-to LOCATION --restore KEYS-FILE     the first machine, after the loss of all machines
set -eu
here=$(dirname -- "$(readlink -f -- "$0")")

fail() {
	echo "install.sh: $1" >&2
	exit 1
}

# Every user can read the arguments of a process, so the script starts again with the token in its environment.
moved='' pending=''
for argument; do
	shift
	case $pending$argument in
	--token) pending=--token= ;;
	--token=*) export HOLT_TOKEN="${argument#--token=}"; moved=yes pending= ;;
	*) set -- "$@" "$argument" ;;
	esac
done
[ -z "$pending" ] || fail '--token needs a value'
[ -z "$moved" ] || exec sh "$here/install.sh" "$@"

(cd "$here" && sha256sum --check --quiet SHA256SUMS) || fail 'files are missing or damaged; unpack the archive again'
"$here/holt" version >/dev/null || fail "holt does not start; take the archive for $(uname -m), and a folder without noexec"
exec "$here/holt" install "$@"
