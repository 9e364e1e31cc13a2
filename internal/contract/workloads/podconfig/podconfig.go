package podconfig

import (
	"cmp"
	"encoding/json"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

const (
	// VersionAnnotation of a pod has a hash of the project's ConfigMaps and Secrets that it uses. Jobs have none.
	VersionAnnotation = "holt.dev/configuration"
	// VersionParameter of an agent's GET has the VersionOf the pod that needs the object.
	VersionParameter = "podConfiguration"
	// CopyOfAnnotation of a copy has the name of its original, which is of the same kind and in the same namespace.
	CopyOfAnnotation = "holt.dev/last-good-values-of"
	// EarlierAnnotation of an original has a list of Earlier as JSON.
	EarlierAnnotation = "holt.dev/earlier-values"
)

// VersionOf returns the version of a pod or a template. One that holt deploy has not stamped is known by the revision of its workload.
// A Job's pod has no version.
func VersionOf(meta *metav1.ObjectMeta) string {
	return cmp.Or(meta.Annotations[VersionAnnotation], meta.Labels[appsv1.DefaultDeploymentUniqueLabelKey],
		meta.Labels[appsv1.ControllerRevisionHashLabelKey])
}

// Earlier says where some versions find the values that they had before a deploy. It is in the original and has the copy's UID,
// because the right to create an object must not be enough to give other values to pods.
type Earlier struct {
	Versions []string  `json:"versions"`
	Copy     string    `json:"copy"`
	CopyUID  types.UID `json:"copyUID"`
	// Keys are those that deploys have added, changed or removed since. All others come from the original.
	Keys []string `json:"keys"`
}

// Encode returns the value of EarlierAnnotation.
func Encode(all []Earlier) string {
	encoded, _ := json.Marshal(all) // strings always encode
	return string(encoded)
}

// Decode returns the list in an object's annotations. A malformed one counts as empty.
func Decode(annotations map[string]string) (all []Earlier) {
	encoded, exists := annotations[EarlierAnnotation]
	if !exists || json.Unmarshal([]byte(encoded), &all) != nil {
		return nil
	}
	return all
}

// For returns where the pods of a version find their values, unless they get the object's own.
func For(annotations map[string]string, version string) (earlier Earlier, exists bool) {
	for _, earlier := range Decode(annotations) {
		if slices.Contains(earlier.Versions, version) {
			return earlier, true
		}
	}
	return earlier, false
}
