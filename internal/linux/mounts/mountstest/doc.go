// Package mountstest creates file systems that hang, and block devices, for tests.
//
// Its functions need root, and undo their work when the test ends.
package mountstest
