package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
)

// typedPage is a page of docs/, with a folder in which its commands reach a cluster.
type typedPage struct {
	t         *testing.T
	text, dir string
}

func openPage(t *testing.T, c *harness.Cluster, file string) typedPage {
	t.Helper()
	dir := t.TempDir()
	for name, target := range map[string]string{"kubectl": programs.Kubectl, "holt": programs.Holt, "examples": programs.Examples} {
		testkit.Must(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "variables"), fmt.Appendf(nil, "KUBECONFIG='%s' PATH=$PWD:$PATH\n", c.Local.Kubeconfig()), 0o600))
	page := readPage(t, file)
	page.dir = dir
	return page
}

// readPage returns a page that has only its text, for a test that needs a block before it has a cluster.
func readPage(t *testing.T, file string) typedPage {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("..", "docs", file))
	testkit.Must(t, err)
	return typedPage{t: t, text: string(text)}
}

// block returns the nth block of code in a language between a heading and the next one.
func (p typedPage) block(heading, language string, n int) string {
	p.t.Helper()
	_, section, _ := strings.Cut(p.text, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	blocks := strings.Split(section, "```"+language+"\n")[1:]
	if n >= len(blocks) {
		p.t.Fatalf("the page has %d blocks of %s under %q, want at least %d", len(blocks), language, heading, n+1)
	}
	code, _, _ := strings.Cut(blocks[n], "```")
	return code
}

// typeSection types the first commands under a heading, and wants the texts in their output. It leaves install.sh to e2e/vm.
func (p typedPage) typeSection(heading string, texts ...string) {
	p.t.Helper()
	_, section, _ := strings.Cut(p.text, "\n## "+heading+"\n")
	_, block, _ := strings.Cut(section, "```sh\n")
	block, _, found := strings.Cut(block, "```")
	if !found {
		p.t.Fatalf("the page has no commands under %q", heading)
	}
	var out string
	for command := range strings.Lines(block) {
		if !strings.HasPrefix(command, "./install.sh") {
			out += p.typeLine(strings.TrimSpace(command))
		}
	}
	for _, text := range texts {
		if !strings.Contains(out, text) {
			p.t.Errorf("the commands under %q do not print %q", heading, text)
		}
	}
}

// typeLine repeats a command until it succeeds, and returns the output of all attempts.
func (p typedPage) typeLine(command string) (all string) {
	p.t.Helper()
	testkit.Must(p.t, harness.AwaitCommand(within(p.t, 3*bound), command, func(ctx context.Context) error {
		out, err := typeCommand(ctx, p.dir, command)
		all += out
		return err
	}))
	p.t.Logf("$ %s\n%s", command, all)
	return all
}
