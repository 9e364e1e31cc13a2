//go:build unix

package shellword_test

import (
	"os/exec"
	"testing"

	"github.com/holt-project/holt/internal/shellword"
)

func TestAShellReadsAQuotedWordBack(t *testing.T) {
	for _, word := range []string{"", "plain", "two words", "it's", `"a" \b`, "$HOME", "`echo a`", "~", "#a", "/*", "a\nb", "ü"} {
		out, err := exec.CommandContext(t.Context(), "sh", "-c", "printf '[%s]' first "+shellword.Quote(word)).Output()
		if err != nil || string(out) != "[first]["+word+"]" {
			t.Errorf("%q came back as %q: %v", word, out, err)
		}
	}
}

func TestAPlainWordGetsNoQuotes(t *testing.T) {
	const path = "/var/lib/holt/server-1/admin.kubeconfig"
	if got := shellword.Quote(path); got != path {
		t.Errorf("got %s", got)
	}
}
