package cli

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
)

// lookalikes are code spans that look like a command or flag of holt, each with what it is instead.
var lookalikes = map[string]string{
	"--kube-reserved":               "a flag of the kubelet",
	"--terminated-pod-gc-threshold": "a flag of kube-controller-manager",
	"--iidfile":                     "a flag of docker build",
	"holt pods":                     "the comment of firewall rules",
}

func TestPagesNameRealCommands(t *testing.T) {
	repository := os.DirFS("..")
	pages := 0
	err := fs.WalkDir(repository, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (name == "bin" || d.Name() == "node_modules" || name != "." && d.Name()[0] == '.'):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".md"):
			return nil
		}
		pages++
		page, err := fs.ReadFile(repository, name)
		for _, unknown := range unknownCommands(string(page)) {
			t.Errorf("%s: there is no %s; correct the page, or add to lookalikes", name, unknown)
		}
		return err
	})
	if err != nil || pages == 0 {
		t.Fatalf("read %d pages: %v", pages, err)
	}
}

func TestUnknownCommandsAreFound(t *testing.T) {
	page := "`holt member fly`, `holt why pod/a -n b -z`, `--no-such=1`, `--min-voters`, `holt`, `holt host\nswim`.\n" +
		"```sh\nbin/holt server --bind a \\\n  --node-count=2  # holt dive\nholt keys export | grep --color holt\n" +
		"x=$(sudo holt token make)\nnft list table ip holt now\nholt up --help\n```\n```\nholt in a drawing\n```\n"
	want := []string{"--no-such", "holt host swim", "holt member fly", "holt server --node-count", "holt token make", "holt why -z"}
	if diff := cmp.Diff(want, slices.Sorted(slices.Values(unknownCommands(page)))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

var (
	codeInPage  = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|`([^`]+)`")
	holtInCode  = regexp.MustCompile(`(?m)(?:^|[|;&(]|sudo) *(?:\S*bin/)?holt ([^\n#|;&)]*)`)
	flagWord    = regexp.MustCompile(`^(?:--([a-z][a-z0-9-]*)|-([a-z]))(?:[= ]|$)`)
	commandWord = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// unknownCommands returns the commands and flags that holt lacks, of a page's shell blocks and code spans.
func unknownCommands(page string) []string {
	var unknown []string
	root := newRoot()
	root.InitDefaultCompletionCmd()
	for _, match := range codeInPage.FindAllStringSubmatch(page, -1) {
		language := match[1]
		block := match[2]
		span := match[3]
		code := strings.ReplaceAll(span, "\n", " ")
		if lookalikes[code] != "" {
			continue
		}
		if language == "sh" {
			code = strings.ReplaceAll(block, "\\\n", " ")
		}
		if f := flagWord.FindStringSubmatch(code); f != nil && f[1] != "" && !anyCommandHas(root, f[1]) {
			unknown = append(unknown, "--"+f[1])
		}
		for _, call := range holtInCode.FindAllStringSubmatch(code, -1) {
			unknown = append(unknown, unknownArguments(root, strings.Fields(call[1]))...)
		}
	}
	return unknown
}

func unknownArguments(root *cobra.Command, args []string) []string {
	cmd, rest, _ := root.Find(args) // an unknown command stays in rest
	if cmd.DisableFlagParsing {     // the arguments are kubectl's
		return nil
	}
	if cmd.HasSubCommands() && len(rest) > 0 && commandWord.MatchString(rest[0]) {
		return []string{cmd.CommandPath() + " " + rest[0]}
	}
	cmd.InitDefaultHelpFlag() // also brings in the flags of the parents
	var unknown []string
	for _, word := range rest {
		if f := flagWord.FindStringSubmatch(word); f != nil && cmd.Flag(f[1]) == nil && cmd.Flags().ShorthandLookup(f[2]) == nil {
			unknown = append(unknown, cmd.CommandPath()+" "+strings.TrimSuffix(f[0], "="))
		}
	}
	return unknown
}

func anyCommandHas(cmd *cobra.Command, flag string) bool {
	cmd.InitDefaultHelpFlag()
	return cmd.Flag(flag) != nil || slices.ContainsFunc(cmd.Commands(), func(sub *cobra.Command) bool { return anyCommandHas(sub, flag) })
}
