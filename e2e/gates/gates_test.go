package main

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

// newCheckout enters a repository with four gates.
func newCheckout(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		testkit.NotApplicable(t, err)
	}
	t.Chdir(t.TempDir())
	for name, content := range map[string]string{
		listFile:   "# a comment\ngroup/bad  bad\ngroup/good good WORDS='a b'\nedits edits\ncommits commits\n",
		recordFile: recordHeader,
		"Makefile": "good:\n\t[ '$(WORDS)' = 'a b' ] && [ -z '$(STEPS)' ]\nbad:\n\tfalse\nedits:\n\ttouch new.go\n" +
			"commits:\n\tgit commit --allow-empty -m more\n",
	} {
		testkit.Must(t, os.MkdirAll(filepath.Dir(name), 0o755))
		testkit.Must(t, os.WriteFile(name, []byte(content), 0o644))
	}
	for _, command := range []string{"init", "config user.name test", "config user.email test@example.com", "config commit.gpgsign false",
		"add .", "commit -m first"} {
		_, err := git(strings.Fields(command)...)
		testkit.Must(t, err)
	}
}

func gates(t *testing.T, args ...string) string {
	var out strings.Builder
	err := run(t.Context(), args, &out)
	return fmt.Sprintf("%s%v", &out, err)
}

func wantRecorded(t *testing.T, want ...string) {
	t.Helper()
	passes, err := record(recordFile).read()
	testkit.Must(t, err)
	if got := slices.Sorted(maps.Keys(passes)); !slices.Equal(got, want) {
		t.Errorf("the record has %q, want %q", got, want)
	}
}

func wantMatch(t *testing.T, got, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		t.Errorf("want %s, got:\n%s", pattern, got)
	}
}

func TestOnlyThePartsThatPassAreRecorded(t *testing.T) {
	newCheckout(t)
	t.Setenv("STEPS", "one")
	t.Setenv("MAKEFLAGS", "--ignore-errors")
	wantMatch(t, gates(t, "run", "group"), `failed: group/bad$`)
	wantRecorded(t, "group/good")

	_, err := git("commit", "--all", "-m", "record")
	testkit.Must(t, err)
	wantMatch(t, gates(t, "show"), `group/bad +never .*\ngroup/good +[0-9a-f]{8} +[\d-]{10} +1 +1\n`)
	wantMatch(t, gates(t, "run"), `^==> gate group/bad:`)
	wantMatch(t, gates(t, "run", "grou"), `there is no gate "grou"`)
}

func TestAChangedCheckoutIsNotRecorded(t *testing.T) {
	newCheckout(t)
	wantMatch(t, gates(t, "run", "commits"), `the checkout has moved`)
	wantMatch(t, gates(t, "run", "edits"), `passed, but the checkout has uncommitted changes`)
	wantMatch(t, gates(t, "run", "group/good"), `^the checkout has uncommitted changes:\n\?\? new.go\ncommit them`)
	wantRecorded(t)
}

func TestAGateWritesToTheRecordOfAnotherClone(t *testing.T) {
	newCheckout(t)
	other := filepath.Join(t.TempDir(), "passed.txt")
	wantMatch(t, gates(t, "-record", other, "run", "group/good"), `^open .*passed.txt: no such file`)

	testkit.Must(t, os.WriteFile(other, []byte("edits 01234567 2026-01-01 3\n"), 0o644))
	wantMatch(t, gates(t, "-record", other, "run", "group/good"), `commit `+regexp.QuoteMeta(other))
	wantMatch(t, gates(t, "-record", other, "show"), `\ngroup/good +[0-9a-f]{8} .*\nedits +01234567 `)
	wantRecorded(t)
}
