package alerts

import (
	"slices"

	"github.com/holt-project/holt/internal/holtapi"
)

// removeDetails removes all that programs have printed, and the values of changes. It changes the alerts in place, but not the
// report that they were made from.
func removeDetails(alerts []holtapi.Alert) {
	for i := range alerts {
		alert := &alerts[i]
		alert.Log = nil
		alert.Output = ""
		alert.Changes = slices.Clone(alert.Changes)
		for j := range alert.Changes {
			alert.Changes[j].Summary = ""
		}
	}
}
