package check

import (
	"cmp"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/problem"
	"github.com/holt-project/holt/internal/linux/loop"
)

// The checks in this file call the functions that make the agent's offer, so the command and the scheduler agree.

func sizedVolumes(c *checker) {
	if err := cmp.Or(diskimage.Check(diskimage.Ext4), loop.Check()); err != nil {
		cause, remedy := splitRemedy(err)
		c.add(Warning, "the classes sized and replicated do not work here: "+cause, remedy)
	}
}

func checkXFS() error { return diskimage.Check(diskimage.XFS) }

// optional makes the check of a feature that most machines do without, so its lack is not even a warning.
func optional(check func() error) func(*checker) {
	return func(c *checker) {
		if err := check(); err != nil {
			cause, remedy := splitRemedy(err)
			c.add(OK, "such volumes are optional, and do not work here: "+cause, remedy)
		}
	}
}

// splitRemedy returns an error's cause and its next step.
func splitRemedy(err error) (cause, remedy string) {
	cause, remedy = problem.SplitNextStep(err)
	return cause, cmp.Or(remedy, "run holt check as root")
}
