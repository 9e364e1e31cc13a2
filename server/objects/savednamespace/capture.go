package savednamespace

import (
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kjson "k8s.io/apimachinery/pkg/util/json"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// Capture returns a namespace as the view has it. A custom object keeps the version in which it is stored.
func Capture(v fsm.View, registry *kinds.Registry, name string, now time.Time) (holtapi.SavedNamespace, error) {
	namespace, exists := v.Get(fsm.Key{Resource: "namespaces", Name: name})
	if !exists {
		return holtapi.SavedNamespace{}, fmt.Errorf("the namespace %s does not exist", name)
	}
	saved := holtapi.SavedNamespace{Taken: now.UTC(), Namespace: *namespace.Value.(*corev1.Namespace).DeepCopy()}
	for _, resource := range Resources(registry) {
		for o := range v.List(resource, name) {
			if isReplaceable(o.Value) {
				continue
			}
			u, err := toUnstructured(o)
			if err != nil {
				return holtapi.SavedNamespace{}, fmt.Errorf("save %s: %w", o.Key, err)
			}
			saved.Objects = append(saved.Objects, u)
		}
	}
	for o := range v.List(volumeutil.Claims, name) {
		claim := o.Value.(*corev1.PersistentVolumeClaim)
		pv := volumeutil.Volume(v, claim.Spec.VolumeName)
		// The author of a claim can name any volume, so the volume's claimRef decides.
		if pv != nil && pv.Spec.ClaimRef != nil && pv.Spec.ClaimRef.UID == claim.UID {
			saved.Volumes = append(saved.Volumes, *pv.DeepCopy())
		}
	}
	return saved, nil
}

// Resources returns the names under which the state has the objects that Capture reads.
func Resources(registry *kinds.Registry) []string {
	resources := []string{kinds.CustomObjects}
	for _, k := range registry.All() {
		if k.Namespaced && k.Resource != "events" {
			resources = append(resources, k.Key("", "").Resource)
		}
	}
	return resources
}

func isReplaceable(value fsm.Value) bool {
	_, isPod := value.(*corev1.Pod)
	return isPod && metav1.GetControllerOfNoCopy(value) != nil
}

func toUnstructured(o *fsm.Object) (*unstructured.Unstructured, error) {
	data, err := json.Marshal(o.Value)
	if err != nil {
		return nil, err
	}
	u := &unstructured.Unstructured{}
	return u, kjson.Unmarshal(data, &u.Object)
}
