package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// images are the names in the suite's manifests. The echo server also stands in for CoreDNS: its pod has to be ready,
// but only the tests of UDPRoute ask it, and it would forward to public name servers.
var images = []string{
	"registry.k8s.io/gateway-api/echo-basic:v1.5.1",
	"registry.k8s.io/gateway-api/echo-basic:v1.6.0-dev.2",
	"registry.k8s.io/gateway-api/echo-basic:v1.6.0-dev.3",
	"registry.k8s.io/coredns/coredns:v1.12.2",
}

// pack writes an archive for each image, and returns their folder.
func pack(suite string) (string, error) {
	folder := filepath.Join(suite, "images")
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return "", err
	}
	for i, name := range images {
		f, err := os.Create(filepath.Join(folder, fmt.Sprintf("%d.tar", i)))
		if err != nil {
			return "", err
		}
		spec := ociarchive.Spec{Name: name, Config: ociv1.ImageConfig{Entrypoint: []string{"/echo-basic"}, User: "65532:65532"},
			Layers: []ociarchive.Layer{{"/echo-basic": {Source: filepath.Join(suite, "echo-basic"), Mode: 0o755}}}}
		if err := errors.Join(ociarchive.Write(f, spec), f.Close()); err != nil {
			return "", err
		}
	}
	return folder, nil
}
