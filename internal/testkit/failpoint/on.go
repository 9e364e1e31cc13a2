//go:build failpoints

package failpoint

import "os"

// Built reports whether this build has failpoints.
const Built = true

// Here kills the process if HOLT_FAILPOINT selects this point.
func Here(p Point) {
	if os.Getenv("HOLT_FAILPOINT") != string(p) {
		return
	}
	if self, err := os.FindProcess(os.Getpid()); err == nil {
		_ = self.Kill()
	}
	select {} // the signal is on its way
}
