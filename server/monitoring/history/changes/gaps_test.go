package changes

import (
	"testing"
	"time"
)

func TestManyGapsOfOneNamespaceStayItsOwn(t *testing.T) {
	start := time.Now()
	quiet := gap{stream{Namespace: "quiet", Class: writes}, start, start, reasonStorm}
	gaps := []gap{quiet}
	for i := range 2 * maxGaps {
		at := start.Add(time.Duration(i) * time.Hour)
		gaps = withGap(gaps, gap{stream{Namespace: "busy", Class: writes}, at, at, reasonStorm})
	}
	if len(gaps) != maxGaps || gaps[0] != quiet || gaps[1].Namespace != "busy" || !gaps[1].From.Equal(start) {
		t.Errorf("%d gaps, beginning with %+v", len(gaps), gaps[:2])
	}
}
