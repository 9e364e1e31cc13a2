package packaging

import (
	"slices"
	"strings"
	"testing"
)

// systemd stops units in the reverse order of their start. drbd-utils 9.35 has split the first of these units into the other two.
func TestHoltStopsBeforeDRBD(t *testing.T) {
	var after []string
	for line := range strings.Lines(Unit) {
		if units, ok := strings.CutPrefix(line, "After="); ok {
			after = append(after, strings.Fields(units)...)
		}
	}
	for _, unit := range []string{"drbd-graceful-shutdown.service", "drbd-graceful-disconnect.service", "drbd-graceful-down.service"} {
		if !slices.Contains(after, unit) {
			t.Errorf("holt@.service is not ordered after %s", unit)
		}
	}
}
