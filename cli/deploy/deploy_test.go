package deploy_test

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/holt-project/holt/cli/deploy"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
)

const note = "{apiVersion: v1, kind: ConfigMap, metadata: {name: note, namespace: a}}"

// enterProjects changes to a folder of projects, on a machine without an engine.
func enterProjects(t *testing.T) {
	files := fstest.MapFS{}
	for name, text := range map[string]string{
		"shop/compose.yaml":   `services: {web: {build: ., platform: "${PLATFORM:-}"}}`,
		"shop/Dockerfile":     "FROM scratch",
		"tags/compose.yaml":   `services: {cache: {image: redis}, web: {image: unreachable}}`,
		"arm.env":             "PLATFORM=linux/arm64",
		"notes/deep/a.yaml":   note,
		"notes/.github/a.yml": "on: push",
		"twice/a.yaml":        note,
		"twice/b.yaml":        note,
		"empty/README":        "",
		"number.yaml":         "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, labels: {version: 1}}}",
		"nameless.yaml":       "{apiVersion: v1, kind: ConfigMap}",
		"unknown.yaml":        "{apiVersion: v1, kind: Thing, metadata: {name: a}}",
	} {
		files[name] = &fstest.MapFile{Data: []byte("# a test\n" + text)}
	}
	t.Chdir(t.TempDir())
	t.Setenv("PATH", "")
	testkit.Must(t, os.CopyFS(".", files))
}

func TestPrintNeedsNoClusterAndNoEngine(t *testing.T) {
	enterProjects(t)
	for path, want := range map[string]string{"shop": "image: holt.local/shop/web:latest", "shop/compose.yaml": "namespace: shop", "notes": "name: note"} {
		p, err := deploy.Load(t.Context(), deploy.Source{Path: path})
		testkit.Must(t, err)
		var out strings.Builder
		if err := p.Print(&out); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("%s lacks %q: %v\n%s", path, want, err, &out)
		}
	}
}

// emptyCluster fails the test at any write. It copies the requests for plans to planned.
func emptyCluster(t *testing.T, platforms string, planned *os.File) *client.Client {
	kinds := map[string]string{"/api/v1": "Secret ConfigMap Service Namespace PersistentVolumeClaim", "/apis/apps/v1": "Deployment", "/apis/networking.k8s.io/v1": "NetworkPolicy"}
	isCollection := regexp.MustCompile(`/v1(/namespaces/[^/]+)?/[A-Z]\w+$`)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		switch path := r.URL.Path; {
		case path == holtapi.PathPlan:
			_, _ = io.Copy(planned, r.Body)
			fmt.Fprint(w, "{}")
		case r.Method != http.MethodGet:
			t.Errorf("%s %s before the yes", r.Method, path)
		case path == holtapi.PathImageSettings && r.URL.Query().Get("image") == "redis" && r.URL.Query().Get("latest") == "true":
			fmt.Fprint(w, `{"digest": "sha256:1234", "volumes": ["/data"]}`)
		case path == holtapi.PathImageSettings:
			http.Error(w, "the registry is down", http.StatusBadGateway)
		case path == "/v2/_holt/platforms":
			fmt.Fprintf(w, `{"platforms": [%s]}`, platforms)
		case kinds[path] != "":
			var all []string
			for kind := range strings.FieldsSeq(kinds[path]) {
				all = append(all, fmt.Sprintf(`{"name": %q, "kind": %[1]q, "namespaced": %t}`, kind, kind != "Namespace"))
			}
			fmt.Fprintf(w, `{"resources": [%s]}`, strings.Join(all, ","))
		case isCollection.MatchString(path):
			fmt.Fprint(w, `{"metadata": {"resourceVersion": "1"}}`)
		default:
			http.NotFound(w, r)
		}
	}))
	server.EnableHTTP2 = true
	server.StartTLS()
	t.Cleanup(server.Close)
	api, err := client.New([]string{server.URL}, &tls.Config{RootCAs: server.Client().Transport.(*http.Transport).TLSClientConfig.RootCAs}, "test")
	testkit.Must(t, err)
	return api
}

