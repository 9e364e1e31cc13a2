// Package grace decides how much longer than usual a standby waits for the silent holder of an address.
//
// The extra time is zero in a calm cluster. It grows after a false alarm, and shrinks by a second each minute. Machines
// send each other their extra time and keep the largest, so one false alarm teaches all of them. A standby does not wait
// the extra time for a process that has exited, which Processes detects.
//
// A value of this package belongs to one goroutine.
package grace
