package controllers

import "time"

// Meter records the metrics of a control loop. It is called from the loop's goroutine.
type Meter interface {
	// Due records how many keys are about to be planned.
	Due(keys int)
	// Waited records how long one key was dirty before it was planned.
	Waited(time.Duration)
	// Planned records one step: how many keys were planned, how many will be retried because a change failed, and how
	// long the step took.
	Planned(keys, failed int, took time.Duration)
}

// unmetered is a Meter that records nothing.
type unmetered struct{}

func (unmetered) Due(int)                         {}
func (unmetered) Waited(time.Duration)            {}
func (unmetered) Planned(int, int, time.Duration) {}
