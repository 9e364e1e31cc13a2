package cli

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAlertsCommands(t *testing.T) {
	const settings = `{"cluster": "prod", "silences": [{"namespace": "shop", "until": "2027-01-02T03:00:00Z"}], "receivers": [
		{"name": "ntfy", "kind": "ntfy", "host": "ntfy.sh", "open": 2, "error": "it is down", "failingSince": "2027-01-02T01:00:00Z"}]}`
	requests := make(chan string, 1)
	url, caFile := startServer(t, "one", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		path, isAlerts := strings.CutPrefix(r.URL.Path, holtapi.PathAlerts)
		if r.URL.Path == "/api/v1/namespaces/typo" {
			http.NotFound(w, r)
		}
		if !isAlerts {
			return
		}
		body, _ := io.ReadAll(r.Body) // a short body fails the comparison
		requests <- strings.TrimSpace(r.Method + " " + path + " " + string(body))
		switch {
		case path == "/add", path == "/remove":
			fmt.Fprint(w, `{"name": "ntfy", "kind": "ntfy", "host": "ntfy.sh"}`)
		case path == "/test":
			fmt.Fprint(w, `[{"name": "ntfy"}, {"name": "mail", "error": "it is down"}]`)
		default:
			fmt.Fprint(w, settings)
		}
	}))
	t.Chdir(t.TempDir())
	testkit.Must(t, os.WriteFile("url.txt", []byte(" https://a.example/hush\r\n"), 0o600))
	kubeconfig := filepath.Join(t.TempDir(), "config")
	testkit.Must(t, os.WriteFile(kubeconfig, fmt.Appendf(nil, `{current-context: one, users: [{name: ann, user: {token: secret}}],
  contexts: [{name: one, context: {cluster: one, user: ann, namespace: blog}}],
  clusters: [{name: one, cluster: {server: %q, certificate-authority: %q}}]}`, url, caFile), 0o600))
	t.Setenv("KUBECONFIG", kubeconfig)

	for _, c := range []struct{ args, request, want string }{
		{"add https://a.example/hush", `POST /add {"url":"https://a.example/hush"}`, "run: holt alerts test ntfy"},
		{"add --url-file url.txt --name team -n a,b --details --cluster-name prod",
			`POST /add {"url":"https://a.example/hush","name":"team","namespaces":["a","b"],"details":true,"cluster":"prod"}`, "added"},
		{"heartbeat --url-file url.txt", `POST /heartbeat {"url":"https://a.example/hush"}`, "every minute"},
		{"list", "GET", "ntfy   ntfy   ntfy.sh   all          no        2      failing since 2027-01-02T01:00:00Z: it is down"},
		{"list -o json", "GET", `"open": 2`},
		{"test", "POST /test {}", "ntfy: sent\nmail: it is down\nthe test failed for mail"},
		{"remove ntfy", `POST /remove {"name":"ntfy"}`, "removed ntfy"},
		{"silence 1d -n shop", `POST /silence {"namespaces":["shop"],"seconds":86400}`, "namespace shop are silenced until 2027-01-02T03:00:00Z"},
		{"unsilence", "POST /unsilence {}", "silenced"},
		{"add", "", "missing argument URL"},
		{"add https://a.example/ hush", "", "single quotes"},
		{"add https://a.example/hush --url-file url.txt", "", "either a URL or --url-file"},
		{"add --url-file https://a.example/hush", "", "the name of a file"},
		{"add --url-file " + os.DevNull, "", "is empty"},
		{"add https://a.example/hush --namespace=", "", "--namespace must not be empty"},
		{"silence 1h --namespace=", "", "--namespace must not be empty"},
		{"unsilence -n shop,", "", "--namespace must not be empty"},
		{"add https://a.example/hush -n typo", `POST /add {"url":"https://a.example/hush","namespaces":["typo"]}`, "namespace typo does not exist"},
		{"silence 1s -n typo", `POST /silence {"namespaces":["typo"],"seconds":1}`, "namespace typo does not exist"},
		{"silence soon", "", "use a duration"},
	} {
		out, err := holt(strings.Fields("alerts " + c.args)...)
		if err != nil {
			out += err.Error()
		}
		request := ""
		if len(requests) > 0 {
			request = <-requests
		}
		if request != c.request || !strings.Contains(out, c.want) || strings.Contains(out, "hush") {
			t.Errorf("holt alerts %s sent %s and printed:\n%s", c.args, request, out)
		}
	}
}

func TestTheURLOfAReceiverMayComeFromStandardInput(t *testing.T) {
	cmd := newAlertsAdd()
	cmd.SetContext(t.Context())
	cmd.SetIn(strings.NewReader("https://a.example/hush"))
	if got, err := new(secretURL).read(cmd, []string{"-"}); got != "https://a.example/hush" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
}
