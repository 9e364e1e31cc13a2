package registry

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/opencontainers/go-digest"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/auth"
	ct "github.com/holt-project/holt/server/controllers/controllertest"
	"github.com/holt-project/holt/server/registry/blobs"
	"github.com/holt-project/holt/server/registry/replica"
)

type allowAll struct{}

func (allowAll) Authorize(context.Context, auth.Attributes) (bool, string) { return true, "" }

// sharedRegistry is a single server with a quota of 10 MiB.
type sharedRegistry struct {
	*Registry
	t       *testing.T
	cluster *ct.Cluster
}

func newSharedRegistry(t *testing.T, namespaces ...string) *sharedRegistry {
	cluster := ct.New(t)
	for _, name := range namespaces {
		cluster.Put(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, UID: types.UID(name)}})
	}
	files, err := blobs.Open(blobs.Config{Dir: t.TempDir(), Quota: 10 << 20,
		Space: func(string) (uint64, uint64, error) { return 1 << 40, 1 << 40, nil }})
	testkit.Must(t, err)
	own := replica.New(replica.Config{Name: "s", Blobs: files, Store: cluster.Store, Log: slog.New(slog.DiscardHandler),
		Linearize: func(context.Context) error { return nil },
		Servers:   func() []replica.Server { return []replica.Server{{Name: "s", Voter: true, Alive: true}} }})
	return &sharedRegistry{&Registry{Replica: own, Authz: allowAll{}}, t, cluster}
}

func content(kib int) []byte { return make([]byte, kib<<10) }

// push uploads a blob, and checks the status and a part of the response.
func (r *sharedRegistry) push(namespace string, kib, status int, part string) {
	r.t.Helper()
	path := images.Path + namespace + "/app/blobs/uploads/?digest=" + digest.FromBytes(content(kib)).String()
	response := httptest.NewRecorder()
	r.Serve(response, httptest.NewRequest(http.MethodPost, path, bytes.NewReader(content(kib))), auth.User{Name: "u"})
	if response.Code != status || !strings.Contains(response.Body.String(), part) {
		r.t.Fatalf("%d KiB for %s: got %d %s, want %d %q", kib, namespace, response.Code, response.Body, status, part)
	}
}

func TestALoneNamespaceFillsTheQuota(t *testing.T) {
	newSharedRegistry(t, "shop").push("shop", 10_000, http.StatusCreated, "")
}

func TestANamespaceLeavesRoomForTheImagesOfAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newSharedRegistry(t, "greedy", "shop")
		r.push("greedy", 9000, http.StatusCreated, "")
		r.push("greedy", 300, http.StatusInsufficientStorage, "namespace greedy limits.holt.dev/image-share=SIZE")
		r.push("shop", 300, http.StatusCreated, "")

		lost := images.Blob{Digest: digest.FromBytes(content(400)).String(), Size: 400 << 10}
		r.cluster.Put(&images.Manifest{ObjectMeta: metav1.ObjectMeta{Namespace: "greedy", Name: "m"},
			Spec: images.ManifestSpec{Blobs: []images.Blob{lost}}})
		r.push("greedy", 400, http.StatusCreated, "")
		r.push("greedy", 100, http.StatusInsufficientStorage, "its share")

		time.Sleep(blobs.Lease) // the first blob is unused, so it makes room
		r.push("greedy", 100, http.StatusCreated, "")
	})
}

// A connection that is closed with unread data is reset, and the client then reports that instead of the response.
func TestARejectedUploadIsNotReset(t *testing.T) {
	r := newSharedRegistry(t, "shop")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.Serve(w, request, auth.User{Name: "u"})
	}))
	defer server.Close()
	conn, err := net.Dial("tcp", server.Listener.Addr().String())
	testkit.Must(t, err)
	defer conn.Close()

	const size = 20 << 20
	_, err = fmt.Fprintf(conn, "POST %sshop/app/blobs/uploads/?digest=%s HTTP/1.1\r\nHost: h\r\nConnection: close\r\nContent-Length: %d\r\n\r\n",
		images.Path, digest.FromString("any"), size)
	testkit.Must(t, err)
	_, err = conn.Write(make([]byte, size))
	testkit.Must(t, err)
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	testkit.Must(t, err)
	defer response.Body.Close()
	if response.StatusCode != http.StatusInsufficientStorage {
		t.Errorf("got %s", response.Status)
	}
}
