package compose

import (
	"cmp"
	"encoding/json"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/holt-project/holt/internal/holtapi"
)

// imageHealthAnnotation has the HEALTHCHECK from which a workload's probes were made. A deploy that cannot read the image uses it,
// because it would otherwise remove the probes and replace the pods.
const imageHealthAnnotation = "holt.dev/image-healthcheck"

// inheritHealthCheck completes the service's healthcheck from its image, if the file has one without a test, or if another service
// waits for this one to be healthy. As in Docker, each key in the file overrides that of the image.
func (s *service) inheritHealthCheck() {
	check := valueOf(s.HealthCheck)
	isNeeded := s.HealthCheck != nil || s.awaited(types.ServiceConditionHealthy)
	if !isNeeded || s.w.kind == job || check.Disable || len(check.Test) > 0 {
		return
	}
	image := cmp.Or(s.t.options.images[s.Name].HealthCheck, s.deployedHealthCheck())
	if image == nil {
		s.healthIsUnknown = true
		return
	}
	if len(image.Test) == 0 {
		return
	}
	check.Test = image.Test
	check.Interval = cmp.Or(check.Interval, new(types.Duration(image.Interval)))
	check.Timeout = cmp.Or(check.Timeout, new(types.Duration(image.Timeout)))
	check.StartPeriod = cmp.Or(check.StartPeriod, new(types.Duration(image.StartPeriod)))
	check.StartInterval = cmp.Or(check.StartInterval, new(types.Duration(image.StartInterval)))
	check.Retries = cmp.Or(check.Retries, new(uint64(max(image.Retries, 0))))
	s.HealthCheck = &check
	s.typed[inHealth] = commandOfTest(image.Test) // the image's words come from no variable
	encoded, _ := json.Marshal(image)             // texts and numbers always encode
	s.w.annotations[imageHealthAnnotation] = string(encoded)
}

// deployedHealthCheck returns the HEALTHCHECK that the last deploy used, or nil.
func (s *service) deployedHealthCheck() *holtapi.HealthCheck {
	var encoded string
	for _, d := range s.t.cluster.Deployments {
		if d.Name == s.w.name {
			encoded = d.Annotations[imageHealthAnnotation]
		}
	}
	for _, d := range s.t.cluster.DaemonSets {
		if d.Name == s.w.name {
			encoded = d.Annotations[imageHealthAnnotation]
		}
	}
	var check holtapi.HealthCheck
	if err := json.Unmarshal([]byte(encoded), &check); err != nil {
		return nil
	}
	return &check
}

// awaitHealth translates the condition service_healthy. Like Docker Compose, it rejects a required dependency that has no health check.
func (s *service) awaitHealth(at key, dependency *service, isRequired bool) {
	switch {
	case dependency.w.kind == job:
	case dependency.container.ReadinessProbe != nil:
		dependency.w.mustBecomeHealthy = dependency.w.mustBecomeHealthy || isRequired
	case !dependency.healthIsUnknown && !isRequired:
		at.note("%s has no health check, so the deploy only waits for it to start: add a healthcheck to it", dependency.Name)
	case !dependency.healthIsUnknown:
		at.reject("%s has no health check, in the file or in its image, so it never becomes healthy: "+
			"add a healthcheck to it, or use the condition service_started", dependency.Name)
	case s.t.options.images != nil: // the images have been looked up
		at.noteAbout(informative, dependency.Name, "an image's HEALTHCHECK could not be read, so the deploy does not wait for it: add a healthcheck to %s")
	}
}
