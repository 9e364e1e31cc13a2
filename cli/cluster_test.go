package cli

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/join"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
)

// controlText would clear the screen, once with ESC [ and once with the single character CSI.
const controlText = "\x1b[2J\u009b2J"

// startFakeServer starts a server whose answers contain its name, and returns its URL and the file of its CA.
func startFakeServer(t *testing.T, name string) (url, caFile string) {
	t.Helper()
	answer := func(w http.ResponseWriter, value any) { _ = json.NewEncoder(w).Encode(value) }
	mux := http.NewServeMux()
	mux.HandleFunc(holtapi.PathDiagnosis, func(w http.ResponseWriter, r *http.Request) {
		query := r.URL.Query()
		answer(w, holtapi.Diagnosis{Object: name, Namespace: query.Get("namespace"), State: controlText})
	})
	mux.HandleFunc(holtapi.PathLogs, func(w http.ResponseWriter, r *http.Request) {
		answer(w, holtapi.LogBatch{Lines: []holtapi.LogLine{{Text: r.URL.Query().Get("app")}}, Last: true})
	})
	mux.HandleFunc(join.PathMembers, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"leader":%q,"members":[{"name":%[1]q,"address":"\u001b[2J"}]}`, name)
	})
	mux.HandleFunc(holtapi.PathKeys, func(w http.ResponseWriter, _ *http.Request) {
		answer(w, holtapi.KeyReport{Keys: holtapi.KeyListing{{ID: name + "-key"}}})
	})
	list := func(w http.ResponseWriter, r *http.Request) {
		namespace := r.PathValue("namespace")
		if namespace == "silent" {
			<-r.Context().Done()
		}
		fmt.Fprintf(w, `{"items":[{"metadata":{"name":"%s-%s-%s"}}]}`, name, namespace, r.PathValue("resource"))
	}
	mux.HandleFunc("/api/v1/{resource}", list)
	mux.HandleFunc("/api/v1/namespaces/{namespace}/{resource}", list)
	mux.HandleFunc("/apis/apps/v1/namespaces/{namespace}/{resource}", list)
	return startServer(t, name, mux)
}

// startServer serves the handler with the certificate of a Holt server, and returns its URL and the file of its CA.
func startServer(t *testing.T, name string, handler http.Handler) (url, caFile string) {
	t.Helper()
	authority, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := authority.Issue(pki.Subject{User: name, Groups: []string{pki.ServersGroup}, IPs: []net.IP{{127, 0, 0, 1}}}, time.Now())
	testkit.Must(t, err)
	server := httptest.NewUnstartedServer(handler)
	server.TLS, err = pki.Identity{Pair: pair, AuthorityPEM: authority.CertPEM}.ServerTLS()
	testkit.Must(t, err)
	server.StartTLS()
	t.Cleanup(server.Close)
	caFile = filepath.Join(t.TempDir(), "ca.pem")
	testkit.Must(t, os.WriteFile(caFile, authority.CertPEM, 0o600))
	return server.URL, caFile
}

// useFakeClusters points KUBECONFIG to a file with the contexts "one" (current, with the namespace shop), "two" and
// "down". It returns that file, and the URL of the stopped server that "down" points to.
func useFakeClusters(t *testing.T) (file, downURL string) {
	t.Helper()
	oneURL, oneCA := startFakeServer(t, "one")
	twoURL, twoCA := startFakeServer(t, "two")
	down := httptest.NewTLSServer(nil)
	down.Close()
	file = filepath.Join(t.TempDir(), "config")
	content := fmt.Sprintf(`
current-context: one
users: [{name: ann, user: {token: secret}}]
contexts:
- {name: one, context: {cluster: one, user: ann, namespace: shop}}
- {name: two, context: {cluster: two, user: ann}}
- {name: down, context: {cluster: down, user: ann}}
clusters:
- {name: one, cluster: {server: %q, certificate-authority: %q}}
- {name: two, cluster: {server: %q, certificate-authority: %q}}
- {name: down, cluster: {server: %q}}
`, oneURL, oneCA, twoURL, twoCA, down.URL)
	testkit.Must(t, os.WriteFile(file, []byte(content), 0o600))
	t.Setenv("KUBECONFIG", file)
	return file, down.URL
}

func TestCommandsFollowTheContext(t *testing.T) {
	useFakeClusters(t)
	for line, want := range map[string]string{
		"why pod/web":                         "one in shop:",
		"why pod/web -n blog":                 "one in blog:",
		"why pod/web --context two":           "two in default:",
		"tail web":                            "shop/pod/web",
		"tail web --context two --since 1d":   "default/pod/web",
		"member ls --context two":             "\ntwo ",
		"member --context two list":           "\ntwo ",
		"keys ls --context two":               "two-key",
		"keys list --context three":           `has no context "three"; available contexts: down, one, two`,
		"rotate --context three":              `has no context "three"`,
		"kubeconfig --user a --context three": `has no context "three"`,
	} {
		out, err := holt(strings.Fields(line)...)
		if !strings.Contains(fmt.Sprint(out, err), want) {
			t.Errorf("holt %s: got %q, %v; want %q", line, out, err, want)
		}
	}
}

func TestReportsAsJSON(t *testing.T) {
	useFakeClusters(t)
	for line, key := range map[string]string{
		"version": "version", "why pod/web": "object", "tail web": "text", "member list": "members", "keys list": "keys",
	} {
		out, err := holt(strings.Fields(line + " -o json")...)
		testkit.Must(t, err)
		var report map[string]any
		if err := json.Unmarshal([]byte(out), &report); err != nil || report[key] == nil {
			t.Errorf("holt %s -o json lacks %q: %v\n%s", line, key, err, out)
		}
	}
}

func TestTextIsFilteredButJSONIsNot(t *testing.T) {
	useFakeClusters(t)
	for _, line := range []string{"why pod/web", "member list"} {
		out, err := holt(strings.Fields(line)...)
		if err != nil || strings.ContainsAny(out, "\x1b\u009b") || !strings.Contains(out, "\uFFFD[2J") {
			t.Errorf("holt %s: %q, %v", line, out, err)
		}
	}
	out, err := holt("why", "pod/web", "-o", "json")
	testkit.Must(t, err)
	var diagnosis holtapi.Diagnosis
	testkit.Must(t, json.Unmarshal([]byte(out), &diagnosis))
	if diagnosis.State != controlText {
		t.Errorf("the JSON has the state %q", diagnosis.State)
	}
}

func TestUnreachableClusterIsExplained(t *testing.T) {
	file, downURL := useFakeClusters(t)
	for line, origin := range map[string]string{
		"status":                          "set by KUBECONFIG",
		"why pod/web":                     "set by KUBECONFIG",
		"volume list":                     "set by KUBECONFIG",
		"token list --kubeconfig " + file: "set by --kubeconfig",
	} {
		_, err := holt(strings.Fields(line + " --context down")...)
		for _, want := range []string{"cannot reach the cluster at " + downURL, `context "down" in ` + file, origin, "Check that the servers"} {
			if !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("holt %s: %q is missing from: %v", line, want, err)
			}
		}
	}
}

// completions returns what the shell would offer for the last word of the line.
func completions(t *testing.T, line string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	testkit.Must(t, execute(t.Context(), strings.Split("__completeNoDesc "+line, " "), &stdout, &stderr))
	if !strings.HasPrefix(stderr.String(), "Completion ended") { // cobra always prints this line, and the scripts discard it
		t.Errorf("holt %s: completion printed %q", line, &stderr)
	}
	words := strings.Fields(stdout.String())
	return strings.Join(words[:len(words)-1], " ") // the last line is the directive
}

func TestCompletion(t *testing.T) {
	useFakeClusters(t)
	for line, want := range map[string]string{
		"status --context ":           "down one two",
		"member list --context t":     "two",
		"why -n ":                     "one--namespaces",
		"why dep":                     "deployment/",
		"why deploy/":                 "deploy/one-shop-deployments",
		"why deploy/x":                "",
		"history -n blog pods ":       "one-blog-pods",
		"why --context two node/":     "node/two--nodes",
		"tail o":                      "one-shop-pods",
		"volume export ":              "one-shop-persistentvolumeclaims",
		"volume move data --to ":      "one--nodes",
		"member remove ":              "one",
		"keys drop ":                  "one-key",
		"revoke node/":                "node/one--nodes",
		"why --context down pod/":     "",
		"why --context missing pod/":  "",
		"why --kubeconfig /none pod/": "",
	} {
		if got := completions(t, line); got != want {
			t.Errorf("holt %s<Tab>: got %q, want %q", line, got, want)
		}
	}
}

func TestCompletionGivesUpOnASilentServer(t *testing.T) {
	testkit.Slow(t)
	useFakeClusters(t)
	began := time.Now()
	got := completions(t, "why -n silent pod/")
	if took := time.Since(began); got != "" || took > 3*completionTimeout {
		t.Errorf("got %q after %s", got, took)
	}
}
