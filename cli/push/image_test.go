package push

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/cli/engine"
	"github.com/holt-project/holt/internal/imagefile"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/enginetest"
)

// containerdSave has an attestation, an absent platform, and a platform without its layer.
func containerdSave(f files) files {
	attestation := f.image("unknown", plain, "{}")
	attestation.Annotations = map[string]string{"vnd.docker.reference.type": "attestation-manifest"}
	f.layout(f.index(files{}.image("s390x", plain), f.image("riscv64", plain, "extra", "gone"), f.image("amd64", gzipped, "a", "b", "a"), attestation))
	delete(f, imagefile.BlobPath(digest.FromString("gone")))
	return f
}

func TestEveryFormArrivesWhole(t *testing.T) {
	layers := []string{"a", "b", "a"}
	for name, fill := range map[string]func(files) files{
		"old docker":         func(f files) files { return f.docker(plain, layers...) },
		"old docker, gzip":   func(f files) files { return f.docker(gzipped, layers...) },
		"new docker":         func(f files) files { return f.docker(plain, layers...).layout(f.image("amd64", plain, layers...)) },
		"new docker, no tag": func(f files) files { return f.docker(plain, layers...).layout() },
		"containerd":         containerdSave,
		"two tags": func(f files) files {
			d := f.image("amd64", gzipped, layers...)
			return f.layout(d, d)
		},
		"platforms": func(f files) files {
			return f.layout(f.index(f.image("arm64", plain, "b"), f.image("amd64", plain, layers...)))
		},
		"platforms at the top": func(f files) files {
			return f.layout(f.image("arm64", gzipped, "b"), f.image("amd64", plain, layers...))
		},
	} {
		t.Run(name, func(t *testing.T) {
			wantNoTemporaryFiles(t)
			f := fill(files{})
			for _, source := range []Source{f.folder(t), fileWith(t, f.tar(t)), fileWith(t, gzipped(f.tar(t)))} {
				r := newRegistry("linux/amd64")
				result, _ := pushTo(t, open(t, source), r)
				if got := r.pull(t, "amd64"); got != "aba" || result.Layers != 2 || result.SentLayers != 2 {
					t.Errorf("pulled %q after %+v", got, result)
				}
			}
		})
	}
}

func TestWhatIsLeftOutIsNamed(t *testing.T) {
	_, out := pushTo(t, open(t, containerdSave(files{}).folder(t)), newRegistry())
	if !strings.Contains(out, "attestations") || !strings.Contains(out, `["linux/s390x" "linux/riscv64"]`) {
		t.Errorf("the output is %q", out)
	}
}

func TestCompressedImageKeepsItsDigest(t *testing.T) {
	f := files{}
	index := f.index(f.image("amd64", gzipped, "a"), f.image("arm64", gzipped, "b"))
	if got := open(t, f.layout(index).folder(t)).Digest(); got != index.Digest.String() {
		t.Errorf("got %s, want %s", got, index.Digest)
	}
}

// If a new version of the compressor changes this digest, every user sends every layer once more.
func TestCompressionIsReproducible(t *testing.T) {
	var text strings.Builder
	for i := range 300_000 {
		fmt.Fprintln(&text, "a line of a large layer", i*i%9973)
	}
	result, _ := pushTo(t, imageOf(t, text.String()), newRegistry())
	if result.Reference.Digest != "sha256:d3dd8889c7c52cfa6e37a1266d59becc864b306460b7c9d9e25639e4ca25bcf7" || result.SentBytes > int64(text.Len()/4) {
		t.Errorf("%d bytes give %+v", text.Len(), result)
	}
}

func TestBadSources(t *testing.T) {
	wantNoTemporaryFiles(t)
	good := func() files { return files{}.docker(plain, "a") }
	f := files{}
	for _, c := range []struct{ content, want string }{
		{"", "neither an OCI layout"},
		{"FROM scratch", "not a whole tar archive"},
		{gzipped(good().tar(t))[:100], "truncated"},
		{good().put("0/layer.tar", "b").tar(t), "save the image again"},
		{good().put("0/layer.tar", gzipped("b")).tar(t), "save the image again"},
		{good().put("c.json", "{}").tar(t), "1 layers in the manifest, 0 in"},
		{good().put("manifest.json", "[{},{}]").tar(t), "several images"},
		{good().put("manifest.json", `[{"Config":"\u001b"}]`).tar(t), `no file "\x1b"`},
		{f.layout(f.image("amd64", plain, "a"), f.image("amd64", plain, "b")).tar(t), "several images"},
		{f.layout(f.index()).tar(t), "lists no image"},
		{f.layout(f.index(files{}.image("arm64", plain))).tar(t), "has no file"},
	} {
		_, err := Open(t.Context(), fileWith(t, c.content))
		wantError(t, err, c.want)
	}
	_, err := Open(t.Context(), good().put("manifest.json", `[{"Config":"../c.json"}]`).folder(t))
	wantError(t, err, "escapes")
}

