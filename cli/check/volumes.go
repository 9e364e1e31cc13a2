package check

import (
	"cmp"

	"github.com/holt-project/holt/agent/volume/diskimage"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/linux/loop"
)

// The checks in this file call the functions that make the agent's offer, so the command and the scheduler agree.

// sizedVolumes reports the first missing requirement. It is only a warning, because Holt runs without these classes.
func sizedVolumes(c *checker) {
	err := diskimage.Check(diskimage.Ext4)
	if err == nil {
		err = loop.Check()
	}
	if err != nil {
		cause, nextStep := splitNextStep(err)
		c.add(Warning, `the "sized" and "replicated" storage classes do not work on this machine: `+cause, nextStep)
	}
}

func checkXFS() error { return diskimage.Check(diskimage.XFS) }

// optional wraps the check of a feature that most machines do not need. If it is missing, that is not even a warning.
func optional(check func() error) func(*checker) {
	return func(c *checker) {
		if err := check(); err != nil {
			cause, nextStep := splitNextStep(err)
			c.add(OK, "this optional volume type does not work on this machine: "+cause, nextStep)
		}
	}
}

// splitNextStep returns an error's cause and its next step.
func splitNextStep(err error) (cause, nextStep string) {
	cause, nextStep = problem.SplitNextStep(err)
	return cause, cmp.Or(nextStep, "run holt check as root")
}