func TestBeforeTheYes(t *testing.T) {
	enterProjects(t)
	const both = `"linux/arm64", "linux/amd64"`
	arm := deploy.Source{Path: "shop", EnvFiles: []string{"arm.env"}}
	for _, c := range []struct {
		source      deploy.Source
		dryRun      bool
		nodes, want string
	}{
		{deploy.Source{Path: "notes"}, false, "", "the user says no"},
		{deploy.Source{Path: "shop"}, false, "", "no container engine works"},
		{deploy.Source{Path: "shop"}, true, "", `"image":"holt.local/shop/web:latest"`},
		{deploy.Source{Path: "shop", Namespace: "b"}, true, "", `"name":"holt-deploy-shop","namespace":"b"`},
		{deploy.Source{Path: "shop"}, true, both, `"kubernetes.io/arch":"amd64"`},
		{arm, true, both, `"kubernetes.io/arch":"arm64"`},
		{arm, true, "", "correct or remove its platform"},
		{deploy.Source{Path: "shop"}, true, " ", "no node to build for"},
		{deploy.Source{Path: "shop", Files: []string{"a"}}, false, "", "cannot be used together"},
		{deploy.Source{Path: "notes", Namespace: "b"}, false, "", "differs from --namespace"},
		{deploy.Source{Path: "notes", Name: "A b"}, false, "", "lower-case"},
		{deploy.Source{Path: "notes", Profiles: []string{"a"}}, false, "", "need a Compose file"},
		{deploy.Source{Path: "twice"}, false, "", "ConfigMap a/note twice"},
		{deploy.Source{Path: "empty"}, false, "", "no objects"},
		{deploy.Source{Path: "missing"}, false, "", "specify a compose.yaml"},
		{deploy.Source{Path: "number.yaml"}, false, "", "put quotes"},
		{deploy.Source{Path: "nameless.yaml"}, false, "", "no metadata.name"},
		{deploy.Source{Path: "unknown.yaml"}, false, "", `does not know the kind "Thing"`},
	} {
		planned, err := os.Create("planned")
		testkit.Must(t, err)
		p, err := deploy.Load(t.Context(), c.source)
		if err == nil {
			err = deploy.Run(t.Context(), p, deploy.Options{API: emptyCluster(t, cmp.Or(c.nodes, `"linux/amd64"`), planned), Namespace: "default",
				DryRun: c.dryRun, Out: io.Discard, Progress: io.Discard, Confirm: func() error { return errors.New("the user says no") }})
		}
		request, readErr := os.ReadFile("planned")
		testkit.Must(t, errors.Join(readErr, planned.Close()))
		got := string(request)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: want %s in: %v", c.source, c.want, got)
		}
	}
}

// emptyCluster does not say that its nodes fill in arguments, like a server of v0.4.0.
func TestOldNodesGetNoProbeThatTheyCannotRun(t *testing.T) {
	for service, wantsUpgrade := range map[string]bool{
		`{image: x, healthcheck: {test: "ping ${PW}"}}`:                        true,
		`{image: x, pre_stop: [{command: "save ${PW}"}]}`:                      true,
		`{image: x, healthcheck: {test: "ping $$PW"}, command: "serve ${PW}"}`: false,
	} {
		t.Chdir(t.TempDir())
		testkit.Must(t, os.CopyFS("shop", fstest.MapFS{
			"compose.yaml": {Data: []byte("services: {db: " + service + "}")},
			".env":         {Data: []byte("PW=hunter2")},
		}))
		planned, err := os.Create("planned")
		testkit.Must(t, err)
		p, err := deploy.Load(t.Context(), deploy.Source{Path: "shop"})
		testkit.Must(t, err)
		err = deploy.Run(t.Context(), p, deploy.Options{API: emptyCluster(t, "", planned), DryRun: true, Out: io.Discard, Progress: io.Discard})
		testkit.Must(t, planned.Close())
		if wantsUpgrade != (err != nil) || wantsUpgrade && !strings.Contains(err.Error(), "holt upgrade") {
			t.Errorf("%s: got %v", service, err)
		}
	}
}

