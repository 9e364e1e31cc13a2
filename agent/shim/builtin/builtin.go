//go:build linux && cgo

package builtin

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/opencontainers/runc/libcontainer/seccomp"

	"github.com/holt-project/holt/agent/shim/binary"
	"github.com/holt-project/holt/agent/shim/program"
	"github.com/holt-project/holt/agent/shim/supervisor"
)

// The shim runs here and not in main, so that a pod does not pay for the initialization of holt's remaining packages.
func init() {
	if name := filepath.Base(os.Args[0]); strings.HasPrefix(name, binary.Name) || name == supervisor.PauseName {
		program.InitContainer()
		program.Main()
	}
	binary.OfferSelf(seccomp.Enabled)
}
