package harness

import (
	"fmt"

	"github.com/vishvananda/netns"

	"github.com/holt-project/holt/internal/linux/thread"
)

// InNetNS runs f in the network namespace at path. Sockets and processes that f itself opens stay in that namespace.
func InNetNS(path string, f func() error) error {
	ns, err := netns.GetFromPath(path)
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	defer ns.Close()
	return thread.InNetwork(int(ns), f)
}
