package image_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/testkit"
)

const shopApp = "holt.local/shop/app:1"

var (
	shop = podOf("shop", "uid-1")
	blog = podOf("blog", "uid-2")
)

func podOf(namespace, uid string) image.Auth {
	return image.Auth{Namespace: image.Namespace{Name: namespace, UID: uid}}
}

// withServers starts a server of the cluster for each handler.
func withServers(t *testing.T, handlers ...http.HandlerFunc) image.Options {
	var urls []string
	for _, h := range handlers {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" {
				t.Error("a server gets a pull secret")
			}
			w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
			h(w, r)
		}))
		t.Cleanup(server.Close)
		urls = append(urls, server.URL)
	}
	opts := quick
	opts.Servers = image.Servers{URLs: func() []string { return urls }, Transport: ownTransport(t)}
	return opts
}

func answering(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

func pullAs(t *testing.T, s *image.Store, ref string, auth image.Auth) image.Image {
	t.Helper()
	img, err := s.Pull(t.Context(), ref, auth)
	testkit.Must(t, err)
	return img
}

func TestAPullGoesOnAtAnotherServer(t *testing.T) {
	r := startRegistry(t)
	content := make([]byte, 100_000)
	_, _ = rand.Read(content)
	m, err := r.pushed(t, "shop/app:1", tarOf(t, file("a", string(content)))).Manifest()
	testkit.Must(t, err)
	blob := func(req *http.Request) []byte {
		whole := httptest.NewRecorder()
		r.inner.ServeHTTP(whole, httptest.NewRequest(http.MethodGet, req.URL.Path, nil))
		return whole.Body.Bytes()
	}
	begin := func(w http.ResponseWriter, req *http.Request) {
		_, _ = w.Write(blob(req)[:50_000])
		w.(http.Flusher).Flush()
	}
	for name, c := range map[string]struct {
		fault   http.HandlerFunc
		resumes bool
	}{
		"dies": {func(w http.ResponseWriter, req *http.Request) {
			begin(w, req)
			panic(http.ErrAbortHandler)
		}, true},
		"stalls": {func(w http.ResponseWriter, req *http.Request) {
			begin(w, req)
			<-req.Context().Done()
		}, true},
		"is silent": {fault: func(_ http.ResponseWriter, req *http.Request) { <-req.Context().Done() }},
		"is corrupt": {fault: func(w http.ResponseWriter, req *http.Request) {
			_, _ = w.Write(bytes.ReplaceAll(blob(req), []byte("a"), []byte("b")))
		}},
		"redirects":   {fault: http.RedirectHandler("/elsewhere", http.StatusFound).ServeHTTP},
		"lacks it":    {fault: answering(http.StatusNotFound)},
		"lags behind": {fault: answering(http.StatusForbidden)},
		"is cut off":  {fault: answering(http.StatusServiceUnavailable)},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var resumed atomic.Bool
			opts := withServers(t, func(w http.ResponseWriter, req *http.Request) {
				if strings.HasSuffix(req.URL.Path, m.Layers[0].Digest.Hex) {
					c.fault(w, req)
					return
				}
				r.inner.ServeHTTP(w, req)
			}, func(w http.ResponseWriter, req *http.Request) {
				resumed.Store(strings.HasPrefix(req.Header.Get("Range"), "bytes=50000-"))
				r.inner.ServeHTTP(w, req)
			})
			opts.StallTimeout = time.Second
			opts.ResponseTimeout = time.Second
			s := openStore(t, t.TempDir(), opts)
			if mustRead(t, filepath.Join(mount(t, s, pullAs(t, s, shopApp, shop)), "a")) != string(content) {
				t.Error("the file differs")
			}
			if resumed.Load() != c.resumes {
				t.Errorf("resumed: %v", resumed.Load())
			}
		})
	}
}

