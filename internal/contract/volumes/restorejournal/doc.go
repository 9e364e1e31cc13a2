// Package restorejournal has the record of an unfinished holt namespace restore. The command resumes from it, and the leader keeps
// the recovery point that it names. See cli/namespace/DESIGN.md.
//
// The functions are pure.
package restorejournal
