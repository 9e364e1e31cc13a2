//go:build !cgo || !seccomp

package basefilter

import "errors"

// Load fails, because this build has no libseccomp.
func Load() error { return errors.ErrUnsupported }
