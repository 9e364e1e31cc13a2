// Package basefilter turns profile.Base into a filter for the kernel, without libseccomp's compiler. The shim's DESIGN.md has the reason.
//
// libseccomp still supplies the numbers of the calls. A test holds the result against its compiler, for every call.
package basefilter
