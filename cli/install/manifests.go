package install

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kjson "sigs.k8s.io/json"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/manifests"
	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/kinds"
)

// maxManifests bounds the bytes of all files together.
const maxManifests = 64 << 20

// manifestSet has the objects of --apply.
type manifestSet struct {
	objects []*unstructured.Unstructured // in the order in which they are applied
	files   map[*unstructured.Unstructured]string
}

// readManifests reads files, and directories with their subdirectories. It checks the names, kinds and fields, without a
// cluster.
func readManifests(paths []string) (*manifestSet, error) {
	m := &manifestSet{files: map[*unstructured.Unstructured]string{}}
	documents, err := readDocuments(paths)
	if err != nil {
		return nil, err
	}
	var custom []*unstructured.Unstructured
	seen := map[string]*unstructured.Unstructured{}
	for _, d := range documents {
		u, err := decode(d.JSON)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", d.File, err)
		}
		// A second apply would remove the fields of the first.
		key := u.GroupVersionKind().Group + "/" + cmp.Or(u.GetNamespace(), metav1.NamespaceDefault) + "/" + apply.Name(u)
		if first := seen[key]; first != nil && !reflect.DeepEqual(first, u) {
			return nil, fmt.Errorf("%s: %s differs from the object of that name in %s: remove one of them", d.File, apply.Name(u), m.files[first])
		}
		seen[key] = u
		m.files[u] = d.File
		if _, builtin := newBuiltinObject(u.GroupVersionKind()); !builtin {
			custom = append(custom, u)
		} else {
			m.objects = append(m.objects, u)
		}
	}
	m.objects = append(apply.Sorted(m.objects), custom...) // custom objects must pass the webhooks of their operators
	return m, nil
}

func readDocuments(paths []string) ([]manifests.Document, error) {
	if slices.Contains(paths, "") || slices.Contains(paths, "-") {
		return nil, errors.New("specify a directory or a file")
	}
	documents, err := manifests.Documents(paths, maxManifests)
	if err == nil && len(documents) == 0 {
		err = fmt.Errorf("%s has no objects: manifest file names must end with .yaml, .yml or .json", strings.Join(paths, ", "))
	}
	return documents, err
}

func decode(raw json.RawMessage) (*unstructured.Unstructured, error) {
	// If the header does not parse, apply.Decode reports the error below.
	var head metav1.TypeMeta
	if json.Unmarshal(raw, &head) == nil && head.GroupVersionKind().Group == "kustomize.config.k8s.io" {
		return nil, errors.New("this file is for kustomize: apply the output of kubectl kustomize instead")
	}
	decoded, err := apply.Decode([]json.RawMessage{raw})
	if err != nil {
		return nil, err
	}
	u := decoded[0]
	gvk := u.GroupVersionKind()
	typed, builtin := newBuiltinObject(gvk)
	if typed != nil {
		unknown, err := kjson.UnmarshalStrict(raw, typed)
		if err = errors.Join(append(unknown, err)...); err != nil {
			return nil, fmt.Errorf("%s: %w", apply.Name(u), err)
		}
	} else if !strings.Contains(gvk.Group, ".") || builtin { // a custom group has a dot
		return nil, fmt.Errorf("%s: there is no kind %q in %q: correct the manifest's kind or apiVersion", apply.Name(u), gvk.Kind, u.GetAPIVersion())
	}
	return u, nil
}

// builtinKinds is never extended with custom kinds.
var builtinKinds = sync.OnceValue(kinds.Builtin)

// newBuiltinObject returns an empty object of a built-in kind, so that a manifest can be checked without a cluster.
// The object is nil if this build does not serve the kind in that version. In that case, builtin reports whether it
// stores the kind in another version.
func newBuiltinObject(gvk schema.GroupVersionKind) (object fsm.Value, builtin bool) {
	if kind := builtinKinds().ByKind(gvk); kind != nil {
		return kind.New(), true
	}
	return nil, builtinKinds().ByGroupKind(gvk.GroupKind()) != nil
}
