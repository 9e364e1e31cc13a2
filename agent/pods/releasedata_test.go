package pods

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/status"
	"github.com/holt-project/holt/agent/shim/record"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

// TestRecordsOfEachRelease wants the status that the release reported from each record. A rewrite must lose no key.
func TestRecordsOfEachRelease(t *testing.T) {
	releasedata.Each(t, func(t *testing.T, dir string) {
		pods := releasedata.Read[[]corev1.Pod](t, dir, "pods.json")
		if records, _ := os.ReadDir(filepath.Join(dir, "agent", "pods")); len(records) != len(pods) || len(pods) == 0 {
			t.Fatalf("%d pods have %d records", len(pods), len(records))
		}
		for _, pod := range pods {
			folder := podDir(filepath.Join(dir, "agent"), pod.UID)
			written := releasedata.Read[any](t, folder, recordName)
			r, err := readRecord(folder)
			if err != nil || r == nil {
				t.Fatalf("%s has the record %v, %v", pod.Name, r, err)
			}
			// The servers set the class, and the conditions have the times of their changes.
			ignored := cmpopts.IgnoreFields(corev1.PodStatus{}, "QOSClass", "Conditions", "AllocatedResources", "Resources")
			// The worker derives the pod's own resources from the record's allocation.
			if pod.Status.AllocatedResources != nil && (r.Allocated == nil || !r.Allocated.Matches(&pod)) {
				t.Errorf("the record of %s has the allocation %+v", pod.Name, r.Allocated)
			}
			if diff := cmp.Diff(pod.Status, status.Of(&pod, &r.Facts), ignored, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("the status of %s (-release +this build):\n%s", pod.Name, diff)
			}
			if err := r.write(folder, record.Write); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(written, releasedata.Read[any](t, folder, recordName)); diff != "" {
				t.Errorf("the record of %s (-release +this build):\n%s", pod.Name, diff)
			}
		}
	})
}
