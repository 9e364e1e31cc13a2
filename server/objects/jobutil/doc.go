// Package jobutil reads the conditions of a Job, for several controllers.
//
// Its functions are pure and safe for concurrent use.
package jobutil
