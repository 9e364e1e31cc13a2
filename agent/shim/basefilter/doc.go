// Package basefilter compiles profile.Base to a BPF filter without libseccomp's compiler. See the shim's DESIGN.md for the
// reason.
//
// libseccomp still supplies the system call numbers. A test compares the result with its compiler's for every call.
package basefilter
