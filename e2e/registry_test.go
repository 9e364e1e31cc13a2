package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// TestRegistry pushes to three servers with small disks, and pulls on one node. Each part leaves the cluster whole.
func TestRegistry(t *testing.T) {
	sideBySide(t, long)
	room := onDisks(t, ownCluster(t, harness.Size{Servers: 3, Agents: 1,
		AgentFlags: roomyAgents, ServerFlags: map[string]string{"image-reserve": "64Mi"}}))
	t.Run("conformance", func(t *testing.T) { registryConformance(t, room.Cluster) })
	t.Run("namespaces", func(t *testing.T) { imagesOfNamespaces(t, room.Cluster) })
	_ = t.Run("killed in a push", func(t *testing.T) { killedInPush(t, room) }) &&
		t.Run("killed in a pull", func(t *testing.T) { killedInPull(t, room) }) &&
		t.Run("full disks", func(t *testing.T) { pushToFullDisks(t, room) })
}

// registryConformance runs the tests of the OCI distribution specification at a follower, with the role edit.
func registryConformance(t *testing.T, c *harness.Cluster) {
	program, err := filepath.Abs("../bin/distribution")
	testkit.Must(t, err)
	leader, err := c.Leader(within(t, bound))
	testkit.Must(t, err)
	cmd := exec.CommandContext(within(t, 4*bound), program)
	cmd.Dir = t.TempDir()
	testkit.Must(t, os.WriteFile(filepath.Join(cmd.Dir, "ca.pem"), c.Identity().AuthorityPEM, 0o600))
	cmd.Env = []string{"SSL_CERT_FILE=ca.pem", "OCI_VERSION=1.1", "OCI_USERNAME=token", "OCI_PASSWORD=" + editorOf(t, c, "conformance"),
		"OCI_REGISTRY=" + strings.TrimPrefix(c.At(anotherServer(c, leader)).Servers()[0], "https://"),
		"OCI_API_BLOBS_DIGEST_HEADER=true", "OCI_API_MANIFESTS_DIGEST_HEADER=true", "OCI_API_BLOBS_UPLOAD_CANCEL=true",
		"OCI_API_BLOBS_DELETE=false"} // only the collection deletes blobs
	out, err := cmd.CombinedOutput()
	_, summary, passed := strings.Cut(string(out), "OCI Conformance Result: Pass")
	if err != nil || !passed {
		t.Fatalf("the program of make distribution: %v\n%s", err, out)
	}
	t.Log(summary)
	if strings.Contains(summary, " Skip\n") {
		t.Error("the suite has skipped a feature")
	}
}

// editorOf creates a namespace, and returns a token with the role edit there.
func editorOf(t *testing.T, c *harness.Cluster, namespace string) string {
	testkit.Must(t, c.NewNamespace(within(t, bound), namespace))
	kubectl(t, c, "create", "serviceaccount", "editor", "-n", namespace)
	kubectl(t, c, "create", "rolebinding", "editor", "-n", namespace, "--clusterrole=edit", "--serviceaccount="+namespace+":editor")
	return strings.TrimSpace(kubectl(t, c, "create", "token", "editor", "-n", namespace))
}

func imagesOfNamespaces(t *testing.T, c *harness.Cluster) {
	shop := editorOf(t, c, "shop")
	blog := editorOf(t, c, "blog")
	used := mustPush(t, c, whoamiArchive(), "shop", "app:1")
	unused := mustPush(t, c, randomArchive(t, 1), "shop", "app:2")
	runImage(t, c, "shop", "app", used.String())
	awaitOnePod(t, c, "shop", "app")
	id, err := pki.LoadIdentity(filepath.Join(c.Local.DataDir("agent-1"), "tls"))
	testkit.Must(t, err)
	user := caller(t, c)
	node := caller(t, c, keyPairOf(t, id))
	expect := func(client *http.Client, token, method, path string, want int) {
		t.Helper()
		for _, server := range c.Servers() {
			if got := registryStatus(t, client, token, method, harness.URL(server)+images.Path+path); got != want {
				t.Errorf("%s %s at %s: %d, want %d", method, path, server.Name, got, want)
			}
		}
	}
	expect(user, shop, "GET", "shop/app/blobs/"+used.Digest, 200)
	expect(user, "", "GET", "shop/app/blobs/"+used.Digest, 401)
	expect(user, blog, "GET", "shop/app/blobs/"+used.Digest, 403)
	expect(user, blog, "GET", "shop/app/tags/list", 403)
	expect(user, blog, "PUT", "shop/app/manifests/1", 403)
	expect(user, blog, "DELETE", "shop/app/manifests/1", 403)
	expect(user, blog, "POST", "blog/app/blobs/uploads/?from=shop/app&mount="+used.Digest, 202)
	expect(user, blog, "GET", "blog/app/blobs/"+used.Digest, 404)
	expect(node, "", "GET", "shop/app/manifests/"+used.Digest, 200)
	expect(node, "", "POST", "shop/app/blobs/uploads/", 403)

	for name, ref := range map[string]string{"cached": used.String(), "unused": "holt.local/shop/app:2"} {
		runImage(t, c, "blog", name, ref)
		awaitRemedy(t, c, "blog", name, "upload the image to the pod's namespace with holt push")
	}
	expect(node, "", "GET", "shop/app/manifests/2", 403)
	expect(node, "", "GET", "shop/app/blobs/"+unused.Digest, 403)

	kubectl(t, c, "delete", "namespace", "shop")
	shop = editorOf(t, c, "shop")
	runImage(t, c, "shop", "app", used.String())
	awaitRemedy(t, c, "shop", "app", "upload the image with holt push")
	expect(user, shop, "GET", "shop/app/blobs/"+used.Digest, 404)
}

