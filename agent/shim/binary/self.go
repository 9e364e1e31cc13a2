package binary

import (
	"errors"
	"io/fs"
)

const goInstall = "install gcc, pkg-config and libseccomp-dev, then run: " +
	"CGO_ENABLED=1 go install -tags seccomp github.com/holt-project/holt@latest"

var (
	// ErrNotBuilt means that this holt cannot run pods.
	ErrNotBuilt = errors.New("this holt carries no shim and cannot run pods; build it with make build, or " + goInstall)
	// ErrNoSeccomp means that this holt runs pods, but cannot filter their system calls.
	ErrNoSeccomp = errors.New("this holt was built without seccomp: containers run without the default filter of system calls, " +
		"and containers that ask for a profile do not start; " + goInstall)
)

// selfLacks is what the running program lacks as a shim.
var selfLacks = ErrNotBuilt

// OfferSelf records that the running program is also a shim. Only an init function may call it.
func OfferSelf(seccomp bool) {
	selfLacks = ErrNoSeccomp
	if seccomp {
		selfLacks = nil
	}
}

// Check returns ErrNotBuilt, ErrNoSeccomp, or nil for a complete shim.
func Check() error {
	if _, err := fs.Stat(folder, Name); err == nil {
		return nil
	}
	return selfLacks
}
