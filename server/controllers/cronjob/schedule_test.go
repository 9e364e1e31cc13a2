package cronjob

import (
	"testing"
	"time"
	_ "time/tzdata" // the test must not depend on the machine's zones

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/testkit"
)

func TestNextRun(t *testing.T) {
	const never = "0001-01-01T00:00:00Z"
	for _, test := range []struct{ schedule, zone, from, want string }{
		{"*/15 9-17 * * 1-5", "UTC", "2030-01-04T17:45:00Z", "2030-01-07T09:00:00Z"},
		{"0 0 13 * 5", "UTC", "2030-01-01T00:00:00Z", "2030-01-04T00:00:00Z"}, // either day field is enough
		{"0 0 29 2 *", "UTC", "2030-01-01T00:00:00Z", "2032-02-29T00:00:00Z"},
		{"0 0 30 2 *", "UTC", "2030-01-01T00:00:00Z", never},
		{"TZ=UTC", "UTC", "2030-01-01T00:00:00Z", never}, // the library panics on it
		{"@every 90s", "UTC", "2030-01-01T00:00:00.5Z", "2030-01-01T00:01:30Z"},
		{"@daily", "America/Los_Angeles", "2030-01-01T00:00:00Z", "2030-01-01T00:00:00-08:00"},
		{"30 2 * * *", "Europe/Berlin", "2030-03-30T23:00:00Z", "2030-04-01T02:30:00+02:00"}, // the hour is skipped on March 31
	} {
		from, err := time.Parse(time.RFC3339Nano, test.from)
		testkit.Must(t, err)
		c := &batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: test.schedule, TimeZone: &test.zone}}
		if got := NextRun(c, from).Format(time.RFC3339); got != test.want {
			t.Errorf("%q after %s: got %s, want %s", test.schedule, test.from, got, test.want)
		}
	}
}

func TestALastRunBeforeASkippedDay(t *testing.T) {
	c := &batchv1.CronJob{Spec: batchv1.CronJobSpec{Schedule: "0 0 5 * *", TimeZone: new("Pacific/Apia")}}
	c.Status.LastScheduleTime = new(metav1.Date(2011, time.December, 20, 0, 0, 0, 0, time.UTC))
	cal, err := calendarOf(c, time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC))
	testkit.Must(t, err)
	if got := cal.next().Format(time.RFC3339); got != "2030-01-05T00:00:00+13:00" {
		t.Errorf("the next run is at %s", got)
	}
}
