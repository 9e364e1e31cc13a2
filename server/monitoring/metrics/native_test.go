package metrics

import (
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/api"
)

func TestLatencyIsAlsoANativeHistogram(t *testing.T) {
	s := New("v1")
	s.API().Series(api.Traffic{Verb: "LIST", Version: "v1", Resource: "pods"}).Ended(200, 1, 30*time.Millisecond)
	families, err := s.registry.Gather()
	testkit.Must(t, err)
	for _, family := range families {
		if family.GetName() != "apiserver_request_duration_seconds" {
			continue
		}
		histogram := family.Metric[0].Histogram
		if len(histogram.PositiveSpan) == 0 || len(histogram.Bucket) == 0 {
			t.Errorf("want both native and classic buckets in %v", histogram)
		}
		return
	}
	t.Error("the metric is missing")
}
