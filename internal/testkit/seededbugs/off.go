//go:build !seededbugs

package seededbugs

// On is false: this build has no deliberate bugs.
func On(Bug) bool { return false }
