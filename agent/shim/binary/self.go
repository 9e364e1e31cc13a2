package binary

import (
	"errors"
	"io/fs"
)

const goInstall = "install gcc, pkg-config and libseccomp-dev, then run: " +
	"CGO_ENABLED=1 go install -tags seccomp github.com/holt-project/holt@latest"

var (
	// ErrNotBuilt means that this holt cannot run pods.
	ErrNotBuilt = errors.New("this holt binary does not include a shim, so it cannot run pods; build it with \"make build\", or " + goInstall)
	// ErrNoSeccomp means that this holt runs pods, but cannot filter their system calls.
	ErrNoSeccomp = errors.New("this holt binary was built without seccomp, so containers run without the default system call filter, " +
		"and containers that request a seccomp profile cannot start; " + goInstall)
)

// selfErr explains why the running program is not a complete shim. It is nil if it is one.
var selfErr = ErrNotBuilt

// OfferSelf records that the running program is also a shim. Only an init function may call it.
func OfferSelf(seccomp bool) {
	selfErr = ErrNoSeccomp
	if seccomp {
		selfErr = nil
	}
}

// Check returns ErrNotBuilt, ErrNoSeccomp, or nil for a complete shim.
func Check() error {
	if _, err := fs.Stat(embedded, Name); err == nil {
		return nil
	}
	return selfErr
}
