package pods

import (
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

func TestNoRangeIsAllocatedWhileAPodsRangeIsUnknown(t *testing.T) {
	ranges := idRanges{pods: map[uint32]types.UID{}}
	ranges.markUnknown("old")
	if first, err := ranges.take("new"); err == nil {
		t.Fatalf("got the range at %#x, which may be in use", first)
	}
	ranges.keep(firstPodUser, "old")
	if first, err := ranges.take("new"); err != nil || first != firstPodUser+usersPerPod {
		t.Errorf("got %#x, %v; want the second range", first, err)
	}
}
