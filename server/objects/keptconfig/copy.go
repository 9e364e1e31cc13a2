package keptconfig

import (
	"crypto/sha256"
	"fmt"
	"iter"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/objects/protected"
)

// The resources that are copied.
const (
	ConfigMaps = "configmaps"
	Secrets    = "secrets"
)

const (
	namePrefix = "holt-kept-"
	// These annotations of a copy have the name and the resource version of its original.
	nameAnnotation    = "holt.dev/kept-name"
	versionAnnotation = "holt.dev/kept-resource-version"
)

// CopyKey returns the key that the copy of an object has.
func CopyKey(original fsm.Key) fsm.Key {
	name := namePrefix + original.Name
	if len(name) > validation.DNS1123SubdomainMaxLength {
		name = fmt.Sprintf("%s%x", namePrefix, sha256.Sum256([]byte(original.Name)))
	}
	return fsm.Key{Resource: original.Resource, Namespace: original.Namespace, Name: name}
}

// OriginalKey returns the key of the object's original, if the object is a copy.
func OriginalKey(o *fsm.Object) (original fsm.Key, isCopy bool) {
	original = o.Key
	original.Name = o.Value.GetAnnotations()[nameAnnotation]
	return original, original.Name != "" && mayCopy(original) && CopyKey(original) == o.Key
}

// mayCopy excludes the cluster's own keys, because their names are what protects them.
func mayCopy(key fsm.Key) bool {
	return (key.Resource == ConfigMaps || key.Resource == Secrets) && !protected.Locked(key)
}

// CopyOf returns the stored copy of an object, or nil.
func CopyOf(v fsm.View, original fsm.Key) *fsm.Object {
	o, exists := v.Get(CopyKey(original))
	if !exists {
		return nil
	}
	if key, isCopy := OriginalKey(o); !isCopy || key != original {
		return nil
	}
	return o
}

// Originals returns the keys of the objects in a namespace that have a copy.
func Originals(v fsm.View, resource, namespace string) iter.Seq[fsm.Key] {
	return func(yield func(fsm.Key) bool) {
		for o := range v.ListFrom(resource, namespace, fsm.Key{Resource: resource, Namespace: namespace, Name: namePrefix}) {
			if !strings.HasPrefix(o.Name, namePrefix) {
				return
			}
			if original, isCopy := OriginalKey(o); isCopy && !yield(original) {
				return
			}
		}
	}
}

// ForPods returns the object that pods get under a key: the stored one, or else its copy under the original's name.
func ForPods(v fsm.View, key fsm.Key) (o *fsm.Object, exists bool) {
	if o, exists := v.Get(key); exists {
		return o, true
	}
	kept := CopyOf(v, key)
	if kept == nil {
		return nil, false
	}
	renamed := kept.Value.DeepCopyObject().(fsm.Value)
	renamed.SetName(key.Name)
	return &fsm.Object{Key: key, Revision: kept.Revision, Value: renamed}, true
}

// IsOlder reports whether the copy was made from an earlier version of the original.
func IsOlder(kept, original *fsm.Object) bool {
	copied, err := strconv.ParseUint(kept.Value.GetAnnotations()[versionAnnotation], 10, 64)
	return err != nil || copied < original.Revision
}

// NewCopy returns a copy of a ConfigMap or a Secret. The holders own it, so that even a server that does not know this package
// deletes the copy together with them.
func NewCopy(original *fsm.Object, holders []*appsv1.Deployment) fsm.Value {
	meta := metav1.ObjectMeta{
		Namespace:   original.Namespace,
		Name:        CopyKey(original.Key).Name,
		Annotations: map[string]string{nameAnnotation: original.Name, versionAnnotation: strconv.FormatUint(original.Revision, 10)},
	}
	for _, d := range holders {
		meta.OwnerReferences = append(meta.OwnerReferences, OwnerReference(d))
	}
	if secret, isSecret := original.Value.(*corev1.Secret); isSecret {
		return &corev1.Secret{ObjectMeta: meta, Type: secret.Type, Data: secret.Data}
	}
	configMap := original.Value.(*corev1.ConfigMap)
	return &corev1.ConfigMap{ObjectMeta: meta, Data: configMap.Data, BinaryData: configMap.BinaryData}
}

// OwnerReference returns the reference from a copy to a Deployment that holds it.
func OwnerReference(d *appsv1.Deployment) metav1.OwnerReference {
	return metav1.OwnerReference{APIVersion: appsv1.SchemeGroupVersion.String(), Kind: "Deployment", Name: d.Name, UID: d.UID}
}

// Explain tells the user why a deleted object has a copy, and how to remove that.
func Explain(original fsm.Key, holder *appsv1.Deployment) string {
	kind := strings.TrimSuffix(original.Resource, "s")
	return fmt.Sprintf("the old version of deployment/%s still needs %s/%s, so Holt keeps a copy until that version has gone; "+
		"to remove the copy now, run: kubectl delete %[2]s/%[4]s -n %[5]s", holder.Name, kind, original.Name, CopyKey(original).Name, original.Namespace)
}
