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
		setsFile:   "words group/good\nrelease group/g*\nrelease edits\n",
		pathsFile:  "e2e/gates\ndocs/run.md words\n*.md\nmapped edits\n",
		"Makefile": "good:\n\t[ '$(WORDS)' = 'a b' ] && [ -z '$(STEPS)' ]\nbad:\n\tfalse\nedits:\n\ttouch new.go\n" +
			"commits:\n\tgit commit --allow-empty -m more\n",
	} {
		writeFile(t, name, content)
	}
	runGit(t, "init", "config user.name test", "config user.email test@example.com", "config commit.gpgsign false", "add .", "commit -m first")
}

func writeFile(t *testing.T, name, content string) {
	t.Helper()
	testkit.Must(t, os.MkdirAll(filepath.Dir(name), 0o755))
	testkit.Must(t, os.WriteFile(name, []byte(content), 0o644))
}

func runGit(t *testing.T, commands ...string) {
	t.Helper()
	for _, command := range commands {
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

	runGit(t, "commit --all -m record")
	wantMatch(t, gates(t, "show"), `group/bad +- +never .*\ngroup/good +yes +[0-9a-f]{8} +[\d-]{10} +1 +1 +no\n`)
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
	wantMatch(t, gates(t, "-record", other, "show"), `\ngroup/good +yes +[0-9a-f]{8} .*\nedits +yes +01234567 .* unknown, because`)
	wantRecorded(t)
}

func TestASetRunsTheGatesOfAllItsLines(t *testing.T) {
	newCheckout(t)
	wantMatch(t, gates(t, "run", "release"), `(?s)^==> gate group/good:.*==> gate edits:.*failed: edits$`)
	wantRecorded(t, "group/good")

	writeFile(t, setsFile, "release gone\n")
	wantMatch(t, gates(t, "show"), `sets.txt: there is no gate "gone"`)
}

func TestShowSaysWhetherChangesAffectAGate(t *testing.T) {
	for _, c := range []struct {
		changed []string
		want    string
		due     int
	}{
		{[]string{"docs/other.md", "mapped/a.go"}, "no", 3},
		{[]string{"docs/run.md", "docs/other.md"}, "by docs/run.md", 4},
		{[]string{"mapped-not/a.go", "unmapped.go"}, "by mapped-not/a.go and 1 more", 4},
	} {
		t.Run(c.want, func(t *testing.T) {
			newCheckout(t)
			gates(t, "run", "group/good")
			for _, file := range c.changed {
				writeFile(t, file, "new")
			}
			runGit(t, "add .", "commit -m change")
			shown := gates(t, "show")
			wantMatch(t, shown, `\ngroup/good .* `+c.want+`\n`)
			wantMatch(t, shown, fmt.Sprintf(`\n%d of 4 gates are affected`, c.due))
		})
	}
}

func TestAMovedFileAffectsTheGatesOfItsOldPath(t *testing.T) {
	newCheckout(t)
	writeFile(t, "docs/run.md", "commands")
	runGit(t, "add .", "commit -m page")
	gates(t, "run", "group/good")
	runGit(t, "mv docs/run.md docs/other.md")
	wantMatch(t, gates(t, "show"), `\ngroup/good .* by docs/run.md\n`)
}
