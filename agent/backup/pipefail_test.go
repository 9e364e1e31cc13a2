package backup

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/testkit"
)

func TestWhatCountsAsAPipe(t *testing.T) {
	for script, want := range map[string]bool{
		`dump|gzip`:                        true,
		`dump || exit 1`:                   false,
		`a || b | c`:                       true,
		`psql -F '|' -c "select a | b"`:    false,
		`echo \| >|file`:                   false,
		`echo "it's" | gzip`:               true,
		`echo '\' | gzip`:                  true,
		`echo "\"|"`:                       false,
		`echo "$(dump "a" | gzip)"`:        true,
		`dump -p"$(cat password)" || exit`: false,
		"# it's a dump\ndump | gzip # '":   true,
		"cat <<E\nit's\nE\ndump | gzip #'": true,
	} {
		if got := hasPipe(script); got != want {
			t.Errorf("%q: got %t", script, got)
		}
	}
}

func TestAFailureInAPipeIsNoticedWithoutBash(t *testing.T) {
	shell, err := exec.LookPath("sh")
	testkit.Must(t, err)
	hasPipefail := exec.Command(shell, "-c", "set -o pipefail").Run() == nil
	bin := t.TempDir()
	testkit.Must(t, os.Symlink(shell, filepath.Join(bin, "sh")))
	f := newFixture(t, t.TempDir())
	f.startShim()
	testkit.Must(t, f.Restic.Check(t.Context())) // it remembers where restic is
	t.Setenv("PATH", bin)
	f.setCommand("false | echo rows")
	if hasPipefail {
		wantFailure(t, f.tryBackUp("data"), volumebackup.CauseCostly, "pod db", "exit code 1")
	} else {
		wantFailure(t, f.tryBackUp("data"), volumebackup.CauseUnprotected, "pod db", "pipefail")
	}
	f.setCommand("false || echo 'a|b'")
	f.mustBackUp("data")
}