func registryStatus(t *testing.T, client *http.Client, token, method, url string) int {
	req, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	testkit.Must(t, err)
	if token != "" {
		req.SetBasicAuth("token", token)
	}
	resp, err := client.Do(req)
	testkit.Must(t, err)
	defer resp.Body.Close()
	return resp.StatusCode
}

func runImage(t *testing.T, c *harness.Cluster, namespace, pod, ref string, flags ...string) {
	kubectl(t, c, append([]string{"run", pod, "-n", namespace, "--image", ref}, flags...)...)
}

func awaitOnePod(t *testing.T, c *harness.Cluster, namespace, pod string) {
	t.Helper()
	_, err := c.AwaitPods(within(t, bound), namespace, "run="+pod, 1, nil)
	testkit.Must(t, err)
}

func awaitRemedy(t *testing.T, c *harness.Cluster, namespace, pod, remedy string) {
	t.Helper()
	testkit.Must(t, harness.Await(within(t, bound), "holt why says: "+remedy, func(ctx context.Context) error {
		out, err := exec.CommandContext(ctx, programs.Holt, "why", "pod/"+pod, "-n", namespace, "--kubeconfig", c.Local.Kubeconfig()).CombinedOutput()
		if !strings.Contains(string(out), remedy) {
			return fmt.Errorf("%v: %s", err, out)
		}
		t.Logf("%s", out)
		return nil
	}))
}

func whoamiArchive() string { return filepath.Join(programs.Images, "whoami.tar") }

// randomArchive writes an image whose only file is /random.
func randomArchive(t *testing.T, size int) string {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails
	f, err := os.Create(filepath.Join(t.TempDir(), "random.tar"))
	testkit.Must(t, err)
	defer f.Close()
	testkit.Must(t, ociarchive.Write(f, ociarchive.Spec{Name: "holt.local/random:1", Layers: []ociarchive.Layer{{"/random": {Data: data}}}}))
	return f.Name()
}

func mustPush(t *testing.T, c *harness.Cluster, archive, namespace, name string) images.Reference {
	t.Helper()
	out := holt(t, "push", archive, name, "-n", namespace, "--kubeconfig", c.Local.Kubeconfig())
	ref, ok := images.Parse(strings.TrimSpace(out))
	if !ok {
		t.Fatalf("holt push prints %q", out)
	}
	return ref
}

// refusedPush pushes default/refused:1 to one server.
func refusedPush(t *testing.T, c *harness.Cluster, server, archive, pattern string) {
	t.Helper()
	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	testkit.Must(t, c.WriteKubeconfig(kubeconfig, c.At(server).Servers()[0], "default"))
	out, err := exec.CommandContext(within(t, 2*bound), programs.Holt, "push", archive, "refused:1", "--kubeconfig", kubeconfig).CombinedOutput()
	t.Logf("at %s: %s", server, out)
	if err == nil || !regexp.MustCompile(pattern).Match(out) {
		t.Errorf("got %v, want a refusal with %q", err, pattern)
	}
}

// lacksBlob returns an error unless the server's disk has the right content for each blob of the namespace default.
func lacksBlob(ctx context.Context, c *harness.Cluster, server string) error {
	out, err := c.Kubectl(ctx, "get", "imagetags,imagemanifests", "-o", "jsonpath={..digest}")
	for want := range strings.FieldsSeq(out) {
		files := filesOver(c, server, "images/*/"+images.FileName(want), 0)
		if len(files) == 0 {
			return fmt.Errorf("%s lacks %s", server, want)
		}
		if data, err := os.ReadFile(files[0]); err != nil || digest.FromBytes(data).String() != want {
			return fmt.Errorf("%s has other content: %v", files[0], err)
		}
	}
	return err
}

// filesOver lists the files in a host's data folder that match the pattern and exceed the size.
func filesOver(c *harness.Cluster, host, pattern string, size int64) (files []string) {
	all, _ := filepath.Glob(filepath.Join(c.Local.DataDir(host), pattern)) // the patterns are valid
	for _, file := range all {
		if info, err := os.Stat(file); err == nil && info.Size() > size {
			files = append(files, file)
		}
	}
	return files
}
