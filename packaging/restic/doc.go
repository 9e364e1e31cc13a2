// Package restic pins the version of restic that Holt runs to back up volumes. It has no code of its own.
//
// `make dist` embeds the program in the Linux builds of holt, and `make restic` builds it as bin/restic. This is a separate Go
// module, so that restic keeps the dependencies that it was released with, and none of them can reach the holt binary.
package restic
