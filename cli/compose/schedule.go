package compose

import (
	"strings"
	"time"

	"github.com/holt-project/holt/internal/contract/workloads/cronschedule"
)

// The keys of x-holt that run a service on a schedule.
const (
	scheduleKey = "schedule"
	timeZoneKey = "time_zone"
)

// maxCronJobName leaves room for the suffix in the names of a CronJob's Jobs.
const maxCronJobName = 52

func (s *service) isScheduled() bool {
	_, isSet := s.settings[scheduleKey]
	return isSet
}

// schedule makes the service's Job the template of a CronJob.
func (s *service) schedule() {
	at := s.at(extension, scheduleKey)
	zone := s.settings[timeZoneKey]
	if !s.isScheduled() {
		if zone != "" {
			s.at(extension, timeZoneKey).reject("a time zone applies only to a schedule: add %s, or remove this key", scheduleKey)
		}
		return
	}
	s.w.schedule = s.settings[scheduleKey]
	s.w.timeZone = zone
	parsed, err := cronschedule.Parse(s.w.schedule)
	switch {
	case strings.Contains(s.w.schedule, "TZ="):
		at.reject("a schedule cannot contain a time zone: move it to the key %s", timeZoneKey)
	case err != nil:
		at.reject(`the schedule is not valid (%v): write the five fields of a crontab, such as "30 3 * * *" for 03:30 every day`, err)
	case parsed.Next(time.Now()).IsZero():
		at.reject("the schedule is never due: check its day and its month")
	case len(s.Ports) > 0 || s.sitePort != 0:
		at.reject("a scheduled service is not running between its runs, so it cannot publish a port or a website: remove one of the two")
	case s.Deploy.Mode == "global":
		at.reject("a scheduled service cannot run on every node: remove deploy.mode")
	case len(s.w.name) > maxCronJobName:
		at.reject("the name of a scheduled service may have at most %d characters: shorten it", maxCronJobName)
	}
	if isUnknownZone(zone) {
		s.at(extension, timeZoneKey).reject("%.80q is not a time zone: write a name such as Europe/Berlin", zone)
	}
}

// isUnknownZone leaves the decision to the API if this machine has no time zone database.
func isUnknownZone(zone string) bool {
	if _, err := time.LoadLocation("Etc/UTC"); err != nil {
		return false
	}
	_, err := time.LoadLocation(zone)
	return err != nil || strings.EqualFold(zone, "Local")
}
