package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"

	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
)

// recipe says what one of the suite's images is made of.
type recipe struct {
	config ociv1.ImageConfig
	layers []ociarchive.Layer
}

// pack writes an archive for each of the suite's images that has a recipe, and returns their folder.
// The tests of storage and of autoscaling have their own directories, because every agent imports all archives.
func (o options) pack(ctx context.Context) (string, error) {
	folder := filepath.Join(o.suite, "images")
	if o.storage {
		folder += "-storage"
	}
	if o.scaling {
		folder += "-autoscaling"
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		return "", err
	}
	names, err := wanted(ctx, o.suite)
	if err != nil {
		return "", err
	}
	recipes, err := recipes(o.suite)
	if err != nil {
		return "", err
	}
	for _, name := range names {
		r, ok := recipes[repository(name)]
		if !ok || !o.needs(repository(name)) {
			continue
		}
		file := filepath.Join(folder, strings.NewReplacer("/", "_", ":", "_").Replace(name)+".tar")
		if err := debianimage.Refresh(file, ociarchive.Spec{Name: name, Layers: r.layers, Config: r.config}); err != nil {
			return "", err
		}
	}
	if o.storage {
		return folder, o.driver().Pack(folder)
	}
	return folder, nil
}

// needs leaves out the large images that only other kinds of run use.
func (o options) needs(repository string) bool {
	if o.scaling {
		return repository == "agnhost" || repository == "resource-consumer"
	}
	if o.storage {
		return !slices.Contains([]string{"etcd", "kitten", "nautilus", "resource-consumer", "sample-apiserver"}, repository)
	}
	return !strings.HasPrefix(repository, "csi-") && repository != "resource-consumer"
}

// wanted are the names of the images that the suite's tests run.
func wanted(ctx context.Context, suite string) ([]string, error) {
	out, err := exec.CommandContext(ctx, filepath.Join(suite, "e2e.test"), "-list-images").Output()
	if err != nil {
		return nil, fmt.Errorf("asking e2e.test for its images: %w", err)
	}
	// The manifest of the sample device plug-in names another tag than the list.
	return append(strings.Fields(string(out)), "registry.k8s.io/e2e-test-images/sample-device-plugin:1.8.0"), nil
}

// repository is the last part of an image's name, without the tag. Images of registries that the suite expects to refuse
// it have none.
func repository(name string) string {
	if !strings.HasPrefix(name, "registry.k8s.io/") {
		return ""
	}
	repo, _, _ := strings.Cut(path.Base(name), ":")
	return repo
}

