package localcluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/linux/netdump"
)

// Inventory lists everything on the machine of the kinds that clusters create. The lists are sorted and change only when
// something is created or removed, so two inventories can be compared.
type Inventory struct {
	Processes  []string // in local clusters' cgroups, with their cgroup
	Namespaces []string // named network namespaces
	Mounts     []string
	Loops      []string // loop devices, with their backing files
	Cgroups    []string // of local clusters
	Links      []string
	Addresses  []string
	Tables     []string // of nftables
	Rules      []string // of routing policy
	Routes     []string
	Files      []string // below the local clusters' directory
	Forwarding string   // the value of net.ipv4.ip_forward
}

// TakeInventory inspects the machine, including the files below $HOLT_SANDBOX_ROOT (by default /var/lib/holt/sandboxes).
func TakeInventory() (Inventory, error) {
	var inv Inventory
	groups, err := findCgroups()
	if err != nil {
		return inv, err
	}
	root, err := rootDir("")
	if err != nil {
		return inv, err
	}
	if err := inv.addCgroups(groups); err != nil {
		return inv, err
	}
	if err := inv.addMounts(); err != nil {
		return inv, err
	}
	if err := inv.addLoops(); err != nil {
		return inv, err
	}
	if err := inv.addNetwork(); err != nil {
		return inv, err
	}
	if err := inv.addTables(); err != nil {
		return inv, err
	}
	if err := inv.addFiles(root); err != nil {
		return inv, err
	}
	on, err := os.ReadFile(forwardFile)
	if err != nil {
		return inv, err
	}
	inv.Forwarding = strings.TrimSpace(string(on))
	for _, list := range []*[]string{&inv.Processes, &inv.Namespaces, &inv.Mounts, &inv.Loops, &inv.Cgroups, &inv.Links,
		&inv.Addresses, &inv.Tables, &inv.Rules, &inv.Routes, &inv.Files} {
		slices.Sort(*list)
	}
	return inv, nil
}

func (inv *Inventory) addCgroups(groups cgroups) error {
	for _, h := range groups {
		members, err := h.members(cgroupTop)
		if err != nil {
			return err
		}
		for dir, pids := range members {
			inv.Cgroups = append(inv.Cgroups, dir)
			for _, pid := range pids {
				inv.Processes = append(inv.Processes, fmt.Sprint(pid, " ", dir))
			}
		}
	}
	return nil
}

func (inv *Inventory) addMounts() error {
	mounts, err := mountinfo.GetMounts(nil)
	if err != nil {
		return err
	}
	for _, m := range mounts {
		inv.Mounts = append(inv.Mounts, m.Mountpoint+" "+m.FSType+" "+m.Source)
	}
	return nil
}

func (inv *Inventory) addLoops() error {
	// Glob silently skips a directory that it cannot read.
	files, err := filepath.Glob("/sys/block/loop*/loop/backing_file")
	if err != nil {
		return err
	}
	for _, file := range files {
		backingFile, err := os.ReadFile(file)
		// The device may have been detached since it was listed.
		if isGone(err) {
			continue
		}
		if err != nil {
			return err
		}
		device := filepath.Base(filepath.Dir(filepath.Dir(file)))
		inv.Loops = append(inv.Loops, device+" "+strings.TrimSpace(string(backingFile)))
	}
	return nil
}

func (inv *Inventory) addNetwork() error {
	names, err := os.ReadDir(netnsDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	for _, n := range names {
		inv.Namespaces = append(inv.Namespaces, n.Name())
	}
	links, err := netdump.Links()
	if err != nil {
		return fmt.Errorf("listing links: %w", err)
	}
	for _, l := range links {
		inv.Links = append(inv.Links, l.Attrs().Name+" "+l.Type())
	}
	addrs, err := netdump.Addresses(unix.AF_UNSPEC)
	if err != nil {
		return fmt.Errorf("listing addresses: %w", err)
	}
	for _, a := range addrs {
		inv.Addresses = append(inv.Addresses, a.IPNet.String())
	}
	rules, err := netdump.Rules(unix.AF_UNSPEC)
	if err != nil {
		return fmt.Errorf("listing rules: %w", err)
	}
	for _, r := range rules {
		inv.Rules = append(inv.Rules, r.String())
	}
	routes, err := netdump.Routes(unix.AF_UNSPEC)
	if err != nil {
		return fmt.Errorf("listing routes: %w", err)
	}
	for _, r := range routes {
		inv.Routes = append(inv.Routes, r.String())
	}
	return nil
}

func (inv *Inventory) addTables() error {
	conn, err := nftables.New()
	if err != nil {
		return fmt.Errorf("opening nftables: %w", err)
	}
	tables, err := conn.ListTables()
	if err != nil {
		return fmt.Errorf("listing nftables tables: %w", err)
	}
	for _, t := range tables {
		inv.Tables = append(inv.Tables, fmt.Sprintf("%d %s", t.Family, t.Name))
	}
	return nil
}

func (inv *Inventory) addFiles(root string) error {
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		inv.Files = append(inv.Files, path)
		return err
	})
}
