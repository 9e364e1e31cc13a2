package cli

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/contract/cluster/jointoken"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

// useHandler points KUBECONFIG to a server with this handler. The context's namespace is shop.
func useHandler(t *testing.T, handler http.HandlerFunc) {
	t.Helper()
	server, caFile := startServer(t, "one", handler)
	file := filepath.Join(t.TempDir(), "config")
	content := fmt.Sprintf(`
current-context: one
users: [{name: ann, user: {token: secret}}]
contexts: [{name: one, context: {cluster: one, user: ann, namespace: shop}}]
clusters: [{name: one, cluster: {server: %q, certificate-authority: %q}}]
`, server, caFile)
	testkit.Must(t, os.WriteFile(file, []byte(content), 0o600))
	t.Setenv("KUBECONFIG", file)
}

func answerError(w http.ResponseWriter, err *apierrors.StatusError) {
	status := err.Status()
	status.Kind = "Status"
	status.APIVersion = "v1"
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(status.Code))
	_ = json.NewEncoder(w).Encode(status)
}

func TestLongCommandsExplainAnUnreachableCluster(t *testing.T) {
	file, downURL := useFakeClusters(t)
	t.Chdir(t.TempDir())
	testkit.Must(t, os.WriteFile("compose.yaml", []byte("name: shop\nservices: {web: {image: nginx}}"), 0o600))
	for _, line := range []string{
		"push image.tar", "deploy --yes", "snapshot save backup", "kubeconfig --user ann", "revoke user/ann", "history",
		"rotate all", "snapshot restore backup --yes",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		var out strings.Builder
		err := execute(ctx, strings.Fields(line+" --context down"), &out, &out)
		cancel()
		for _, want := range []string{"cannot reach the cluster at " + downURL, `context "down" in ` + file, "Check that the servers"} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("holt %s: %q is missing from: %v", line, want, err)
			}
		}
		if strings.Contains(out.String(), "trying") || strings.Contains(out.String(), "waiting") {
			t.Errorf("holt %s retries:\n%s", line, &out)
		}
	}
}

func TestAnOutageIsExplainedOnce(t *testing.T) {
	server, caFile := startServer(t, "one", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		answerError(w, apierrors.NewServiceUnavailable("this server has no leader"))
	}))
	authority, err := os.ReadFile(caFile)
	testkit.Must(t, err)
	_, downURL := useFakeClusters(t)
	file := filepath.Join(t.TempDir(), "config")
	content := fmt.Sprintf(`
current-context: holt
users: [{name: ann, user: {token: secret}}]
contexts: [{name: holt, context: {cluster: holt, user: ann}}, {name: holt-2, context: {cluster: holt-2, user: ann}}]
clusters:
- {name: holt, cluster: {server: %[1]q, certificate-authority-data: %[3]q}}
- {name: holt-2, cluster: {server: %[2]q, certificate-authority-data: %[3]q}}
`, downURL, server, base64.StdEncoding.EncodeToString(authority))
	testkit.Must(t, os.WriteFile(file, []byte(content), 0o600))
	for _, line := range []string{"console --link", "tail web"} {
		if _, err := holt(strings.Fields(line + " --kubeconfig " + file)...); fmt.Sprint(err) != "this server has no leader" {
			t.Errorf("holt %s: %v", line, err)
		}
	}
}

func TestKeysDropWarnsAboutBackups(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	const want = "restored only with an older export of the key ring"
	var stdout, stderr strings.Builder
	testkit.Must(t, execute(t.Context(), []string{"keys", "drop", "abc"}, &stdout, &stderr))
	if stdout.String() != "key abc is dropped\n" || !strings.Contains(stderr.String(), want) {
		t.Errorf("stdout: %q\nstderr: %q", &stdout, &stderr)
	}
	if help, err := holt("keys", "drop", "--help"); err != nil || !strings.Contains(help, want) {
		t.Errorf("%v\n%s", err, help)
	}
}

