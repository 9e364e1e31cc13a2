package e2e

import (
	"bytes"
	"context"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/guestbook"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/acmetest"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// TestDeploy runs holt deploy with the example images, so it needs no engine.
func TestDeploy(t *testing.T) {
	sideBySide(t, long)
	keeper := keeperImage(t)
	setup := func(env *testscript.Env) error {
		env.Setenv("KEEPER", keeper)
		return nil
	}
	runScripts(t, ownCluster(t, harness.Size{Servers: 1, Agents: 1}), testscript.Params{Dir: "testdata/deploy", Setup: setup})
}

// keeperImage returns the archive of an image with a shell, the user app, and a VOLUME at /data that has one file.
func keeperImage(t *testing.T) string {
	spec, err := debianimage.Shell("holt.local/keeper:1", "cat id sleep tar")
	testkit.Must(t, err)
	spec.Layers[0]["/data/seed"] = ociarchive.File{Data: []byte("from the image\n")}
	spec.Layers[0]["/etc/passwd"] = ociarchive.File{Data: []byte("app:x:70:71::/:/bin/sh\n")}
	spec.Config.Volumes = map[string]struct{}{"/data": {}}
	spec.Config.Cmd = []string{"sleep", "3600"}
	spec.Uncompressed = true
	archive := filepath.Join(t.TempDir(), "keeper.tar")
	testkit.Must(t, debianimage.Refresh(archive, spec))
	return archive
}

// TestDeployGuestbook builds the example with Podman or Buildah, puts it online, and updates it ten times under load.
// Images of Debian's files stand in for the public images.
func TestDeployGuestbook(t *testing.T) {
	testkit.Gate(t, "e2e-deploy")
	sideBySide(t, long)
	c, roots := guestbookCluster(t, nil)
	browser := harness.BrowserAt(c.Agents()[0].Address, roots)
	g := guestbook.New(t, programs, c.Local.Kubeconfig())
	deploy := func(want ...string) {
		t.Helper()
		out := g.Deploy()
		if i := slices.IndexFunc(want, func(text string) bool { return !strings.Contains(out, text) }); i >= 0 {
			t.Fatalf("the output lacks %q", want[i])
		}
	}
	lives := func() []string {
		pods, err := c.Pods(t.Context(), "guestbook", "")
		testkit.Must(t, err)
		return harness.Lives(pods)
	}

	deploy(guestbook.URL)
	guestbook.Sign(t, browser, "<hello>")
	first := lives()
	deploy("sent 0 of", "No service changes")
	if !slices.Equal(first, lives()) {
		t.Errorf("an unchanged deploy has replaced %v by %v", first, lives())
	}

	file := filepath.Join(g.Project, "app.py")
	code, err := os.ReadFile(file)
	testkit.Must(t, err)
	testkit.Must(t, os.WriteFile(file, bytes.Replace(code, []byte(`"Guestbook"`), []byte(`"Visitors"`), 1), 0o644))
	defer readGuestbookOften(t, browser, "&lt;hello&gt;")()
	deploy("sent 1 of", "its trial: ")
	for release := 2; release <= 10; release++ {
		code, err := os.ReadFile(file)
		testkit.Must(t, err)
		testkit.Must(t, os.WriteFile(file, fmt.Appendf(code, "# release %d\n", release), 0o644))
		deploy("sent 1 of", "its trial: ", "is deployed")
	}
	testkit.Must(t, harness.Await(within(t, bound), "the old pod is gone", func(ctx context.Context) error {
		pods, err := harness.List[corev1.PodList](ctx, c.API, corev1.SchemeGroupVersion.WithResource("pods"), "guestbook", "")
		if len(pods.Items) != len(first) {
			return fmt.Errorf("%v: %v", harness.Describe(pods.Items), err)
		}
		return nil
	}))
	testkit.Must(t, guestbook.Read(browser, "<h1>Visitors</h1>"))
	if now := lives(); now[0] != first[0] {
		t.Errorf("the database was %s, and is %s", first[0], now[0])
	}
}

// withPublicPostgres replaces the images with one that stands in for the public image of PostgreSQL.
func withPublicPostgres(t *testing.T) harness.Programs {
	own := programs
	own.Images = guestbook.Images(t)
	return own
}

// guestbookCluster returns a cluster with ACME and PostgreSQL's image, and the roots of that CA.
func guestbookCluster(t *testing.T, serverFlags map[string]string) (*harness.Cluster, *x509.CertPool) {
	c := ownClusterOf(t, withPublicPostgres(t), harness.Size{Servers: 1, Agents: 2, ServerFlags: serverFlags})
	gateway, err := c.Gateway()
	testkit.Must(t, err)
	node := c.Agents()[0].Address
	ca := acmetest.Start(t, acmetest.Options{Address: gateway, HTTPPort: 80, TLSPort: 443, Resolve: func(string) netip.Addr { return netip.MustParseAddr(node) }})
	testkit.Must(t, c.API.Create(t.Context(), corev1.SchemeGroupVersion.WithResource("secrets"), ca.Settings()))
	return c, ca.Roots
}

// readGuestbookOften fails the test for each lost request, until stop is called.
func readGuestbookOften(t *testing.T, browser *http.Client, want string) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var readers sync.WaitGroup
	var sent atomic.Int64
	for range 3 {
		readers.Go(func() {
			for ; harness.Sleep(ctx, 50*time.Millisecond); sent.Add(1) {
				if err := guestbook.Read(browser, want); err != nil {
					t.Error(err)
				}
			}
		})
	}
	return func() {
		cancel()
		readers.Wait()
		t.Logf("%d requests during the deploy", sent.Load())
	}
}
