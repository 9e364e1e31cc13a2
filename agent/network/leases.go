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

// leases is the durable record of which pod has which address of one family. The caller must serialize all calls.
type leases struct {
	path   string
	prefix netip.Prefix
	state  leaseFile
	// unsaved means that the file still lists addresses that were released while the disk was full.
	unsaved bool
}

// leaseFile is the on-disk form of leases.
type leaseFile struct {
	// Last is the most recently allocated address. The search for a free address starts after it.
	Last netip.Addr            `json:"last"`
	Pods map[string]netip.Addr `json:"pods"` // by pod UID
}

// openLeases reads the lease file. A power cut can damage the file, but it also stops all pods, so a damaged file counts
// as empty unless pods are attached.
func openLeases(dir string, prefix netip.Prefix, podsAttached bool) (*leases, error) {
	l := &leases{path: filepath.Join(dir, nameFor("addresses", prefix.Addr())+".json"), prefix: prefix}
	raw, err := os.ReadFile(l.path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("network: read the pod address file: %w", err)
	default:
		if err := json.Unmarshal(raw, &l.state); err != nil {
			if podsAttached {
				return nil, fmt.Errorf("network: the pod address file %s is damaged; stop this node's pods and delete the file: %w", l.path, err)
			}
			l.state = leaseFile{}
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

// usable reports whether a pod may have the address. The subnet's first address belongs to the node, and some hosts treat
// the last one as the broadcast address.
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

// release frees the addresses of the pods for which drop returns true. If saving fails, they stay allocated, unless the disk
// is full, because removing pods is the way to free space. Each later call then tries to save again. An outdated file is
// safe: take saves before an address is used again, and the next agent's Sweep releases what is left.
func (l *leases) release(drop func(uid string) bool) error {
	gone := map[string]netip.Addr{}
	for uid, a := range l.state.Pods {
		if drop(uid) {
			gone[uid] = a
			delete(l.state.Pods, uid)
		}
	}
	if len(gone) == 0 && !l.unsaved {
		return nil
	}
	err := l.save()
	if datadir.IsFull(err) {
		l.unsaved = true
		return nil
	}
	if err != nil {
		for uid, a := range gone {
			l.state.Pods[uid] = a
		}
		return err
	}
	return nil
}

// save replaces the file atomically, so a crash leaves either the old or the new version. It does not sync to disk,
// which would slow down every start. A power cut stops all pods, so a pod whose lease is lost only gets another address.
func (l *leases) save() error {
	raw, err := json.Marshal(l.state)
	if err != nil {
		return fmt.Errorf("network: encode the pod address file: %w", err)
	}
	if err := datadir.Put(l.path, raw); err != nil {
		return fmt.Errorf("network: write the pod address file: %w", err)
	}
	l.unsaved = false
	return nil
}
