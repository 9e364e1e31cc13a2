package main

import (
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holt-project/holt/server/kinds"
)

//go:embed examples cluster.yaml intended.yaml
var files embed.FS

const namespace = "compare"

// object is a decoded JSON object.
type object = map[string]any

// example is a valid object.
type example struct {
	kind   *kinds.Kind
	name   string
	object object
}

// collection returns the URL path that creates the example.
func (e example) collection() string {
	root := path.Join("/apis", e.kind.GVK.Group, e.kind.GVK.Version)
	if e.kind.GVK.Group == "" {
		root = "/api/v1"
	}
	if e.kind.Namespaced {
		root = path.Join(root, "namespaces", namespace)
	}
	return path.Join(root, e.kind.Resource)
}

// url returns the URL path of the stored example.
func (e example) url() string { return e.collection() + "/" + e.name }

// readExamples returns the objects of the embedded files that match the pattern.
func readExamples(pattern string) ([]example, error) {
	names, err := fs.Glob(files, pattern)
	if err != nil {
		return nil, err
	}
	registry := kinds.Builtin()
	var all []example
	for _, name := range names {
		text, err := files.ReadFile(name)
		if err != nil {
			return nil, err
		}
		for i, document := range strings.Split(string(text), "\n---\n") {
			var u unstructured.Unstructured
			if err := yaml.Unmarshal([]byte(document), &u.Object); err != nil {
				return nil, fmt.Errorf("%s, document %d: %w", name, i+1, err)
			}
			k := registry.ByKind(u.GroupVersionKind())
			if k == nil {
				return nil, fmt.Errorf("%s, document %d: Holt does not serve %s", name, i+1, u.GroupVersionKind())
			}
			all = append(all, example{k, u.GetName(), u.Object})
		}
	}
	return all, nil
}
