//go:build !failpoints

package failpoint

// Built reports whether this build has failpoints.
const Built = false

// Here does nothing in this build.
func Here(Point) {}
