//go:build linux && cgo

package program

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"time"

	_ "github.com/opencontainers/cgroups/devices" // device rules need it
	"github.com/opencontainers/runc/libcontainer"
	_ "github.com/opencontainers/runc/libcontainer/nsenter" // enters namespaces before Go starts
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/shim/protocol"
	"github.com/holt-project/holt/agent/shim/supervisor"
	"github.com/holt-project/holt/internal/linux/sysmon"
)

// InitContainer takes over if libcontainer started this program as a container's first process. It sets the parent-death
// signal itself, because the setting does not survive nsenter's clones. If the shim has already died, libcontainer finds
// its pipe closed and exits.
func InitContainer() {
	if len(os.Args) != 2 || os.Args[1] != "init" {
		return
	}
	debug.SetGCPercent(-1) // init runs for only milliseconds
	runtime.LockOSThread() // the thread that becomes the command
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		fmt.Fprintln(os.Stderr, "set parent-death signal:", err)
		os.Exit(255)
	}
	// Only one goroutine does any work. The command replaces the main thread, and keeps that thread's timer slack.
	sysmon.Calm(2 * time.Millisecond) // best effort; a failure only costs CPU time
	libcontainer.Init()               // never returns; if it fails, it reports the error and exits
}

// Main runs the command of os.Args and exits.
func Main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func run(args []string) error {
	switch {
	case len(args) == 1 && args[0] == "serve":
		return serve()
	case len(args) == 2 && args[0] == supervisor.SecludeCommand:
		return supervisor.Seclude(args[1])
	case len(args) == 1 && args[0] == supervisor.PauseCommand:
		supervisor.Pause()
	case len(args) == 3 && args[0] == supervisor.ThawCommand:
		return supervisor.GuardThaw(args[1], args[2])
	case len(args) == 1 && args[0] == "version":
		fmt.Println(protocol.Version)
		return nil
	}
	return fmt.Errorf("usage: holt-shim serve (the holt agent starts this program; do not run it by hand)")
}
