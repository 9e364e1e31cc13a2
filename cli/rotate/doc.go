// Package rotate leads a rotation of the cluster's keys through its phases, for holt rotate.
//
// The servers hold the phase and decide when it may change (server/cluster/rotation). This package keeps no state, so a second run
// resumes where the first stopped.
package rotate
