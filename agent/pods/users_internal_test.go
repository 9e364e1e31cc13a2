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
	for i := uint32(2); i < rangeCount; i++ {
		ranges.keep(firstPodUser+i*usersPerPod, "other")
	}
	if first, err := ranges.take("new"); err != nil || first != firstPodUser+usersPerPod {
		t.Errorf("got %#x, %v; want the second range", first, err)
	}
	if first, err := ranges.take("extra"); err == nil {
		t.Errorf("got the range at %#x, although all ranges are in use", first)
	}
}

func TestNodesDoNotAllBeginWithTheSameRange(t *testing.T) {
	seen := map[uint32]bool{}
	for range 10 {
		ranges := idRanges{pods: map[uint32]types.UID{}}
		first, err := ranges.take("pod")
		if err != nil || first < firstPodUser || first > lastPodUser || first%usersPerPod != 0 {
			t.Fatalf("got %#x, %v", first, err)
		}
		seen[first] = true
	}
	if len(seen) == 1 {
		t.Error("ten nodes gave their first pod the same range")
	}
}
