package network

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/holt-project/holt/internal/dualstack"
	"github.com/holt-project/holt/internal/linux/datadir"
)

// ErrNoAddress says that the node's pod subnet has no free address.
var ErrNoAddress = errors.New("network: no free pod address on this node")

// leases is the durable record of which pod has which address of one family. Its user serialises all calls.
type leases struct {
	path   string
	prefix netip.Prefix
	state  leaseFile
}

// leaseFile is the record of addresses on the disk.
type leaseFile struct {
	// Last is the address given out last; the search for the next begins behind it.
	Last netip.Addr            `json:"last"`
	Pods map[string]netip.Addr `json:"pods"` // by pod UID
}

// openLeases reads the record. A power cut can tear the record, but it also ends all pods. So a damaged record counts as
// empty unless pods are attached.
func openLeases(dir string, prefix netip.Prefix, podsAttached bool) (*leases, error) {
	l := &leases{path: filepath.Join(dir, nameFor("addresses", prefix.Addr())+".json"), prefix: prefix}
	raw, err := os.ReadFile(l.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("network: read the record of addresses: %w", err)
	default:
		if err := json.Unmarshal(raw, &l.state); err != nil && !podsAttached {
			l.state = leaseFile{}
		} else if err != nil {
			return nil, fmt.Errorf("network: the record of addresses %s is damaged; stop this node's pods and remove it: %w", l.path, err)
		}
	}
	if l.state.Pods == nil {
		l.state.Pods = map[string]netip.Addr{}
	}
	return l, nil
}

// take returns the pod's address. A new pod gets the next free address after the last one given out.
func (l *leases) take(uid string) (netip.Addr, error) {
	if a, ok := l.state.Pods[uid]; ok {
		return a, nil
	}
	used := make(map[netip.Addr]bool, len(l.state.Pods))
	for _, a := range l.state.Pods {
		used[a] = true
	}
	a := l.state.Last
	for range len(used) + 1 {
		a = a.Next()
		if !l.usable(a) {
			a = l.prefix.Addr().Next()
		}
		if used[a] || !l.usable(a) {
			continue
		}
		before := l.state.Last
		l.state.Last = a
		l.state.Pods[uid] = a
		if err := l.save(); err != nil {
			l.state.Last = before
			delete(l.state.Pods, uid)
			return netip.Addr{}, err
		}
		return a, nil
	}
	return netip.Addr{}, fmt.Errorf("%w: %s is full", ErrNoAddress, l.prefix)
}

// usable reports whether a pod may have the address. The subnet's first address is the node's, and some hosts take the
// last one for a broadcast.
func (l *leases) usable(a netip.Addr) bool {
	return l.prefix.Contains(a.Prev()) && l.prefix.Contains(a.Next())
}

func addressesOf(families []*leases) map[string]dualstack.Addrs {
	pods := map[string]dualstack.Addrs{}
	for _, l := range families {
		for uid, a := range l.state.Pods {
			pods[uid] = append(pods[uid], a)
		}
	}
	return pods
}

func releaseAll(families []*leases, drop func(uid string) bool) (err error) {
	for _, l := range families {
		err = errors.Join(err, l.release(drop))
	}
	return err
}

// release gives back the addresses of the pods that drop names.
func (l *leases) release(drop func(uid string) bool) error {
	gone := map[string]netip.Addr{}
	for uid, a := range l.state.Pods {
		if drop(uid) {
			gone[uid] = a
			delete(l.state.Pods, uid)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	if err := l.save(); err != nil {
		for uid, a := range gone {
			l.state.Pods[uid] = a
		}
		return err
	}
	return nil
}

// save replaces the file as a whole: a crash leaves the old one or the new one. It does not wait for the disk, since no
// pod outlives a power cut with its address.
func (l *leases) save() error {
	raw, err := json.Marshal(l.state)
	if err != nil {
		return fmt.Errorf("network: encode the record of addresses: %w", err)
	}
	if err := datadir.Put(l.path, raw); err != nil {
		return fmt.Errorf("network: write the record of addresses: %w", err)
	}
	return nil
}
