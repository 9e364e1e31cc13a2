#!/usr/bin/env bash
# dist.sh TARGET... builds the release into bin/dist. `make dist` calls it, and sets VERSION, SHIM_TAGS and KUBECTL_LDFLAGS.
# A target is an architecture of Linux, or SYSTEM/ARCH of a client.
# MINISIGN_KEY may name a secret key of minisign. Then each binary and each file of the release gets a signature.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/.."
export LC_ALL=C GOOS=linux GOAMD64=v1 GOARM64=v8.0
# The files of a source archive have the time of its commit.
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(if [ -e .git ]; then git log -1 --format=%ct; else stat -c %Y go.mod; fi)}
export SOURCE_DATE_EPOCH
declare -A triplets=([amd64]=x86_64-linux-gnu [arm64]=aarch64-linux-gnu)
for target in "${@:-none}"; do
	[[ $target =~ ^(darwin/|windows/)?(amd64|arm64)$ ]] ||
		{ echo "make dist: \"$target\" is unknown; ARCHES takes amd64 and arm64, and CLIENTS takes darwin/ARCH and windows/ARCH" >&2; exit 2; }
done
key=${MINISIGN_KEY:-}
if [ -n "$key" ] && ! [[ -f $key && -r $key ]]; then
	echo "make dist: MINISIGN_KEY=$key is not a readable file; minisign -G makes a secret key" >&2
	exit 2
fi
out=$PWD/bin/dist
work=$PWD/bin/dist-work # kept, because go does not link a program again that is up to date

# foreign_seccomp ARCH FOLDER unpacks libseccomp of another architecture, without adding that architecture to dpkg.
foreign_seccomp() (
	mkdir -p "$2/lists/partial"
	cd "$2"
	apt=(apt-get -qq -o "APT::Architecture=$1" -o "APT::Architectures=$1" -o "Dir::State::Lists=$2/lists"
		-o Dir::State::status=/dev/null -o "Dir::Cache=$2/lists")
	"${apt[@]}" update
	"${apt[@]}" download libseccomp-dev
	dpkg-deb -x libseccomp-dev_*.deb .
	dpkg-deb -f libseccomp-dev_*.deb Version >version
	rm -r lists libseccomp-dev_*.deb
)

# sign FILE... writes each FILE.minisig. minisign's own comment has the time, with which two builds would differ.
sign() {
	[ -z "$key" ] || minisign -S -H -s "$key" -t "holt $VERSION" -m "$@"
}

# build_shim ARCH FOLDER also sets libraries, the flags with the versions of the shim's C libraries.
build_shim() {
	local arch=$1 dir=$2
	if [ "$arch" = "$(go env GOHOSTARCH)" ]; then
		libc=libc6-dev seccomp=$(dpkg-query -W -f '${Version}' "libseccomp-dev:$arch")
	else
		sysroot=${XDG_CACHE_HOME:-$HOME/.cache}/holt/libseccomp-$arch-$(pkg-config --modversion libseccomp)
		[ -s "$sysroot/version" ] || foreign_seccomp "$arch" "$sysroot"
		libc=libc6-dev-$arch-cross seccomp=$(<"$sysroot/version")
		export CC=${triplets[$arch]}-gcc PKG_CONFIG_SYSROOT_DIR=$sysroot PKG_CONFIG_LIBDIR=$sysroot/usr/lib/${triplets[$arch]}/pkgconfig
	fi
	# The build ID of a program with cgo would depend on the compiler's folders.
	CGO_ENABLED=1 go build -tags "$SHIM_TAGS" -ldflags '-s -w -buildid= -extldflags -static' -o "$dir/holt-shim" ./agent/shim
	libc=$(dpkg-query -W -f '${Version}\n' "$libc" | sed -n 1p)
	libraries=(-glibc "$libc" -libseccomp "$seccomp")
}

# bundle FILE PACKAGE compresses a program, and adds it to overlay as the file PACKAGE/NAME.HASH.zst that internal/bundled expects.
bundle() {
	local hash
	hash=$(sha256sum <"$1" | cut -c-16)
	zstd -q -f -12 --single-thread -o "$1.zst" "$1"
	overlay+=("\"$2/${1##*/}.$hash.zst\": \"$1.zst\"")
}

build() (
	dir=$work/$1 program=holt libraries=()
	export GOARCH=${1#*/}
	[[ $1 != */* ]] || GOOS=${1%/*}
	[ "$GOOS" != windows ] || program=holt.exe
	mkdir -p "$dir"
	rm -f "$dir/$program.minisig"
	# The overlay embeds the other programs without a change to the checkout.
	overlay=()
	if [ "$GOOS" = linux ]; then
		build_shim "$GOARCH" "$dir"
		overlay+=("\"agent/shim/binary/holt-shim\": \"$dir/holt-shim\"")
		go -C packaging/restic build -ldflags '-s -w' -o "$dir/restic" tool
		bundle "$dir/restic" internal/restic/program
	fi
	go -C packaging/kubectl build -ldflags "$KUBECTL_LDFLAGS" -o "$dir/kubectl" .
	bundle "$dir/kubectl" cli/kubectl
	(IFS=,; printf '{"Replace": {%s}}' "${overlay[*]}") >"$dir/overlay.json"
	go build -overlay "$dir/overlay.json" -ldflags "-s -w -X github.com/holt-project/holt/cli.version=$VERSION" -o "$dir/$program" .
	sign "$dir/$program"
	"$work/tools" -version "$VERSION" -arch "$GOARCH" -programs "$dir" -out "$out" -goroot "$(go env GOROOT)" \
		-modules "$(go env GOMODCACHE)" -client "${GOOS#linux}" "${libraries[@]}"
)

rm -rf "$out"
mkdir -p "$out"
go -C packaging/tools build -ldflags '-s -w' -o "$work/tools" .
for target; do build "$target"; done
(cd "$out" && sha256sum holt* | tee SHA256SUMS)
sign "$out"/*
