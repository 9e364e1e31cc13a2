package firstgc

import (
	"os"
	"runtime"
	"runtime/metrics"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/testkit"
)

func percent() uint64 {
	samples := []metrics.Sample{{Name: "/gc/gogc:percent"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64()
}

var atStart uint64

func init() { atStart = percent() }

func TestOnlyTheFirstCollectionIsPostponed(t *testing.T) {
	if os.Getenv("GOGC") != "" {
		testkit.NotApplicable(t, "GOGC overrides the package")
	}
	if atStart != 200 {
		t.Errorf("the process started with %d percent, want 200", atStart)
	}
	for end := time.Now().Add(time.Minute); percent() != 100; runtime.GC() {
		if time.Now().After(end) {
			t.Fatalf("collections leave %d percent, want 100", percent())
		}
	}
}
