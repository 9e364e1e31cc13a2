// Package linters pins actionlint, which `make lint` runs, and govulncheck, which `make vulncheck` runs.
//
// It is a Go module of its own, so that their dependencies cannot move the versions in Holt's go.mod.
package linters
