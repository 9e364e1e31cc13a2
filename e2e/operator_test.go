package e2e

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// The operator and its webhooks know version 2, so each request to this path needs a conversion.
const greetingsV1 = "/apis/example.com/v1/namespaces/default/greetings/"

// TestOperator runs e2e/programs/operator, and cuts the power of the leading server and of the leading replica's node.
func TestOperator(t *testing.T) {
	sideBySide(t, long)
	with := programs
	with.Images = operatorImage(t)
	c := ownClusterOf(t, with, usual)
	installOperator(t, c)
	node := greet(t, c, "first", "Ada")
	if out := kubectl(t, c, "explain", "greetings.spec.recipient"); !strings.Contains(out, "The person to greet.") {
		t.Errorf("kubectl explain: %s", out)
	}

	leader, err := c.Leader(within(t, bound))
	testkit.Must(t, err)
	testkit.Must(t, c.Local.Kill(within(t, bound), leader))
	testkit.Must(t, c.Local.Kill(within(t, bound), node))
	if now := greet(t, c, "second", "Grace"); now == node {
		t.Errorf("the status names the dead node %s", node)
	}
	greet(t, c, "first", "Barbara")

	awaitOperator(t, c, "the greeting is finalized and its ConfigMap is collected", func(ctx context.Context) error {
		const configMap = "/api/v1/namespaces/default/configmaps/first"
		if err := c.API.Do(ctx, client.Request{Method: http.MethodDelete, Path: greetingsV1 + "first"}, nil); !apierrors.IsNotFound(err) {
			return errors.Join(errors.New("the greeting is not gone"), err)
		}
		if _, err := c.API.Fetch(ctx, configMap); !apierrors.IsNotFound(err) {
			return errors.Join(errors.New("the ConfigMap is not gone"), err)
		}
		_, err := c.API.Fetch(ctx, configMap+"-farewell")
		return err
	})
}

// operatorImage packs the program of make operator, and returns the archive's folder.
func operatorImage(t *testing.T) string {
	program := filepath.Join(filepath.Dir(programs.Images), "operator")
	if _, err := os.Stat(program); err != nil {
		t.Fatalf("%v; build it with: make operator", err)
	}
	folder := t.TempDir()
	f, err := os.Create(filepath.Join(folder, "operator.tar"))
	testkit.Must(t, err)
	err = ociarchive.Write(f, ociarchive.Spec{Name: "holt.local/operator:1", Config: ociv1.ImageConfig{Entrypoint: []string{"/operator"}},
		Layers: []ociarchive.Layer{{"/operator": {Source: program, Mode: 0o755}}}})
	testkit.Must(t, errors.Join(err, f.Close()))
	return folder
}

func installOperator(t *testing.T, c *harness.Cluster) {
	ca, err := pki.NewAuthority(time.Now())
	testkit.Must(t, err)
	pair, err := ca.Issue(pki.Subject{User: "greeter", DNS: []string{"greeter.default.svc"}}, time.Now())
	testkit.Must(t, err)
	template, err := os.ReadFile("programs/operator/install.yaml")
	testkit.Must(t, err)
	values := map[string][]byte{"CA": ca.CertPEM, "CERT": pair.CertPEM, "KEY": pair.KeyPEM}
	manifest := os.Expand(string(template), func(name string) string { return base64.StdEncoding.EncodeToString(values[name]) })
	file := filepath.Join(t.TempDir(), "install.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(manifest), 0o600))
	awaitOperator(t, c, "the operator is installed", func(ctx context.Context) error { // a new kind needs an answer of every server
		_, err := c.Kubectl(ctx, "apply", "-f", file)
		return err
	})
	_, err = c.AwaitPods(within(t, 2*bound), "default", "app=greeter", 2, nil)
	testkit.Must(t, err)
}

// greet applies a greeting, and checks both webhooks and the status. It returns the node of the leading replica.
func greet(t *testing.T, c *harness.Cluster, name, recipient string) string {
	t.Helper()
	apply := func(ctx context.Context, to string) error {
		return c.API.Do(ctx, client.Request{Method: http.MethodPatch, Path: greetingsV1 + name, Query: "fieldManager=test",
			ContentType: "application/apply-patch+yaml",
			Body:        fmt.Appendf(nil, "{apiVersion: example.com/v1, kind: Greeting, metadata: {name: %s}, spec: {to: %q}}", name, to)}, nil)
	}
	awaitOperator(t, c, "the webhook refuses a greeting", func(ctx context.Context) error {
		err := apply(ctx, "")
		if err == nil {
			t.Fatal("a greeting without a recipient is accepted")
		}
		if strings.Contains(err.Error(), "a greeting needs a recipient") {
			return nil
		}
		return err
	})
	awaitOperator(t, c, "the greeting is stored", func(ctx context.Context) error { return apply(ctx, recipient) })
	var g struct {
		Spec   map[string]string `json:"spec"`
		Status map[string]string `json:"status"`
	}
	awaitOperator(t, c, "the greeting is reconciled", func(ctx context.Context) error {
		err := c.API.Do(ctx, client.Request{Method: http.MethodGet, Path: greetingsV1 + name}, &g)
		if err == nil && (g.Spec["say"] != "Hello" || g.Status["text"] != "Hello, "+recipient) {
			return fmt.Errorf("it is %+v", g)
		}
		return err
	})
	return g.Status["node"]
}

// awaitOperator repeats a step until it succeeds. The time allows for a replica that loses its lease and restarts.
func awaitOperator(t *testing.T, c *harness.Cluster, what string, step func(context.Context) error) {
	t.Helper()
	began := time.Now()
	if err := harness.Await(within(t, 3*bound), what, step); err != nil {
		logs, logErr := c.Kubectl(within(t, bound), "logs", "-l", "app=greeter", "--prefix", "--tail=30", "--ignore-errors")
		t.Fatalf("%v\n%s", errors.Join(err, logErr), logs)
	}
	t.Logf("%s after %s", what, time.Since(began).Round(time.Millisecond))
}