func TestInterruptWhileStdinIsSilent(t *testing.T) {
	wantNoTemporaryFiles(t)
	r, w, err := os.Pipe()
	testkit.Must(t, err)
	defer func(stdin *os.File) {
		os.Stdin = stdin
		w.Close()
		r.Close()
	}(os.Stdin)
	os.Stdin = r
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		w.Write(make([]byte, 1<<20)) // more than a pipe holds
		cancel()
	}()
	_, err = Open(ctx, Source{Name: "-"})
	wantError(t, err, "canceled")
}

func TestRealEngines(t *testing.T) {
	testkit.Slow(t)
	dir := t.TempDir()
	enginetest.Install(t, dir)
	t.Setenv("PATH", dir)
	testkit.Must(t, os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte("FROM scratch\nCOPY Dockerfile /\n"), 0o600))
	for _, flags := range []string{"-t shop:1 --platform linux/arm64", "--manifest both:1 --platform linux/amd64,linux/arm64"} {
		if out, err := exec.Command("buildah", append(strings.Fields("build "+flags), dir)...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	if e, err := engine.Find(t.Context(), ""); e.Name != "podman" {
		t.Errorf("found %v, %v", e, err)
	}
	_, err := engine.FindImage(t.Context(), "", "--help")
	wantError(t, err, "docker: the daemon is not running")
	for _, name := range []string{"podman", "buildah"} {
		for image, warns := range map[string]bool{"shop:1": true, "both:1": false} {
			e, err := engine.FindImage(t.Context(), name, image)
			testkit.Must(t, err)
			r := newRegistry("linux/amd64", "linux/arm64")
			source := Source{Engine: e, Name: image}
			result, out := pushTo(t, open(t, source), r)
			if !strings.Contains(r.pull(t, "arm64"), "FROM scratch") || strings.Contains(out, "Warning") != warns {
				t.Errorf("%s of %s does not arrive whole: %s", image, name, out)
			}
			if open(t, source).Digest() != result.Reference.Digest {
				t.Errorf("%s of %s changes its digest", image, name)
			}
		}
	}
}

func TestDockerSavesOneTag(t *testing.T) {
	wantNoTemporaryFiles(t)
	docker := engine.Engine{Name: "docker", Path: fileWith(t, `#!/bin/sh
case "$*" in
"image inspect -- shop:latest") ;;
"save -- shop:latest" | "save -- shop:1") cat "$ARCHIVE" ;;
*) echo a part; echo no such image >&2; exit 1 ;;
esac`).Name}
	testkit.Must(t, os.Chmod(docker.Path, 0o700))
	t.Setenv("ARCHIVE", fileWith(t, files{}.docker(plain, "a").tar(t)).Name)
	open(t, Source{Engine: docker, Name: "shop"})
	open(t, Source{Engine: docker, Name: "shop:1"})
	_, err := Open(t.Context(), Source{Engine: docker, Name: "other"})
	wantError(t, err, "docker: no such image")
}

func TestDockerSavesAnIncompleteImage(t *testing.T) {
	wantNoTemporaryFiles(t)
	f := files{}
	f.layout(f.image("amd64", plain, "gone"))
	delete(f, imagefile.BlobPath(digest.FromString("gone")))
	archive := fileWith(t, f.tar(t))
	t.Setenv("ARCHIVE", archive.Name)
	docker := engine.Engine{Name: "docker", Path: fileWith(t, "#!/bin/sh\ncat \"$ARCHIVE\"").Name}
	testkit.Must(t, os.Chmod(docker.Path, 0o700))
	for _, source := range []Source{archive, {Engine: docker, Name: "shop:1"}} {
		_, err := Open(t.Context(), source)
		wantError(t, err, "has no file")
		wantError(t, err, "pull or build it again")
	}
}

func FuzzOpen(f *testing.F) {
	seed := containerdSave(files{}).docker(plain, "a")
	f.Add(seed["index.json"].Data, []byte("[]"), []byte("{}"))
	f.Add([]byte("{}"), seed["manifest.json"].Data, seed["c.json"].Data)
	f.Fuzz(func(t *testing.T, index, manifest, config []byte) {
		seed.put("index.json", string(index)).put("manifest.json", string(manifest)).put("c.json", string(config))
		if img, err := Open(t.Context(), fileWith(t, seed.tar(t))); err == nil {
			defer img.Close()
			pushTo(t, img, newRegistry())
		}
	})
}
