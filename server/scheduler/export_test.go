package scheduler

import (
	"github.com/holt-project/holt/server/controllers"
	"github.com/holt-project/holt/server/scheduler/dra"
)

// NewWithLimits is New with other limits for the search for devices.
func NewWithLimits(limits dra.Limits) controllers.Controller {
	return newController(func() bool { return false }, nil, limits)
}
