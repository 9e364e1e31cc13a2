package changes

import (
	"reflect"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/holtapi"
)

type managerEntry = metav1.ManagedFieldsEntry

// writer returns the entry of the field manager that made a write. It returns the zero entry if that cannot be determined.
// An update that only removes fields leaves no trace of its manager.
func writer(before, after []managerEntry, t holtapi.ChangeType) managerEntry {
	for _, e := range after {
		i := slices.IndexFunc(before, func(old managerEntry) bool {
			return old.Manager == e.Manager && old.Operation == e.Operation && old.Subresource == e.Subresource && old.APIVersion == e.APIVersion
		})
		// The writer's entry is new, has a new time, or has gained fields.
		if i < 0 || !before[i].Time.Equal(e.Time) || before[i].FieldsV1.Size() < e.FieldsV1.Size() {
			return e
		}
	}
	if !reflect.DeepEqual(before, after) {
		return managerEntry{}
	}
	return repeatedWriter(after, t)
}

// repeatedWriter guesses the manager of a write that left the entries unchanged. That happens when a manager changes only
// its own fields, either within the same second as its last write or through the scale subresource.
func repeatedWriter(entries []managerEntry, t holtapi.ChangeType) (newest managerEntry) {
	for _, e := range entries {
		switch {
		case e.Subresource == "scale" && t == holtapi.ChangeScaled:
			return managerEntry{Manager: e.Manager}
		case e.Subresource != "":
		case newest.Time == nil || newest.Time.Before(e.Time):
			newest = e
		case newest.Time.Equal(e.Time):
			newest.Manager = ""
		}
	}
	return newest
}
