package cli

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/testkit"
)

// modeAfter runs a command with its output redirected to a file that everyone can read, and returns the file's mode.
func modeAfter(t *testing.T, command string) os.FileMode {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "output"))
	testkit.Must(t, err)
	defer file.Close()
	testkit.Must(t, file.Chmod(0o644))
	t.Logf("holt %s: %v", command, execute(t.Context(), strings.Fields(command), file, io.Discard))
	info, err := file.Stat()
	testkit.Must(t, err)
	return info.Mode().Perm()
}

// The server rejects every request, so a file is only private if the command protects it before it has the secret.
func TestSecretsAreRedirectedToPrivateFiles(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) { answerError(w, apierrors.NewBadRequest("no")) })
	dir := t.TempDir()
	manifest := filepath.Join(dir, "secret.yaml")
	testkit.Must(t, os.WriteFile(manifest, []byte("{apiVersion: v1, kind: Secret, metadata: {name: db}}"), 0o600))

	for _, command := range []string{
		"keys export", "token create", "token create -o json", "kubeconfig --user ann", "console", "console --link",
		"volume export data -", "volume dump data", "deploy --print --name shop " + manifest,
	} {
		if mode := modeAfter(t, command); mode != 0o600 {
			t.Errorf("holt %s leaves its output with mode %o", command, mode)
		}
	}
	for _, command := range []string{"token list", "kubeconfig --user ann --file " + dir + "/new", "volume export data " + dir + "/new"} {
		if mode := modeAfter(t, command); mode != 0o644 {
			t.Errorf("holt %s prints no secret, but gives its output mode %o", command, mode)
		}
	}
}