func TestAFailedPullOfAPushedImageNamesTheNextStep(t *testing.T) {
	unasked := func(http.ResponseWriter, *http.Request) { t.Error("a server is asked") }
	for _, c := range []struct {
		ref    string
		auth   image.Auth
		server http.HandlerFunc
		want   error
		text   string
		reason problem.Reason
	}{
		{shopApp, shop, answering(http.StatusNotFound), image.ErrNotFound, "app:1: image not found in the cluster's registry; upload it with holt push", problem.ImageNotPushed},
		{shopApp, shop, answering(http.StatusForbidden), image.ErrUnauthorized, "the servers denied this node access", problem.RegistryDeniedNode},
		{shopApp, shop, answering(http.StatusServiceUnavailable), image.ErrNoServer, "holt status", problem.RegistryUnavailable},
		{shopApp, podOf("shop", ""), unasked, image.ErrNoServer, "holt status", problem.RegistryUnavailable},
		{shopApp, blog, unasked, image.ErrUnauthorized, "holt push -n blog", problem.ImageInOtherNamespace},
		{shopApp, image.Auth{}, unasked, image.ErrUnauthorized, "start a pod that uses the image in the namespace shop", ""},
		{"holt.local/app:1", shop, unasked, image.ErrNotFound, "holt image import", problem.ImageNotImported},
	} {
		s := openStore(t, t.TempDir(), withServers(t, answering(http.StatusServiceUnavailable), c.server))
		_, err := s.Pull(t.Context(), c.ref, c.auth)
		if got := problem.Of(err); got != c.reason {
			t.Errorf("%v has the reason %q, want %q", err, got, c.reason)
		}
		if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.text) {
			t.Errorf("got %v, want %v with %q", err, c.want, c.text)
		}
	}
}

func TestAMissingImageMentionsHoltPushOnce(t *testing.T) {
	unknown := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Docker-Distribution-Api-Version", "registry/2.0")
		http.Error(w, `{"errors": [{"code": "MANIFEST_UNKNOWN", "message": "send it with holt push"}]}`, http.StatusNotFound)
	}
	s := openStore(t, t.TempDir(), withServers(t, unknown, unknown))
	_, err := s.Pull(t.Context(), shopApp, shop)
	if problem.Of(err) != problem.ImageNotPushed || strings.Count(err.Error(), "holt push") != 1 {
		t.Errorf("got %v", err)
	}
}

func TestACachedImageIsOnlyForItsNamespace(t *testing.T) {
	r := startRegistry(t)
	dir := t.TempDir()
	layer := tarOf(t, file("a", "a"))
	r.pushed(t, "shop/app:1", layer)
	r.pushed(t, "blog/same:1", layer)
	s := openStore(t, dir, withServers(t, r.inner.ServeHTTP))
	img := pullAs(t, s, shopApp, shop)
	if same := pullAs(t, s, "holt.local/blog/same:1", blog); strings.Contains(fmt.Sprint(same.Names), "shop") {
		t.Errorf("an equal image has the names of another namespace: %v", same.Names)
	}
	testkit.Must(t, s.Close())
	s = openStore(t, dir, quick)
	for _, ref := range []string{shopApp, "holt.local/shop/app@" + img.Digest} {
		if _, ok := s.LookupFor(ref, shop); !ok {
			t.Errorf("its own namespace does not find %s", ref)
		}
	}
	for _, ref := range append(img.Names, img.ID, strings.TrimPrefix(img.ID, "sha256:"), "holt.local/blog/app@"+img.Digest) {
		for _, auth := range []image.Auth{{}, blog, podOf("shop", "made-again"), podOf("shop", ""), login("me", "x", "shop/s/uid-1")} {
			if _, ok := s.LookupFor(ref, auth); ok {
				t.Errorf("%+v finds %s", auth, ref)
			}
		}
	}
}

// claim uploads an image with this configuration, whose only layer has other content.
func (r *testRegistry) claim(t *testing.T, ref string, config []byte) {
	t.Helper()
	m, err := r.pushed(t, ref, tarOf(t, file("other", "other"))).Manifest()
	testkit.Must(t, err)
	m.Config.Digest, m.Config.Size, err = v1.SHA256(bytes.NewReader(config))
	testkit.Must(t, err)
	via := remote.WithTransport(ownTransport(t))
	testkit.Must(t, remote.WriteLayer(r.parse(t, ref).Context(), static.NewLayer(config, m.Config.MediaType), via))
	testkit.Must(t, remote.Put(r.parse(t, ref), &remote.Descriptor{Descriptor: v1.Descriptor{MediaType: m.MediaType}, Manifest: toJSON(t, m)}, via))
}

