// Package cronschedule parses the schedule of a CronJob, so that the API, the controller and holt deploy accept the same ones.
package cronschedule
