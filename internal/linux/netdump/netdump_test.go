package netdump_test

import (
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/holt-project/holt/internal/linux/netdump"
)

func TestComplete(t *testing.T) {
	for name, c := range map[string]struct {
		failure  error
		failures int
		want     error
	}{
		"interrupted at first": {netlink.ErrDumpInterrupted, 3, nil},
		"always interrupted":   {netlink.ErrDumpInterrupted, 1000, netlink.ErrDumpInterrupted},
		"another error":        {io.EOF, 1, io.EOF},
	} {
		list, err := netdump.Complete(func() ([]string, error) {
			c.failures--
			if c.failures >= 0 {
				return []string{"lo"}, c.failure
			}
			return []string{"lo", "eth0"}, nil
		})
		if !errors.Is(err, c.want) || err == nil && !slices.Contains(list, "eth0") {
			t.Errorf("%s: %v, %v", name, list, err)
		}
	}
}