func TestChangesAreReportedAsJSON(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "secrets":
			fmt.Fprint(w, `{"items":[{"metadata":{"name":"`+jointoken.NamePrefix+`a1b2c3d4"}}]}`)
		case jointoken.NamePrefix + "a1b2c3d4":
			answerError(w, apierrors.NewNotFound(secrets.GroupResource(), path.Base(r.URL.Path)))
		default:
			fmt.Fprint(w, "{}")
		}
	})
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"revoke user/ann":           `{"kind":"user","name":"ann","secret":"` + usernames.RevocationSecret("ann").Name + `"}`,
		"token revoke a1b2c3d4":     `{"id":"a1b2c3d4"}`,
		"keys drop abc":             `{"id":"abc"}`,
		"member remove server-3":    `{"name":"server-3"}`,
		"snapshot restore-images .": `{"images":0,"copiedFiles":0,"copiedBytes":0}`,
	} {
		var stdout, stderr strings.Builder
		err := execute(t.Context(), strings.Fields(line+" -o json"), &stdout, &stderr)
		got := strings.Join(strings.Fields(stdout.String()), "")
		if err != nil || got != want {
			t.Errorf("holt %s -o json: got %s, %v; want %s", line, got, err, want)
		}
	}
}

func TestJSONEscapesControlCharacters(t *testing.T) {
	const text = controlText + "\\\x7f\u0080\u009f\u00a0é\u202e"
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		var answer any = holtapi.Diagnosis{State: text}
		if r.URL.Path == holtapi.PathLogs {
			answer = holtapi.LogBatch{Lines: []holtapi.LogLine{{Text: text}}, Last: true}
		}
		_ = json.NewEncoder(w).Encode(answer)
	})
	for line, key := range map[string]string{"why pod/web": "state", "tail web": "text"} {
		out, err := holt(strings.Fields(line + " -o json")...)
		testkit.Must(t, err)
		var report map[string]any
		testkit.Must(t, json.Unmarshal([]byte(out), &report))
		if strings.ContainsAny(out, "\x1b\x7f\u0080\u009b\u009f\u202e") || report[key] != text {
			t.Errorf("holt %s -o json: %q", line, out)
		}
	}
}

func TestTokenListIsIndented(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"items":[{"metadata":{"name":"holt-token-abcdef"}}]}`)
	})
	if out, err := holt("token", "list", "-o", "json"); err != nil || !strings.HasPrefix(out, "[\n  {\n") {
		t.Errorf("%q, %v", out, err)
	}
}

func TestWhyShowsTheNamespaceOfAMissingObject(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		answerError(w, apierrors.NewNotFound(schema.GroupResource{Resource: r.URL.Query().Get("kind") + "s"}, "x"))
	})
	for line, want := range map[string]string{
		"why pod/x":         `pods "x" not found in the namespace "shop"; to select another namespace, use -n`,
		"why pod/x -n blog": `pods "x" not found in the namespace "blog"; to select another namespace, use -n`,
		"why node/x":        `nodes "x" not found`,
	} {
		if _, err := holt(strings.Fields(line)...); fmt.Sprint(err) != want {
			t.Errorf("holt %s: got %v, want %s", line, err, want)
		}
	}
}

func TestKubeconfigWithoutUserIsAUsageError(t *testing.T) {
	if _, err := holt("kubeconfig"); !strings.HasPrefix(fmt.Sprint(err), "missing flag --user NAME\nUsage: holt kubeconfig") {
		t.Errorf("got %v", err)
	}
}

func TestUserOfOneNamespaceGetsHelp(t *testing.T) {
	useHandler(t, func(w http.ResponseWriter, r *http.Request) {
		resource := schema.GroupResource{Resource: path.Base(r.URL.Path)}
		answerError(w, apierrors.NewForbidden(resource, "", errors.New("ann cannot list it at the cluster scope")))
	})
	for line, want := range map[string]string{"why -n ": "shop", "why -n b": ""} {
		if got := completions(t, line); got != want {
			t.Errorf("holt %s<Tab>: got %q, want %q", line, got, want)
		}
	}
	for line, want := range map[string]string{"volume list": "holt get pvc -n shop", "volume list -n blog": "holt get pvc -n blog"} {
		if _, err := holt(strings.Fields(line)...); !apierrors.IsForbidden(err) || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("holt %s: got %v, want %s", line, err, want)
		}
	}
}