// recipes are by the image's repository.
func recipes(suite string) (map[string]recipe, error) {
	applets, err := busyboxLayer()
	if err != nil {
		return nil, err
	}
	base, network, err := debianLayers()
	if err != nil {
		return nil, err
	}
	registry, err := registryLayer()
	if err != nil {
		return nil, fmt.Errorf("packing the image of agnhost's registry: %w", err)
	}
	program := func(name, as string, mode int64) ociarchive.Layer {
		return ociarchive.Layer{as: {Source: filepath.Join(suite, name), Mode: mode}}
	}
	source := func(name string) ociarchive.File {
		return ociarchive.File{Source: filepath.Join(suite, "sources", name)}
	}
	coredns := program("coredns", "/coredns", 0o755)
	agnhost := recipe{
		config: ociv1.ImageConfig{Env: environment, Entrypoint: []string{"/agnhost"}, Cmd: []string{"pause"}},
		layers: []ociarchive.Layer{base, network, coredns, registry, program("agnhost", "/agnhost", 0o755), {
			"/agnhost-2":     {Link: "agnhost"},
			"/uploads/":      {},
			"/localhost.crt": source("agnhost/porter/localhost.crt"),
			"/localhost.key": source("agnhost/porter/localhost.key"),
		}},
	}
	// Pictures of cats and squids, to tell one version of an application from the other.
	picture := func(name string) recipe {
		r := agnhost
		r.config.Cmd = []string{"test-webserver"}
		r.layers = append(append([]ociarchive.Layer{}, agnhost.layers...), ociarchive.Layer{
			"/data.json": source(name + "/html/data.json"), "/" + name + ".jpg": source(name + "/html/" + name + ".jpg"),
			// A test of image volumes looks for what the suite's own image is made from.
			"/etc/os-release": {Data: []byte("NAME=\"a stand-in for Alpine Linux\"\n")},
		})
		return r
	}
	shell := func(layers ...ociarchive.Layer) recipe {
		return recipe{config: ociv1.ImageConfig{Env: environment, Cmd: []string{"sh"}}, layers: layers}
	}
	nonroot := shell(base)
	nonroot.config.User = "1234"
	nonewprivs := recipe{
		config: ociv1.ImageConfig{Env: environment, Cmd: []string{"nnp"}},
		layers: []ociarchive.Layer{base, program("nonewprivs", "/usr/local/bin/nnp", 0o6755)},
	}
	all := map[string]recipe{
		"agnhost":           agnhost,
		"busybox":           shell(applets),
		"glibc-dns-testing": shell(base, network, coredns),
		"ipc-utils":         shell(base),
		"kitten":            picture("kitten"),
		"nautilus":          picture("nautilus"),
		"nginx":             webServer(base),
		"nonewprivs":        nonewprivs,
		"nonroot":           nonroot,
		"pause": {
			config: ociv1.ImageConfig{Env: environment, Entrypoint: []string{"/agnhost", "pause"}},
			layers: agnhost.layers,
		},
		"regression-issue-74839": {
			config: ociv1.ImageConfig{Env: environment, Entrypoint: []string{"/regression-issue-74839"}},
			layers: []ociarchive.Layer{program("regression-issue-74839", "/regression-issue-74839", 0o755)},
		},
	}
	// These programs are optional, because CI runs the suite without them.
	for repository, optional := range map[string]struct {
		name, as string
		base     []ociarchive.Layer
	}{
		"etcd":                      {name: "etcd", as: "/usr/local/bin/etcd"},
		"sample-apiserver":          {name: "sample-apiserver", as: "/sample-apiserver"},
		"sample-device-plugin":      {name: "sample-device-plugin", as: "/sampledeviceplugin", base: []ociarchive.Layer{base}},
		"hostpathplugin":            {name: "hostpathplugin", as: "/hostpathplugin", base: []ociarchive.Layer{base}},
		"csi-attacher":              {name: "csi", as: "/csi-attacher"},
		"csi-node-driver-registrar": {name: "csi", as: "/csi-node-driver-registrar"},
		"csi-provisioner":           {name: "csi-provisioner", as: "/csi-provisioner"},
		"csi-resizer":               {name: "csi-resizer", as: "/csi-resizer"},
		"csi-snapshotter":           {name: "csi-snapshotter", as: "/csi-snapshotter"},
	} {
		if _, err := os.Stat(filepath.Join(suite, optional.name)); err == nil {
			all[repository] = recipe{
				config: ociv1.ImageConfig{Env: environment, Entrypoint: []string{optional.as}},
				layers: append(optional.base, program(optional.name, optional.as, 0o755)),
			}
		}
	}
	if _, err := os.Stat(filepath.Join(suite, "resource-consumer")); err == nil {
		consumer := program("resource-consumer", "/consumer", 0o755)
		consumer["/consume-cpu/consume-cpu"] = ociarchive.File{Source: filepath.Join(suite, "consume-cpu"), Mode: 0o755}
		if err := debianimage.AddPrograms(consumer, "stress"); err != nil {
			return nil, err
		}
		all["resource-consumer"] = recipe{
			config: ociv1.ImageConfig{Env: environment, Entrypoint: []string{"/consumer"}},
			layers: []ociarchive.Layer{base, consumer},
		}
	}
	return all, nil
}

// webServer stands in for nginx, as far as the suite knows it: a page on port 80, whose file can be moved away.
// The server alone is busybox's, because installing Debian's nginx would start a service on the developer's machine.
func webServer(base ociarchive.Layer) recipe {
	const root = "/usr/share/nginx/html"
	return recipe{
		config: ociv1.ImageConfig{
			Env:          environment,
			Entrypoint:   []string{"/bin/httpd", "-f", "-p", "80", "-h", root},
			ExposedPorts: map[string]struct{}{"80/tcp": {}},
		},
		layers: []ociarchive.Layer{base, {
			"/usr/bin/httpd":     {Source: busybox, Mode: 0o755},
			root + "/index.html": {Data: []byte("<html><body><h1>It works!</h1></body></html>\n")},
		}},
	}
}
