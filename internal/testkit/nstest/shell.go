package nstest

import (
	"os/exec"
	"testing"
)

// Shell runs a script inside the namespace, as an administrator would, and returns its output. The script must succeed.
func (n *NS) Shell(t testing.TB, script string) string {
	t.Helper()
	var out []byte
	err := n.Do(func() (err error) {
		out, err = exec.Command("sh", "-ec", script).CombinedOutput()
		return err
	})
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
