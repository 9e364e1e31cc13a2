package main

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/usernames"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/releasedata"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/backup/recovery"
	"github.com/holt-project/holt/server/objects/clusterkeys"
)

func TestDataFolderOfEachRelease(t *testing.T) {
	releasedata.Each(t, func(t *testing.T, dir string) {
		checkServes(t, config(t, filepath.Join(dir, "server")), dir, releasedata.Read[objects](t, dir, "objects.json"))
	})
}

func TestBackupOfEachRelease(t *testing.T) {
	releasedata.Each(t, func(t *testing.T, dir string) {
		backup, err := os.Open(filepath.Join(dir, "backup.holt"))
		testkit.Must(t, err)
		defer backup.Close()
		c := config(t, filepath.Join(dir, "restored"))
		_, err = recovery.Restore(t.Context(), c.RestoreTarget(), backup, releasedata.Read[encryption.Ring](t, dir, "keys.json"))
		testkit.Must(t, err)
		// A restore gives all objects new revisions, and replaces the two objects that describe the servers.
		want := releasedata.Read[objects](t, dir, "objects.json")
		delete(want["/apis/discovery.k8s.io/v1/endpointslices"], "default/kubernetes")
		delete(want["/api/v1/secrets"], "kube-system/holt-keyring")
		checkServes(t, c, dir, want, ignoreRevision)
	})
}

// config describes a server that changes no objects by itself. It has free ports, so several runs can share a machine.
func config(t *testing.T, dataDir string) server.Config {
	var ports [2]uint16
	for i := range ports {
		l, err := net.Listen("tcp", serverAddress+":0")
		testkit.Must(t, err)
		defer l.Close()
		ports[i] = l.Addr().(*net.TCPAddr).AddrPort().Port()
	}
	return server.Config{
		Name: serverName, DataDir: dataDir, Bind: netip.MustParseAddr(serverAddress), Port: ports[0], GossipPort: ports[1],
		ClusterCIDR: netip.MustParsePrefix(server.DefaultClusterCIDR), ServiceCIDR: netip.MustParsePrefix(server.DefaultServiceCIDR),
		HeartbeatTimeout: server.DefaultHeartbeatTimeout, ElectionTimeout: server.DefaultElectionTimeout, MinVoters: server.DefaultMinVoters,
		NoControllers: true, Log: slog.New(slog.NewTextHandler(t.Output(), nil)),
	}
}

// serve runs a server until the test ends. The context ends if the server does.
func serve(t *testing.T, c server.Config) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		if err := server.Run(ctx, c); err != nil {
			t.Error(err)
		}
	}()
	t.Cleanup(func() { <-ended })
	return ctx
}

// connect returns a client that checks no certificate, because the recorded ones expire. The tests do not wait for Config.Ready
// either: a server at a new port connects to itself before that.
func connect(t *testing.T, c server.Config, certificates ...tls.Certificate) *client.Client {
	url := "https://" + netip.AddrPortFrom(c.Bind, c.Port).String()
	api, err := client.New([]string{url}, &tls.Config{InsecureSkipVerify: true, Certificates: certificates}, "formats")
	testkit.Must(t, err)
	t.Cleanup(api.Close)
	return api
}

// checkServes starts a server, and wants every object that the release served. Then it wants a write to succeed.
func checkServes(t *testing.T, c server.Config, dir string, released objects, options ...cmp.Option) {
	ctx := serve(t, c)
	api := connect(t, c, adminCertificate(t, released))
	byToken := connect(t, c)
	token, err := os.ReadFile(filepath.Join(dir, "token"))
	testkit.Must(t, err)
	byToken.Login = bearer(token)
	testkit.Must(t, harness.Await(ctx, "the server takes the release's token", func(ctx context.Context) error {
		return get(ctx, byToken, "/api/v1/namespaces", nil)
	}))
	got := objects{}
	for path, want := range released {
		testkit.Must(t, got.read(ctx, api, path))
		for name, object := range want {
			if diff := difference(object, got[path][name], options...); diff != "" {
				t.Errorf("%s %s (-release +this build):\n%s", path, name, diff)
			}
		}
	}
	const configMaps = "/api/v1/configmaps"
	if got[configMaps]["default/changed"] == nil || got[configMaps]["default/deleted"] != nil {
		t.Errorf("want the changed ConfigMap and not the deleted one, got %v", got[configMaps])
	}
	testkit.Must(t, api.Create(ctx, harness.ConfigMaps, &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "new"}}))
}

// adminCertificate is signed by the release's CA. Only such a certificate reads the cluster's own keys.
func adminCertificate(t *testing.T, released objects) tls.Certificate {
	var secret corev1.Secret
	testkit.Must(t, runtime.DefaultUnstructuredConverter.FromUnstructured(released["/api/v1/secrets"]["kube-system/holt-cluster"], &secret))
	ca, err := pki.LoadAuthority(secret.Data[clusterkeys.CACert], secret.Data[clusterkeys.CAKey])
	testkit.Must(t, err)
	pair, err := ca.Issue(pki.Subject{User: usernames.AdminUser, Groups: []string{auth.AdminGroup}}, time.Now())
	testkit.Must(t, err)
	certificate, err := tls.X509KeyPair(pair.CertPEM, pair.KeyPEM)
	testkit.Must(t, err)
	return certificate
}

var ignoreRevision = cmpopts.IgnoreMapEntries(func(key string, _ any) bool { return key == "resourceVersion" })

// difference allows one change: a newer server appends rules to the default roles.
func difference(want, got map[string]any, options ...cmp.Option) string {
	had, _ := want["rules"].([]any)
	has, _ := got["rules"].([]any)
	if len(has) > len(had) && (&unstructured.Unstructured{Object: want}).GetLabels()["kubernetes.io/bootstrapping"] == "rbac-defaults" {
		got["rules"] = has[:len(had)]
		options = append(options, ignoreRevision)
	}
	return cmp.Diff(want, got, options...)
}

type bearer string

func (b bearer) Header(context.Context) (http.Header, error) {
	return http.Header{"Authorization": {"Bearer " + string(b)}}, nil
}

func (bearer) Refused() {}
