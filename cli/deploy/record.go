package deploy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/cli/compose"
)

// The labels and annotations of an ApplySet.
const (
	partOfLabel          = "applyset.kubernetes.io/part-of"
	idLabel              = "applyset.kubernetes.io/id"
	toolingAnnotation    = "applyset.kubernetes.io/tooling"
	kindsAnnotation      = "applyset.kubernetes.io/contains-group-kinds"
	namespacesAnnotation = "applyset.kubernetes.io/additional-namespaces"
)

// record is the ConfigMap that says where a project's objects are, and how it was made. It is the parent of an ApplySet.
type record struct {
	namespace, name   string
	kinds, namespaces sets.Set[string]
	// pins has the images that an update has pinned, as NAME:TAG@DIGEST by service.
	pins map[string]string
	// sources is nil for manifests, and for a project that only v0.4.0 has deployed.
	sources *compose.Inputs
	// origin is the namespace that holt namespace restore --into has first copied the project from, if any.
	origin string
	// stored is the ConfigMap that was read, or nil.
	stored object
}

func newRecord(namespace, project string) *record {
	return &record{
		namespace:  namespace,
		name:       manager + "-" + project,
		kinds:      sets.New[string](),
		namespaces: sets.New(namespace),
		pins:       map[string]string{},
	}
}

// id returns the ID of the ApplySet, which every object of the project carries in partOfLabel.
func (c *record) id() string {
	sum := sha256.Sum256([]byte(c.name + "." + c.namespace + ".ConfigMap."))
	return "applyset-" + base64.RawURLEncoding.EncodeToString(sum[:]) + "-v1"
}

func (c *record) add(u object) {
	c.kinds.Insert(kindOf(u).String())
	c.namespaces.Insert(u.GetNamespace()).Delete("")
}

func (c *record) object() object {
	u := newObject(apply.ConfigMap, c.namespace, c.name)
	u.SetLabels(map[string]string{idLabel: c.id()})
	otherNamespaces := c.namespaces.Clone().Delete(c.namespace)
	u.SetAnnotations(map[string]string{
		toolingAnnotation:    "holt/v1",
		kindsAnnotation:      strings.Join(sets.List(c.kinds), ","),
		namespacesAnnotation: strings.Join(sets.List(otherNamespaces), ","),
	})
	pins, _ := json.Marshal(c.pins) // strings always encode
	remembered, _ := json.Marshal(c.sources)
	// The command of v0.4.0 rejects a record without the key ready.
	data := map[string]any{"ready": "{}", "pins": string(pins), "sources": string(remembered)}
	if c.origin != "" {
		data["origin"] = c.origin
	}
	u.Object["data"] = data
	return u
}

func (c *record) read(u object) error {
	sourcesErr := json.Unmarshal([]byte(cmp.Or(field[string](u, "data.sources"), "null")), &c.sources)
	pinsErr := json.Unmarshal([]byte(cmp.Or(field[string](u, "data.pins"), "{}")), &c.pins)
	if u.GetLabels()[idLabel] != c.id() || sourcesErr != nil || pinsErr != nil || c.pins == nil {
		return fmt.Errorf("%s is not a valid holt deploy record: delete it, or choose another name with --name", keyOf(u))
	}
	c.stored = u
	c.origin = field[string](u, "data.origin")
	c.kinds.Insert(strings.Split(u.GetAnnotations()[kindsAnnotation], ",")...).Delete("")
	c.namespaces.Insert(strings.Split(u.GetAnnotations()[namespacesAnnotation], ",")...).Delete("")
	return nil
}

// findRecord returns the first record that the namespaces have, or an empty one in the first namespace.
func (r *reader) findRecord(ctx context.Context, project string, namespaces ...string) (*record, error) {
	for _, namespace := range namespaces {
		c := newRecord(namespace, project)
		live, err := r.cluster.Get(ctx, c.object())
		if err != nil {
			return nil, explainForbidden(err)
		}
		if live != nil {
			return c, c.read(live)
		}
	}
	return newRecord(namespaces[0], project), nil
}

// isSaved reports whether the cluster has the record as it is now.
func (c *record) isSaved() bool {
	u := c.object()
	return c.stored != nil && maps.Equal(u.GetAnnotations(), c.stored.GetAnnotations()) && reflect.DeepEqual(dataOf(u), dataOf(c.stored))
}

func explainForbidden(err error) error {
	if apierrors.IsForbidden(err) {
		return fmt.Errorf("%w; use -n to choose a namespace in which you have the \"edit\" role", err)
	}
	return err
}

// wasApplied reports whether holt deploy applied the object. The label is not proof enough, because controllers copy
// labels to the objects that they create.
func wasApplied(live object) bool {
	return slices.ContainsFunc(live.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool { return e.Manager == manager })
}
