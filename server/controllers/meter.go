package controllers

import "time"

// Meter counts what a control loop does. The loop's goroutine calls it.
type Meter interface {
	// Due is told how many keys are about to be planned.
	Due(keys int)
	// Waited is told for each key how long it was due before its plan.
	Waited(time.Duration)
	// Planned is told how many keys were planned, how many of them are tried again because a change failed, and how long it took.
	Planned(keys, failed int, took time.Duration)
}

// unmetered counts nothing.
type unmetered struct{}

func (unmetered) Due(int)                         {}
func (unmetered) Waited(time.Duration)            {}
func (unmetered) Planned(int, int, time.Duration) {}
