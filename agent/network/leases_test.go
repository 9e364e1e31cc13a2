package network

import (
	"net/netip"
	"testing"

	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/datadir/datadirtest"
	"github.com/holt-project/holt/internal/testkit"
)

func TestAnAddressIsReleasedOnAFullDisk(t *testing.T) {
	dir := datadirtest.Disk(t)
	open := func() *leases {
		l, err := openLeases(dir, netip.MustParsePrefix("10.1.0.0/24"), true)
		testkit.Must(t, err)
		return l
	}
	l := open()
	_, err := l.take("old")
	testkit.Must(t, err)

	empty := datadirtest.Fill(t, dir)
	testkit.Must(t, l.release(func(uid string) bool { return uid == "old" }))
	if _, err := l.take("new"); !datadir.IsFull(err) {
		t.Errorf("taking an address returned %v, want a full disk", err)
	}
	if len(l.state.Pods) > 0 {
		t.Errorf("addresses are still allocated: %v", l.state.Pods)
	}

	empty()
	testkit.Must(t, l.release(func(string) bool { return false }))
	if saved := open().state.Pods; len(saved) > 0 {
		t.Errorf("the file still lists %v", saved)
	}
}
