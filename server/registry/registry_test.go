package registry

import (
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/server/registry/blobs"
)

var someDigest = "sha256:" + strings.Repeat("a", 64)

// An accepted push has a name that a pod can use.
func FuzzTarget(f *testing.F) {
	for _, path := range []string{"a/b/manifests/1", "a/manifests/blobs/manifests/" + someDigest, "a/../manifests/1", "a/b/manifests/"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		got, err := parseTarget(http.MethodPut, images.Path+path)
		if err != nil || strings.HasSuffix(path, "/blobs/uploads/"+got.upload) {
			return
		}
		if ref, ok := images.Parse(got.ref.String()); !ok || ref != got.ref || !strings.HasPrefix(path, ref.Repository()+"/") {
			t.Errorf("%q is read as %+v, and a pod's name as %+v", path, got.ref, ref)
		}
	})
}

// An accepted manifest names only digests, which are safe as names of files.
func FuzzManifest(f *testing.F) {
	f.Add(`{"schemaVersion": 2, "config": {"digest": "` + someDigest + `"}, "layers": []}`)
	f.Add(`{"schemaVersion": 2, "config": {"digest": "` + someDigest + `"}, "layers": [{"digest": "../x"}]}`)
	f.Fuzz(func(t *testing.T, text string) {
		doc, err := new(Registry).parse(strings.NewReader(text))
		if err != nil {
			return
		}
		spec, err := doc.spec(images.Blob{Digest: someDigest}, "application/vnd.oci.image.manifest.v1+json")
		for _, b := range spec.Blobs {
			if err == nil && (!images.IsDigest(b.Digest) || b.Size < 0) {
				t.Errorf("%+v is accepted", b)
			}
		}
	})
}

func TestAbandonedUploadsExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, err := blobs.Open(blobs.Config{Dir: t.TempDir(), Quota: 1 << 30, Space: datadir.Space})
		if err != nil {
			t.Fatal(err)
		}
		var all uploads
		defer all.close()
		abandon := func(space string) (count int) {
			for ; count <= maxUploads; count++ {
				u, err := all.begin(space, func() (*blobs.Writer, error) { return store.Create(blobs.Owner{Space: space}, func(blobs.Need) {}) })
				if err != nil {
					break
				}
				all.park(u)
			}
			return count
		}
		a := abandon("a")
		b := abandon("b")
		if a != maxUploads || b != maxUploads {
			t.Errorf("two namespaces have begun %d and %d uploads", a, b)
		}
		time.Sleep(uploadIdleTimeout + time.Second)
		used := store.Used()
		again := abandon("a")
		if used != 0 || again != maxUploads {
			t.Errorf("after the expiry %d bytes are used, and %d uploads can begin", used, again)
		}
	})
}
