package main

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"path"

	"github.com/opencontainers/go-digest"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// registryDir is where agnhost's fake-registry-server looks for the repository "pause".
const registryDir = "/var/registry/pause"

// registryLayer has the image pause:testing, which tests pull from agnhost's fake-registry-server.
func registryLayer() (ociarchive.Layer, error) {
	var archive bytes.Buffer
	err := ociarchive.Write(&archive, ociarchive.Spec{
		Name:   "pause:testing",
		Config: ociv1.ImageConfig{Entrypoint: []string{"/sleep", "365d"}},
		Layers: []ociarchive.Layer{{"/sleep": {Source: busybox, Mode: 0o755}}},
	})
	if err != nil {
		return nil, err
	}
	files, err := readTar(&archive)
	if err != nil {
		return nil, err
	}
	var index ociv1.Index
	if err := json.Unmarshal(files[ociv1.ImageIndexFile], &index); err != nil {
		return nil, err
	}
	manifest := index.Manifests[0].Digest
	layer := ociarchive.Layer{path.Join(registryDir, "manifests", "testing"): {Data: []byte(manifest)}}
	for name, data := range files {
		if path.Dir(name) != path.Join(ociv1.ImageBlobsDir, digest.SHA256.String()) {
			continue
		}
		hash := path.Base(name)
		kind := "blobs"
		if hash == manifest.Encoded() {
			kind = "manifests"
		}
		layer[path.Join(registryDir, kind, digest.SHA256.String(), hash[:2], hash, "data")] = ociarchive.File{Data: data}
	}
	return layer, nil
}

// readTar returns the contents of an archive's entries by name.
func readTar(r io.Reader) (map[string][]byte, error) {
	files := map[string][]byte{}
	archive := tar.NewReader(r)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return files, nil
		}
		if err != nil {
			return nil, err
		}
		files[header.Name], err = io.ReadAll(archive)
		if err != nil {
			return nil, err
		}
	}
}
