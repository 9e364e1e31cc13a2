package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/testkit"
)

// useForbiddingCluster points KUBECONFIG to a server that answers every request with Forbidden, and returns that file.
// If isAdmin is set, the server says that the user has all rights.
func useForbiddingCluster(t *testing.T, reason string, isAdmin bool) string {
	t.Helper()
	status := apierrors.NewForbidden(schema.GroupResource{Resource: "nodes"}, "", errors.New(reason)).ErrStatus
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	url, caFile := startServer(t, "one", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/selfsubjectaccessreviews") {
			_, _ = fmt.Fprintf(w, `{"status": {"allowed": %t}}`, isAdmin)
			return
		}
		w.WriteHeader(http.StatusForbidden)
		_ = json.NewEncoder(w).Encode(status)
	}))
	file := filepath.Join(t.TempDir(), "config")
	content := fmt.Sprintf(`
current-context: one
users: [{name: ann, user: {token: secret}}]
contexts: [{name: one, context: {cluster: one, user: ann}}]
clusters: [{name: one, cluster: {server: %q, certificate-authority: %q}}]
`, url, caFile)
	testkit.Must(t, os.WriteFile(file, []byte(content), 0o600))
	t.Setenv("KUBECONFIG", file)
	return file
}

func TestMissingRightsAreExplained(t *testing.T) {
	file := useForbiddingCluster(t, `User "ann" cannot get resource "nodes" in API group "" at the cluster scope`, false)
	t.Chdir(t.TempDir())
	testkit.Must(t, os.WriteFile("input", nil, 0o600))
	for needs, lines := range map[string][]string{
		"needs the role cluster-admin": {"volume move data --to a", "volume move --all --from a --to b",
			"volume export data output", "volume export --snapshot data output", "volume import data input", "volume promote data",
			"volume adopt v", "volume discard v", "volume trash", "volume trash empty", "volume install-snapshots"},
		"needs a server's admin.kubeconfig": {"volume trash on", "volume trash off", "snapshot save output", "snapshot list",
			"snapshot restore input --yes", "snapshot restore input --from-server a", "snapshot restore-images .",
			"keys list", "keys rotate", "keys drop 1", "keys export"},
	} {
		for _, line := range lines {
			_, err := holt(strings.Fields(line)...)
			for _, want := range []string{`User "ann" cannot`, needs, file, "Ask a cluster administrator", "--kubeconfig"} {
				if !strings.Contains(fmt.Sprint(err), want) {
					t.Errorf("holt %s: %q is missing from: %v", line, want, err)
					break
				}
			}
		}
	}
	if left, err := filepath.Glob("output*"); err != nil || len(left) > 0 {
		t.Errorf("the commands have left %v (%v)", left, err)
	}
}

func TestAQuotaIsNotTakenForAMissingRight(t *testing.T) {
	useForbiddingCluster(t, "exceeded quota: storage", true)
	_, err := holt("volume", "adopt", "v")
	if !strings.HasSuffix(fmt.Sprint(err), "exceeded quota: storage") {
		t.Errorf("got %v", err)
	}
}

func TestTheCommandsForBackupsDoNotAskForAnAdministrator(t *testing.T) {
	useForbiddingCluster(t, `User "ann" cannot list resource "persistentvolumeclaims"`, false)
	for _, command := range []string{"backup", "backups", "restore", "dump"} {
		_, err := holt("volume", command, "data")
		if !apierrors.IsForbidden(err) || strings.Contains(err.Error(), "cluster-admin") {
			t.Errorf("holt volume %s: got %v", command, err)
		}
	}
}
