// Package cronschedule parses the schedule of a CronJob, so that the API, the controller and holt deploy accept the same ones.
//
// It holds no state, and may be called concurrently.
package cronschedule
