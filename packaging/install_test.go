package packaging

import (
	"os/exec"
	"strings"
	"testing"
)

// unpacked makes a folder like the archive's. Its holt prints its own arguments, and those of the running script.
const unpacked = `mkdir "$0"; cp install.sh "$0"; cd "$0"
cat >holt <<'END'
#!/bin/sh
if [ "$1" = version ]; then cat /proc/$PPID/cmdline >&2; else printf '[%s]' "$@" "${#HOLT_TOKEN}"; fi
END
chmod +x holt; sha256sum holt >SHA256SUMS
`

func TestInstallScript(t *testing.T) {
	for command, want := range map[string]string{
		`./install.sh`: "[install][0]",
		`./install.sh --token SECRET --name 'a b'`:         "[install][--name][a b][6]",
		`cd /; sh "$0/install.sh" --join x --token=SECRET`: "[install][--join][x][6]",
		`./install.sh --token-file f`:                      "[install][--token-file][f][0]",
		`! ./install.sh --token`:                           "needs a value",
		`echo >>holt; ! ./install.sh`:                      "damaged",
		`chmod -x holt; ! ./install.sh`:                    "does not start",
	} {
		out, err := exec.Command("sh", "-ec", unpacked+command, t.TempDir()+"/a folder").CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) || strings.Contains(string(out), "SECRET") {
			t.Errorf("%s: %v: got %q, want %q and no token", command, err, out, want)
		}
	}
}
