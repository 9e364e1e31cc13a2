package totalloss

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/kinds"
	"github.com/holt-project/holt/server/objects/savednamespace"
	"github.com/holt-project/holt/server/objects/volumeutil"
)

// followsNewest reports whether an object comes from the state if that is newer than the point. Access that has been revoked must
// not return, and a volume snapshot must match its cluster-wide content.
func followsNewest(key fsm.Key, value fsm.Value) bool {
	switch key.Resource {
	case "rolebindings.rbac.authorization.k8s.io", "roles.rbac.authorization.k8s.io", volumeutil.Snapshots:
		return true
	}
	secret, isSecret := value.(*corev1.Secret)
	return isSecret && secret.Type == corev1.SecretTypeServiceAccountToken
}

// Merger combines the state with the objects of recovery points. Call Add and Remove at most once for each namespace, and add
// the oldest point first, so that a PersistentVolume ends up with the claim that had it last.
type Merger struct {
	amendment
	registry *kinds.Registry
	saved    time.Time
	// handles has the CSI volumes that have a PersistentVolume.
	handles map[csiHandle]bool
}

type csiHandle struct{ driver, id string }

// NewMerger begins with the state as it was saved at the given time. The registry must have the state's custom kinds.
func NewMerger(registry *kinds.Registry, view fsm.View, saved time.Time) *Merger {
	m := &Merger{amendment: amendment{view: view, changed: map[fsm.Key]fsm.Value{}}, registry: registry, saved: saved, handles: map[csiHandle]bool{}}
	for pv := range volumeutil.All(view) {
		if csi := pv.Spec.CSI; csi != nil {
			m.handles[csiHandle{csi.Driver, csi.VolumeHandle}] = true
		}
	}
	return m
}

// Changes returns the result in the form that Amend returns.
func (m *Merger) Changes() (map[fsm.Key][]byte, error) { return m.encode(m.registry) }

// Remove leaves out a namespace with all its objects.
func (m *Merger) Remove(namespace string) {
	m.remove(fsm.Key{Resource: namespaces, Name: namespace})
	for _, resource := range append(savednamespace.Resources(m.registry), "events") {
		for o := range m.view.List(resource, namespace) {
			m.remove(o.Key)
		}
	}
}

// Add replaces the objects of a namespace with those of its point. It returns the objects, as KIND.GROUP/NAME, that it has left
// out because the state has no CRD for their kind and version. After an error, nothing has changed.
func (m *Merger) Add(point holtapi.SavedNamespace) (undefined []string, err error) {
	objects := map[fsm.Key]fsm.Value{}
	for _, u := range point.Objects {
		key, value, err := m.decode(u)
		if err != nil {
			return nil, fmt.Errorf("decode %s %s: %w", u.GetKind(), u.GetName(), err)
		}
		if value == nil {
			undefined = append(undefined, u.GroupVersionKind().GroupKind().String()+"/"+u.GetName())
			continue
		}
		objects[key] = value
	}

	name := point.Namespace.Name
	namespaceKey := fsm.Key{Resource: namespaces, Name: name}
	if stored, exists := m.view.Get(namespaceKey); !exists || stored.Value.GetUID() != point.Namespace.UID {
		m.Remove(name)
	}
	stateIsNewer := !point.Taken.After(m.saved)
	if !stateIsNewer || !m.has(namespaceKey) {
		m.changed[namespaceKey] = point.Namespace.DeepCopy() // its labels and annotations set limits and security levels
	}
	for _, resource := range savednamespace.Resources(m.registry) {
		for o := range m.view.List(resource, name) {
			if !isAPIService(o.Key) && !(stateIsNewer && outlivesPoint(o, objects)) {
				m.remove(o.Key)
			}
		}
	}
	for key, value := range objects {
		isSuperseded := stateIsNewer && (followsNewest(key, value) || m.has(key))
		if !isSuperseded && !isAPIService(key) {
			m.changed[key] = value
		}
	}
	for i := range point.Volumes {
		m.addVolume(&point.Volumes[i], stateIsNewer)
	}
	if stateIsNewer {
		m.disownNewerData(name, objects)
	}
	return undefined, nil
}

