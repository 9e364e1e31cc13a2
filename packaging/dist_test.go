package packaging

import (
	"os/exec"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// withoutCompilers copies dist.sh into a tree whose programs only write their output files. Its tools packs the folder of
// the programs.
const withoutCompilers = `mkdir -p "$0/packaging" "$0/path"; cp dist.sh "$0/packaging"; cd "$0"
cat >path/go <<'END'
#!/bin/bash
[ "$1" != env ] || exec echo amd64
while [ "$1" != -o ]; do shift; done
mkdir -p "$(dirname "$2")"
echo '#!/bin/sh
tar -C "$6" --mtime=@0 --sort=name -cf "$8/holt-$2.tar" .' >"$2"
chmod +x "$2"
END
chmod +x path/go; ln -s go path/zstd; ln -s /bin/true path/dpkg-query
export PATH="$PWD/path:$PATH" VERSION=v1 SHIM_TAGS= KUBECTL_LDFLAGS= SOURCE_DATE_EPOCH=0
minisign -G -W -p key.pub -s 'the key'
`

func TestDistSignsOnlyWithAKey(t *testing.T) {
	testkit.Slow(t) // make check installs no minisign
	const script = `
		MINISIGN_KEY='the key' packaging/dist.sh amd64
		tar -xf bin/dist/holt-v1.tar
		for file in holt bin/dist/holt-v1.tar bin/dist/SHA256SUMS; do
			test "$(minisign -V -H -Q -p key.pub -m $file)" = 'holt v1'
		done
		grep -E '"internal/restic/program/restic\.[0-9a-f]{16}\.zst": ' overlay.json
		mv bin/dist first
		MINISIGN_KEY='the key' packaging/dist.sh amd64
		diff -r first bin/dist

		MINISIGN_KEY='the key' packaging/dist.sh windows/arm64
		tar -xf bin/dist/holt-v1.tar
		minisign -V -H -p key.pub -m holt.exe
		test -z "$(tar -tf bin/dist/holt-v1.tar | grep -e shim -e restic)"
		packaging/dist.sh macos/arm64 2>&1 | grep 'CLIENTS takes'

		MINISIGN_KEY=missing packaging/dist.sh amd64 2>&1 | grep 'not a readable file'
		if MINISIGN_KEY=key.pub packaging/dist.sh amd64; then exit 1; fi

		MINISIGN_KEY='the key' packaging/dist.sh amd64
		MINISIGN_KEY= packaging/dist.sh amd64
		test "$(echo bin/dist/*)" = 'bin/dist/SHA256SUMS bin/dist/holt-v1.tar'
		test -z "$(tar -tf bin/dist/holt-v1.tar | grep minisig)"`
	if out, err := exec.Command("sh", "-exc", withoutCompilers+script, t.TempDir()).CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
}
