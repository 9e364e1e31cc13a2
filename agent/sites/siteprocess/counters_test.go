package siteprocess

import (
	"bytes"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/holt-project/holt/internal/contract/nodes/nodestats"
)

func TestOnlyRoutesCanExceedTheLimitOfCounters(t *testing.T) {
	for lastPath, fits := range map[string]bool{nodestats.NoPath: true, "/": false} {
		var sent bytes.Buffer
		encoder := cbor.NewEncoder(&sent)
		for i := range maxCounters + 1 {
			var c nodestats.Counter
			c.Path = "/"
			if i == maxCounters {
				c.Path = lastPath
			}
			if err := encoder.Encode(c); err != nil {
				t.Fatal(err)
			}
		}
		all, err := readCounters(&sent)
		if fits != (err == nil) || fits != (len(all) == maxCounters) {
			t.Errorf("with %q as the last path: %d counters, error %v", lastPath, len(all), err)
		}
	}
}
