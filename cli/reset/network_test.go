package reset

import (
	"errors"
	"testing"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/internal/testkit/nstest"
)

func TestUnreadableNftablesIsAnError(t *testing.T) {
	ns := nstest.New(t)
	err := ns.Do(func() error {
		// Do has locked the thread, and capabilities belong to a thread.
		header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
		var all [2]unix.CapUserData
		testkit.Must(t, unix.Capget(&header, &all[0]))
		fewer := all
		fewer[0].Effective &^= 1 << unix.CAP_NET_ADMIN
		testkit.Must(t, unix.Capset(&header, &fewer[0]))
		defer func() { testkit.Must(t, unix.Capset(&header, &all[0])) }()
		return planNetwork(&plan{}, machine.Machine{})
	})
	if !errors.Is(err, unix.EPERM) {
		t.Errorf("the error is %v, want EPERM", err)
	}
}

func TestAKernelWithoutNftablesIsRecognized(t *testing.T) {
	for errno, want := range map[unix.Errno]bool{unix.EINVAL: true, unix.EPROTONOSUPPORT: true, unix.ENOBUFS: false} {
		conn := nftables.Conn{TestDial: func([]netlink.Message) ([]netlink.Message, error) {
			return nil, errno
		}}
		if _, err := conn.ListTables(); lacksNftables(err) != want {
			t.Errorf("lacksNftables(%v) should be %t", err, want)
		}
	}
}