// decode returns a nil value if the object's kind or version is unknown.
func (m *Merger) decode(u *unstructured.Unstructured) (fsm.Key, fsm.Value, error) {
	gvk := u.GroupVersionKind()
	kind := m.registry.ByGroupKind(gvk.GroupKind())
	if kind != nil && kind.Custom != nil {
		kind = kind.Custom.Versions[u.GetAPIVersion()]
	} else {
		kind = m.registry.ByKind(gvk)
	}
	if kind == nil || !kind.Namespaced {
		return fsm.Key{}, nil, nil
	}
	data, err := u.MarshalJSON()
	if err != nil {
		return fsm.Key{}, nil, err
	}
	value := kind.New()
	err = json.Unmarshal(data, value)
	return kind.Key(u.GetNamespace(), u.GetName()), value, err
}

// outlivesPoint reports whether an object of the state stays, given the objects of an older point. Claims and images do, because
// they stand for data. The state also knows better which volume a claim has, and whether it has been restored since.
func outlivesPoint(o *fsm.Object, point map[fsm.Key]fsm.Value) bool {
	older := point[o.Key]
	switch o.Resource {
	case "serviceaccounts":
		// An account is created again to revoke its tokens, which the old UID would make valid again.
		return older != nil && older.GetUID() != o.Value.GetUID()
	case volumeutil.Claims:
		return true
	case images.TagStore, images.ManifestStore:
		return older == nil
	}
	return followsNewest(o.Key, o.Value)
}

// isAPIService reports whether an object belongs to the Service default/kubernetes, which the servers maintain.
func isAPIService(key fsm.Key) bool {
	isPart := key.Resource == services || key.Resource == "endpoints" || key.Resource == "endpointslices.discovery.k8s.io"
	return isPart && key.Namespace == metav1.NamespaceDefault && key.Name == "kubernetes"
}

// has reports whether the result has an object with this key.
func (m *Merger) has(key fsm.Key) bool {
	if value, changed := m.changed[key]; changed {
		return value != nil
	}
	_, exists := m.view.Get(key)
	return exists
}

// addVolume adds a PersistentVolume of a point, unless newer objects say what has become of it.
func (m *Merger) addVolume(pv *corev1.PersistentVolume, stateIsNewer bool) {
	key := fsm.Key{Resource: volumeutil.Volumes, Name: pv.Name}
	if stateIsNewer {
		_, inState := m.view.Get(key)
		claimKey := fsm.Key{Resource: volumeutil.Claims, Namespace: pv.Spec.ClaimRef.Namespace, Name: pv.Spec.ClaimRef.Name}
		hasLaterClaim := m.changed[claimKey] == nil
		hasOtherName := pv.Spec.CSI != nil && m.handles[csiHandle{pv.Spec.CSI.Driver, pv.Spec.CSI.VolumeHandle}]
		if inState || hasLaterClaim || hasOtherName {
			return
		}
	}
	m.changed[key] = pv.DeepCopy()
}

// disownNewerData keeps the garbage collector from deleting the state's claims and volume snapshots along with owners that the
// point lacks. A pod stays the owner, because that marks an ephemeral volume, or a claim that was about to be deleted.
func (m *Merger) disownNewerData(namespace string, point map[fsm.Key]fsm.Value) {
	inPoint := map[types.UID]bool{}
	for _, value := range point {
		inPoint[value.GetUID()] = true
	}
	isMissing := func(owner metav1.OwnerReference) bool { return owner.Kind != "Pod" && !inPoint[owner.UID] }
	for _, resource := range []string{volumeutil.Claims, volumeutil.Snapshots} {
		for o := range m.view.List(resource, namespace) {
			if slices.ContainsFunc(o.Value.GetOwnerReferences(), isMissing) {
				next := o.Value.DeepCopyObject().(fsm.Value)
				next.SetOwnerReferences(slices.DeleteFunc(next.GetOwnerReferences(), isMissing))
				m.changed[o.Key] = next
			}
		}
	}
}
