//go:build !linux

package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// make clients runs these tests on Linux, with the files that a client has.

func runClient(args string) (string, error) {
	var out strings.Builder
	root := newRoot()
	root.SetOut(&out)
	root.SetArgs(strings.Fields(args))
	err := root.Execute()
	return out.String(), err
}

func TestClientNamesWhatNeedsLinux(t *testing.T) {
	for _, command := range []string{"check", "server", "up", "image", "snapshot drill"} {
		if _, err := runClient(command + " --any flag"); !strings.HasPrefix(fmt.Sprint(err), "holt "+command+" needs Linux: run it on") {
			t.Errorf("holt %s: %v", command, err)
		}
	}
	help, err := runClient("--help")
	if err != nil || !strings.Contains(help, "\n  status ") || strings.Contains(help, "\n  reset ") || strings.Contains(help, "local cluster") {
		t.Errorf("the help must list exactly the commands that work: %v\n%s", err, help)
	}
}

func TestClientInstallsOnlyOverSSH(t *testing.T) {
	for args, want := range map[string]string{
		"install": "missing flag --ssh",
		"install --ssh a --user ann --tls-san a.example --tls-san B --pod-encryption always": `invalid --tls-san "B"`,
	} {
		if _, err := runClient(args); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("holt %s: %v", args, err)
		}
	}
}

func TestClientLooksInTheHomeFolder(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("KUBECONFIG", "")
	if _, err := runClient("status"); !strings.Contains(fmt.Sprint(err), "no kubeconfig "+filepath.Join(home, ".kube", "config")) {
		t.Error(err)
	}
}
