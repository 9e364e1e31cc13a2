package cronschedule

import (
	"errors"
	"strings"

	"github.com/robfig/cron/v3"
)

// Parse parses the schedule of a CronJob. The result's Next method works in the time zone of its argument, and
// returns the zero time for a schedule that is never due, such as February 30.
func Parse(schedule string) (cron.Schedule, error) {
	// This check must come first, because the parser panics on "TZ=UTC" without any fields.
	if strings.Contains(schedule, "TZ") {
		return nil, errors.New("cannot use TZ or CRON_TZ in schedule, use timeZone field instead")
	}
	return cron.ParseStandard(schedule)
}