func TestAnEarlyInterruptionSaysThatNothingChanged(t *testing.T) {
	enterProjects(t)
	p, err := deploy.Load(t.Context(), deploy.Source{Path: "shop"})
	testkit.Must(t, err)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	err = deploy.Run(ctx, p, deploy.Options{API: emptyCluster(t, `"linux/amd64"`, nil), Out: io.Discard, Progress: io.Discard})
	if err == nil || !strings.Contains(err.Error(), "interrupted before it changed anything") {
		t.Errorf("got %v", err)
	}
}

func TestComposeFileVariableSelectsCompose(t *testing.T) {
	const (
		asCompose   = "image: from-compose"
		asManifests = "name: note"
		setting     = "COMPOSE_FILE=stack.txt"
	)
	for _, c := range []struct {
		name, shell, dotEnv, want string
		source                    deploy.Source
	}{
		{name: "the shell", shell: setting, source: deploy.Source{Path: "."}, want: asCompose},
		{name: "the shell, and another directory as PATH", shell: setting, want: asManifests},
		{name: ".env", dotEnv: "A=1\nexport " + setting, want: asCompose},
		{name: "--env-file", source: deploy.Source{EnvFiles: []string{"other.env"}}, want: asCompose},
		{name: "a missing file", dotEnv: "COMPOSE_FILE=lost.yaml", want: ".env: cannot read lost.yaml"},
		{name: "an invalid .env", dotEnv: setting + "\nA='", want: ".env:2: the line is not valid"},
		{name: "emptied by the shell", shell: "COMPOSE_FILE=", dotEnv: setting, want: asManifests},
		{name: "a comment", dotEnv: "# " + setting, want: asManifests},
		{name: "an unrelated .env", dotEnv: "A='", want: asManifests},
		{name: "an unreadable .env", dotEnv: "\x00", want: "did not look for COMPOSE_FILE"},
		{name: "a manifest as PATH", shell: setting, source: deploy.Source{Path: "shop/note.yaml"}, want: asManifests},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			testkit.Must(t, os.CopyFS(".", fstest.MapFS{
				"shop/stack.txt": {Data: []byte("services: {web: {image: from-compose}}")},
				"shop/note.yaml": {Data: []byte("# a test\n" + note)},
				"shop/.env":      {Data: []byte(c.dotEnv)},
				"other.env":      {Data: []byte(setting)},
			}))
			if name, value, ok := strings.Cut(c.shell, "="); ok {
				t.Setenv(name, value)
			}
			if c.source.Path == "." {
				t.Chdir("shop")
			}
			c.source.Path = cmp.Or(c.source.Path, "shop")
			var out strings.Builder
			p, err := deploy.Load(t.Context(), c.source)
			if err == nil {
				fmt.Fprintln(&out, p.Notes)
				err = p.Print(&out)
			}
			if got := fmt.Sprint(&out, err); !strings.Contains(got, c.want) {
				t.Errorf("want %q in: %s", c.want, got)
			}
		})
	}
}

func TestAnUpdatePinsTagsOrChangesNothing(t *testing.T) {
	enterProjects(t)
	for service, want := range map[string][]string{
		"cache": {`"image":"redis@sha256:1234"`, `"claimName":"cache-data"`},
		"web":   {"cannot look up the latest unreachable, so nothing was changed"},
	} {
		planned, err := os.Create("planned")
		testkit.Must(t, err)
		p, err := deploy.Load(t.Context(), deploy.Source{Path: "tags"})
		testkit.Must(t, err)
		o := deploy.Options{API: emptyCluster(t, "", planned), DryRun: true, Update: true, Services: []string{service}, Out: io.Discard, Progress: io.Discard}
		runErr := deploy.Run(t.Context(), p, o)
		testkit.Must(t, planned.Close())
		request, err := os.ReadFile("planned")
		testkit.Must(t, err)
		for _, text := range want {
			if got := fmt.Sprint(runErr, string(request)); !strings.Contains(got, text) {
				t.Errorf("%s: want %s in %s", service, text, got)
			}
		}
	}
}