func TestAManifestGainsNoLayerByClaimingIt(t *testing.T) {
	r := startRegistry(t)
	s := openStore(t, t.TempDir(), withServers(t, r.inner.ServeHTTP))
	config, err := r.pushed(t, "shop/app:1", tarOf(t, file("secret", "secret"))).RawConfigFile()
	testkit.Must(t, err)
	stored := pullAs(t, s, shopApp, shop).Layers[0]
	for _, config := range [][]byte{config, append(config, ' '), fmt.Appendf(nil, `{"rootfs":{"diff_ids":[%q]}}`, stored)} {
		r.claim(t, "blog/claim:1", config)
		r.claim(t, "shop/claim:1", config)
		for ref, auth := range map[string]image.Auth{
			"holt.local/blog/claim:1": blog, "holt.local/shop/claim:1": podOf("shop", "made-again"), r.host + "/blog/claim:1": {},
		} {
			if _, err := s.Pull(t.Context(), ref, auth); !errors.Is(err, image.ErrCorrupt) {
				t.Errorf("%s with %s: %v", ref, config, err)
			}
		}
	}
}

func TestImagesOfOneNamespaceShareTheirLayers(t *testing.T) {
	r := startRegistry(t)
	dir := t.TempDir()
	base := tarOf(t, file("a", "a"))
	r.pushed(t, "shop/app:1", base)
	large := make([]byte, 5<<20) // more than a manifest may have
	_, _ = rand.Read(large)
	r.pushed(t, "shop/manifests/app:1", base, tarOf(t, file("b", string(large))))
	s := openStore(t, dir, withServers(t, r.inner.ServeHTTP))
	both := []image.Image{pullAs(t, s, shopApp, shop), pullAs(t, s, "holt.local/shop/manifests/app:1", shop)}
	for i, want := range []int{2, 0} {
		testkit.Must(t, s.Remove(t.Context(), both[i].ID))
		if got := entriesOf(t, filepath.Join(dir, "layers")); len(got) != want || both[0].Layers[0] != both[1].Layers[0] {
			t.Errorf("layers %v of %v, want %d", got, both, want)
		}
	}
}

func TestImportedImagesKeepTheirNames(t *testing.T) {
	r := startRegistry(t)
	r.pushed(t, "shop/app:1", tarOf(t, file("a", "pushed")))
	s := openStore(t, t.TempDir(), withServers(t, r.inner.ServeHTTP))
	for _, ref := range []string{"holt.local/app:1", shopApp, "holt.local/shop/a/b:1"} {
		want := mustImport(t, s, small(t, ref, ref).oci(t))
		pulled := pullAs(t, s, ref, shop)
		if found, _ := s.LookupFor(ref, blog); found.ID != want.ID || pulled.ID != want.ID {
			t.Errorf("%s is %q and %q, want %q", ref, pulled.ID, found.ID, want.ID)
		}
	}
}

func TestOnlyAnEntryForHoltLocalComesBeforeTheServers(t *testing.T) {
	servers := startRegistry(t)
	mirror := startRegistry(t)
	servers.pushed(t, "shop/app:1", tarOf(t, file("from", "servers")))
	servers.pushed(t, "shop/app:2", tarOf(t, file("from", "servers")))
	mirror.pushed(t, "shop/app:1", tarOf(t, file("from", "mirror")))
	mirror.pushed(t, "app:1", tarOf(t, file("from", "mirror")))
	auth := login("me", "secret", "shop/secret/1")
	auth.Namespace = shop.Namespace
	for _, c := range []struct{ entry, ref, want string }{
		{"*", shopApp, "servers"},
		{"holt.local", shopApp, "mirror"},
		{"holt.local", "holt.local/app:1", "mirror"},
		{"holt.local", "holt.local/shop/app:2", "servers"},
	} {
		opts := withServers(t, servers.inner.ServeHTTP)
		opts.Registries = writeFile(t, filepath.Join(t.TempDir(), "registries.yaml"),
			fmt.Appendf(nil, "mirrors: {%q: {endpoint: [%q]}}", c.entry, mirror.host))
		s := openStore(t, t.TempDir(), opts)
		if got := mustRead(t, filepath.Join(mount(t, s, pullAs(t, s, c.ref, auth)), "from")); got != c.want {
			t.Errorf("%+v: it comes from %s", c, got)
		}
	}
}
