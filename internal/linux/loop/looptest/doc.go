// Package looptest gives tests a block device that is backed by a temporary file.
//
// Each device belongs to one test, and is detached when that test ends. Parallel tests may use the package.
package looptest
