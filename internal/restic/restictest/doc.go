// Package restictest gives unit tests the real restic that make restic builds.
//
// It changes PATH for the whole test process and never changes it back, so that parallel tests can use it.
package restictest
