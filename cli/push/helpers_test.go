package push

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/imagefile"
	"github.com/holt-project/holt/internal/testkit"
)

var shop = images.Reference{Namespace: "default", Name: "shop", Tag: "1"}

// files is the content of an archive.
type files fstest.MapFS

type object = map[string]any

// put stores a string as it is, and other values as JSON.
func (f files) put(name string, content any) files {
	data, _ := json.Marshal(content)
	if text, ok := content.(string); ok {
		data = []byte(text)
	}
	f[name] = &fstest.MapFile{Data: data}
	return f
}

func (f files) blob(mediaType string, content any) ociv1.Descriptor {
	file := files{}.put("", content)[""]
	d := ociv1.Descriptor{MediaType: mediaType, Digest: digest.FromBytes(file.Data), Size: int64(len(file.Data))}
	f[imagefile.BlobPath(d.Digest)] = file
	return d
}

func plain(text string) string { return text }

func gzipped(text string) string {
	var out strings.Builder
	w := gzip.NewWriter(&out)
	io.WriteString(w, text)
	w.Close()
	return out.String()
}

func configOf(arch string, layers []string) ociv1.Image {
	c := ociv1.Image{Platform: ociv1.Platform{OS: "linux", Architecture: arch}}
	for _, l := range layers {
		c.RootFS.DiffIDs = append(c.RootFS.DiffIDs, digest.FromString(l))
	}
	return c
}

func (f files) image(arch string, pack func(string) string, layers ...string) ociv1.Descriptor {
	var described []ociv1.Descriptor
	for _, l := range layers {
		described = append(described, f.blob(imagefile.LayerType([]byte(pack(l))), pack(l)))
	}
	c := configOf(arch, layers)
	d := f.blob(ociv1.MediaTypeImageManifest, object{"schemaVersion": 2, "config": f.blob(ociv1.MediaTypeImageConfig, c), "layers": described})
	d.Platform = &c.Platform
	return d
}

func (f files) index(entries ...ociv1.Descriptor) ociv1.Descriptor {
	return f.blob(ociv1.MediaTypeImageIndex, object{"schemaVersion": 2, "manifests": entries})
}

func (f files) layout(entries ...ociv1.Descriptor) files {
	return f.put("oci-layout", "{}").put("index.json", object{"manifests": entries})
}

// docker adds Docker's older form.
func (f files) docker(pack func(string) string, layers ...string) files {
	var names []string
	for i, l := range layers {
		names = append(names, fmt.Sprint(i, "/layer.tar"))
		f.put(names[i], pack(l))
	}
	return f.put("c.json", configOf("amd64", layers)).put("manifest.json", []object{{"Config": "c.json", "Layers": names}})
}

func (f files) tar(t testing.TB) string {
	var out strings.Builder
	w := tar.NewWriter(&out)
	testkit.Must(t, w.AddFS(fstest.MapFS(f)))
	testkit.Must(t, w.Close())
	return out.String()
}

func (f files) folder(t *testing.T) Source {
	dir := t.TempDir()
	testkit.Must(t, os.CopyFS(dir, fstest.MapFS(f)))
	return Source{Name: dir}
}

func fileWith(t *testing.T, content string) Source {
	path := filepath.Join(t.TempDir(), "image")
	testkit.Must(t, os.WriteFile(path, []byte(content), 0o600))
	return Source{Name: path}
}

func open(t *testing.T, s Source) *Image {
	t.Helper()
	img, err := Open(t.Context(), s)
	testkit.Must(t, err)
	t.Cleanup(img.Close)
	return img
}

func imageOf(t *testing.T, layers ...string) *Image {
	return open(t, files{}.docker(plain, layers...).folder(t))
}

// wantNoTemporaryFiles checks the temporary folder at the test's end.
func wantNoTemporaryFiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() {
		if left, _ := os.ReadDir(dir); len(left) > 0 {
			t.Errorf("temporary files are left: %v", left)
		}
	})
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

// fake is a server without a network, for virtual time.
type fake http.HandlerFunc

func (f fake) RoundTrip(req *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
	req = req.Clone(req.Context())
	if req.Body == nil {
		req.Body = http.NoBody
	}
	f(w, req)
	resp := w.Result()
	resp.Request = req
	return resp, req.Context().Err()
}

// newRegistry is the library's registry, with the platforms of nodes.
func newRegistry(platforms ...string) fake {
	inner := registry.New(registry.Logger(log.New(io.Discard, "", 0)))
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		if r.URL.Path == "/v2/_holt/platforms" {
			json.NewEncoder(w).Encode(object{"platforms": platforms})
		} else {
			inner.ServeHTTP(w, r)
		}
	}
}

// on lets other answer the requests with a method.
func (f fake) on(method string, other fake) fake {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.Method == method {
			other(w, r)
		} else {
			f(w, r)
		}
	}
}

func refuse(status int, code, message string) fake {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(status)
		json.NewEncoder(w).Encode(object{"errors": []object{{"code": code, "message": message}}})
	}
}

func pusherOf(servers ...fake) (*Pusher, *bytes.Buffer) {
	var out bytes.Buffer
	p := &Pusher{progress: &out}
	for i, s := range servers {
		p.servers = append(p.servers, server{fmt.Sprint("server-", i+1), s})
	}
	return p, &out
}

func pushTo(t *testing.T, img *Image, servers ...fake) (Result, string) {
	t.Helper()
	p, out := pusherOf(servers...)
	result, err := p.Push(t.Context(), img, shop)
	testkit.Must(t, err)
	return result, out.String()
}

// pull reads the layers of shop with the library, which verifies their digests.
func (f fake) pull(t *testing.T, arch string) string {
	t.Helper()
	img, err := remote.Image(name.MustParseReference("holt.local/default/shop:1"), remote.WithTransport(f),
		remote.WithPlatform(v1.Platform{OS: "linux", Architecture: arch}))
	testkit.Must(t, err)
	_, err = img.ConfigFile()
	testkit.Must(t, err)
	layers, err := img.Layers()
	testkit.Must(t, err)
	var all strings.Builder
	for _, l := range layers {
		r, err := l.Uncompressed()
		testkit.Must(t, err)
		_, err = io.Copy(&all, r)
		testkit.Must(t, err)
		r.Close()
	}
	return all.String()
}
