package podconfig

import (
	"encoding/json"
	"slices"

	"k8s.io/apimachinery/pkg/types"
)

const (
	// VersionAnnotation of a pod has a hash of the project's ConfigMaps and Secrets that it uses. Jobs have none.
	VersionAnnotation = "holt.dev/configuration"
	// VersionParameter of an agent's GET has the VersionAnnotation of the pod that needs the object.
	VersionParameter = "podConfiguration"
	// CopyOfAnnotation of a copy has the name of its original, which is of the same kind and in the same namespace.
	CopyOfAnnotation = "holt.dev/last-good-values-of"
	// ChangeAnnotation of an original has a Change as JSON.
	ChangeAnnotation = "holt.dev/unfinished-change"
)

// Change says where an object's last good values are. It is in the original and has the copy's UID, because the right to create an
// object must not be enough to give other values to pods.
type Change struct {
	Copy    string    `json:"copy"`
	CopyUID types.UID `json:"copyUID"`
	// NewVersions are the versions whose pods get the new values.
	NewVersions []string `json:"newVersions"`
}

// Encode returns the value of ChangeAnnotation.
func (c Change) Encode() string {
	encoded, _ := json.Marshal(c) // strings always encode
	return string(encoded)
}

// Withheld returns the change in an object's annotations, if the pods of a version must not get it.
func Withheld(annotations map[string]string, version string) (change Change, isWithheld bool) {
	if version == "" || json.Unmarshal([]byte(annotations[ChangeAnnotation]), &change) != nil {
		return change, false
	}
	return change, !slices.Contains(change.NewVersions, version)
}
