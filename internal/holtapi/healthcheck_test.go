package holtapi

import (
	"reflect"
	"testing"
	"time"
)

func TestHealthCheckOf(t *testing.T) {
	for config, want := range map[string]HealthCheck{
		`{}`:                                  {},
		`{"Healthcheck": {"Test": ["NONE"]}}`: {},
		`{"Healthcheck": {"Test": "ping"}}`:   {},
		`{"Healthcheck": {"Test": ["CMD", "ping"], "Interval": 5000000000, "StartPeriod": 60000000000, "Retries": 2}}`: {
			Test: []string{"CMD", "ping"}, Interval: 5 * time.Second, StartPeriod: time.Minute, Retries: 2},
		`{"Healthcheck": {"Test": ["CMD-SHELL", "a b"]}, "Shell": ["bash", "-c"]}`: {Test: []string{"CMD", "bash", "-c", "a b"}},
	} {
		if got := HealthCheckOf([]byte(`{"config": ` + config + `}`)); !reflect.DeepEqual(*got, want) {
			t.Errorf("%s gives %+v, want %+v", config, *got, want)
		}
	}
}
