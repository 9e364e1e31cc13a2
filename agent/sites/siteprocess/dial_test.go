package siteprocess

import (
	"fmt"
	"testing"
)

func TestANamespaceHoldsFewLanes(t *testing.T) {
	d := newRemoteDialer(nil)
	lanes := map[uint64]bool{}
	for i := range 1000 {
		lanes[d.laneOf("tenant", fmt.Sprint("h", i, ".test:80"))] = true
	}
	if len(lanes) != lanesOfNamespace {
		t.Errorf("%d lanes", len(lanes))
	}
}
