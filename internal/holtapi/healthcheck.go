package holtapi

import (
	"encoding/json"
	"slices"
	"time"
)

// HealthCheck is the HEALTHCHECK of an image. An image without one has the zero value.
type HealthCheck struct {
	// Test begins with CMD or CMD-SHELL, as in a Compose file.
	Test          []string      `json:"test,omitempty"`
	Interval      time.Duration `json:"interval,omitempty"`
	Timeout       time.Duration `json:"timeout,omitempty"`
	StartPeriod   time.Duration `json:"startPeriod,omitempty"`
	StartInterval time.Duration `json:"startInterval,omitempty"`
	Retries       int           `json:"retries,omitempty"`
}

// HealthCheckOf reads the HEALTHCHECK from the JSON of an image's configuration. Only Docker's format has that field, so the OCI
// types drop it. The result is never nil, and a malformed check counts as none.
func HealthCheckOf(config []byte) *HealthCheck {
	var image struct {
		Config struct {
			Healthcheck HealthCheck
			Shell       []string
		}
	}
	err := json.Unmarshal(config, &image)
	check := image.Config.Healthcheck
	if err != nil || len(check.Test) < 2 || check.Test[0] != "CMD" && check.Test[0] != "CMD-SHELL" {
		return &HealthCheck{}
	}
	if check.Test[0] == "CMD-SHELL" && len(image.Config.Shell) > 0 {
		check.Test = slices.Concat([]string{"CMD"}, image.Config.Shell, check.Test[1:])
	}
	return &check
}
