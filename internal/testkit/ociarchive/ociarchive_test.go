package ociarchive_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

func spec() ociarchive.Spec {
	return ociarchive.Spec{
		Name: "holt.local/x:1",
		Layers: []ociarchive.Layer{
			{"/bin/x": {Data: []byte("x"), Mode: 0o755}, "/etc/a/b": {Data: []byte("b")}},
			{"/etc/a/c": {Data: []byte("c")}},
		},
		Config: ociv1.ImageConfig{Entrypoint: []string{"/bin/x"}, User: "1:1", Labels: map[string]string{"l": "v", "k": "w"}},
	}
}

func write(t *testing.T, s ociarchive.Spec) []byte {
	t.Helper()
	var b bytes.Buffer
	if err := ociarchive.Write(&b, s); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// contents are the files of an archive by their names.
func contents(t *testing.T, archive io.Reader) map[string][]byte {
	t.Helper()
	files := map[string][]byte{}
	r := tar.NewReader(archive)
	for {
		hdr, err := r.Next()
		if err == io.EOF {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		if files[hdr.Name], err = io.ReadAll(r); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWriteIsDeterministic(t *testing.T) {
	if !bytes.Equal(write(t, spec()), write(t, spec())) {
		t.Error("two archives of one spec differ")
	}
}

func TestWriteMakesALayoutWithMatchingDigests(t *testing.T) {
	files := contents(t, bytes.NewReader(write(t, spec())))
	for name, data := range files {
		if want, ok := strings.CutPrefix(name, "blobs/sha256/"); ok && want != "" {
			if sum := sha256.Sum256(data); hex.EncodeToString(sum[:]) != want {
				t.Errorf("blob %s has the digest %x", want, sum)
			}
		}
	}
	var index ociv1.Index
	if err := json.Unmarshal(files["index.json"], &index); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"org.opencontainers.image.ref.name": "1", "io.containerd.image.name": "holt.local/x:1"}
	if diff := cmp.Diff(want, index.Manifests[0].Annotations); diff != "" {
		t.Errorf("annotations (-want +got):\n%s", diff)
	}
	var m ociv1.Manifest
	if err := json.Unmarshal(files["blobs/sha256/"+index.Manifests[0].Digest.Encoded()], &m); err != nil {
		t.Fatal(err)
	}
	var image ociv1.Image
	if err := json.Unmarshal(files["blobs/sha256/"+m.Config.Digest.Encoded()], &image); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(spec().Config, image.Config); diff != "" {
		t.Errorf("config (-want +got):\n%s", diff)
	}
	if len(m.Layers) != 2 || len(image.RootFS.DiffIDs) != 2 {
		t.Errorf("%d layers, %d diff IDs; want 2", len(m.Layers), len(image.RootFS.DiffIDs))
	}
	if len(image.History) != 2 {
		t.Errorf("the history has %d entries; want one for each layer", len(image.History))
	}
}

func TestWriteTakesFilesOfTheHost(t *testing.T) {
	s := spec()
	source := filepath.Join(t.TempDir(), "x")
	if err := os.WriteFile(source, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Layers[0]["/bin/x"] = ociarchive.File{Source: source, Mode: 0o755}
	if !bytes.Equal(write(t, s), write(t, spec())) {
		t.Error("a source and the same data give different archives")
	}
}

func TestWriteRefusesWhatItCannotWrite(t *testing.T) {
	for name, change := range map[string]func(*ociarchive.Spec){
		"no tag":     func(s *ociarchive.Spec) { s.Name = "localhost:5000/x" },
		"no name":    func(s *ociarchive.Spec) { s.Name = "" },
		"no source":  func(s *ociarchive.Spec) { s.Layers[0]["/y"] = ociarchive.File{Source: "/does/not/exist"} },
		"empty path": func(s *ociarchive.Spec) { s.Layers[0]["/"] = ociarchive.File{} },
	} {
		s := spec()
		change(&s)
		if err := ociarchive.Write(io.Discard, s); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestWriteMakesLinksAndFolders(t *testing.T) {
	layer := ociarchive.Layer{
		"/tmp/": {Mode: 0o1777}, "/tmp/x": {Data: []byte("x")}, "/empty/": {}, "/bin/sh": {Link: "busybox"},
	}
	archive := write(t, ociarchive.Spec{Name: "holt.local/x:1", Layers: []ociarchive.Layer{layer}})
	got := map[string]string{}
	for name, data := range contents(t, bytes.NewReader(archive)) {
		if !bytes.HasPrefix(data, []byte{0x1f, 0x8b}) {
			continue
		}
		unzipped, err := gzip.NewReader(bytes.NewReader(data))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		r := tar.NewReader(unzipped)
		for hdr, err := r.Next(); err != io.EOF; hdr, err = r.Next() {
			if err != nil {
				t.Fatal(err)
			}
			got[hdr.Name] = fmt.Sprintf("%c %o %s", hdr.Typeflag, hdr.Mode, hdr.Linkname)
		}
	}
	want := map[string]string{
		"tmp/": "5 1777 ", "tmp/x": "0 644 ", "empty/": "5 755 ", "bin/": "5 755 ", "bin/sh": "2 777 busybox",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the layer's entries (-want +got):\n%s", diff)
	}
}
