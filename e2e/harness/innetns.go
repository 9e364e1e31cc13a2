package harness

import (
	"fmt"
	"runtime"

	"github.com/vishvananda/netns"
)

// InNetNS runs f in the network namespace at path. Sockets and processes that f itself opens stay in that namespace.
func InNetNS(path string, f func() error) error {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer ns.Close()
	runtime.LockOSThread()
	home, err := netns.Get()
	if err == nil {
		defer home.Close()
		err = netns.Set(ns)
		if err == nil {
			err = f()
		}
		if back := netns.Set(home); back != nil {
			return fmt.Errorf("leave %s: %w", path, back) // the thread stays locked, and ends with the goroutine
		}
	}
	runtime.UnlockOSThread()
	return err
}
