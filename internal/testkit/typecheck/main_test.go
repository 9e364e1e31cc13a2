package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/testkit"
)

func TestACallThatOnlyLinuxHasIsFound(t *testing.T) {
	t.Chdir(t.TempDir())
	testkit.Must(t, os.Mkdir("inner", 0o755))
	for name, content := range map[string]string{
		"go.mod":         "module sample\n\ngo 1.26\n",
		"main.go":        `package main; import "sample/inner"; func main() { inner.Do() }`,
		"inner/inner.go": `package inner; import "syscall"; func Do() { syscall.Gettid() }`,
	} {
		testkit.Must(t, os.WriteFile(name, []byte(content), 0o644))
	}
	testkit.Must(t, check(".", "linux/arm64"))
	for _, platform := range []string{"darwin/arm64", "windows/amd64"} {
		if err := check(".", platform); !strings.Contains(fmt.Sprint(err), "undefined: syscall.Gettid") {
			t.Errorf("%s: got %v, want an error about syscall.Gettid", platform, err)
		}
	}
}
