package check

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/slowness"
)

const (
	// slowSync is etcd's advice for a Raft log.
	slowSync = 10 * time.Millisecond
	// syncTimeout is how long the measurement may hang.
	syncTimeout = 10 * time.Second
)

// disks checks the data directory of each role. An error becomes a finding, and the next role is still checked.
func disks(c *checker) {
	for _, r := range c.roles() {
		dir := r.Path("")
		if dir == "" {
			c.add(Warning, "the "+r.Name+"'s data directory cannot be determined from this network namespace", "pass --"+r.Name+"-data-dir")
			continue
		}
		// Check the nearest existing parent. A path that cannot be examined counts as missing.
		for !machine.Exists(dir) {
			dir = filepath.Dir(dir)
		}
		var stat unix.Statfs_t
		if err := unix.Statfs(dir+"/", &stat); err != nil {
			c.add(Failure, fmt.Sprintf("%s: %v", dir, err), "give the "+r.Name+" another --data-dir")
			continue
		}
		fileSystem(c, r.Name, dir, stat)
		if r.Name != machine.Server {
			continue
		}
		const nextStep = slowness.SyncAdvice
		took, err := syncLatency(dir)
		switch {
		case err != nil:
			c.add(Warning, fmt.Sprintf("cannot measure the disk sync latency in %s: %v", dir, err), nextStep)
		case took > slowSync:
			c.add(Warning, fmt.Sprintf("syncing to disk in %s takes up to %s, which delays every write to the API", dir, took), nextStep)
		default:
			c.add(OK, fmt.Sprintf("syncing to disk in %s takes up to %s", dir, took), "")
		}
	}
}

// nodeDirectories checks the directories that drivers and log collectors expect.
func nodeDirectories(c *checker) {
	settings := c.machine.Agent.Settings
	dataDir := c.machine.Agent.Path("")
	if dataDir == "" {
		return
	}
	wanted := nodepaths.Paths{Kubelet: settings["kubelet-dir"], Logs: settings["log-dir"]}.ForCgroup(settings["cgroup-root"]).OrBelow(dataDir)
	used, err := nodepaths.Recorded(dataDir)
	// An unreadable record is a finding of its own. The wanted directories can still be checked.
	if err != nil {
		c.add(Failure, err.Error(), "the agent will recreate this file")
	}
	for _, f := range nodepaths.Directories() {
		dir := filepath.Clean(f.Of(wanted))
		if f.Of(used) == dir {
			continue
		}
		// An error from Taken says who else uses dir, or that dir cannot be read.
		if err := f.Taken(dir, dataDir); err != nil {
			c.add(Warning, fmt.Sprintf("%v, so %s will not find Holt's files there", err, f.Users),
				"uninstall the other Kubernetes, delete its files and reboot; or set --"+f.Flag+" to another directory and point "+f.Users+" to it")
		} else if f.Of(used) != "" {
			c.add(Warning, fmt.Sprintf("the agent is still using %s instead of the configured %s", f.Of(used), dir), "reboot, because --"+f.Flag+" only takes effect when no pods are running")
		}
	}
	// If Statfs fails, for example because the directory does not exist yet, this check is skipped.
	var stat unix.Statfs_t
	if logs := cmp.Or(used.Logs, wanted.Logs); unix.Statfs(logs, &stat) == nil && stat.Type == unix.TMPFS_MAGIC {
		c.add(Warning, logs+" is in memory, and each container may write 50 MiB of logs", "set the agent's --log-dir to a directory on disk")
	}
}

func fileSystem(c *checker, role, dir string, stat unix.Statfs_t) {
	move := "set the " + role + "'s --data-dir to a directory on a local ext4 or XFS disk"
	agent := role == machine.Agent
	switch {
	case stat.Flags&unix.ST_RDONLY != 0:
		c.add(Failure, dir+" is read-only", move)
	case agent && stat.Flags&unix.ST_NOEXEC != 0:
		c.add(Failure, dir+" is mounted with noexec, so the shim cannot start", move)
	case agent && (stat.Type == unix.OVERLAYFS_SUPER_MAGIC || stat.Type == unix.NFS_SUPER_MAGIC):
		c.add(Failure, dir+" is on overlayfs or NFS, which cannot store the writable layers of containers", move)
	case stat.Type == unix.TMPFS_MAGIC:
		c.add(Warning, dir+" is in memory, so the "+role+"'s data will be lost on reboot", move)
	}
	free := stat.Bavail * uint64(stat.Bsize)
	outOfInodes := stat.Files > 0 && stat.Ffree == 0
	nearEviction := agent && stat.Bavail < stat.Blocks/100*15
	switch {
	case stat.Blocks == 0: // the file system does not report its size
	case stat.Bfree == 0 || outOfInodes:
		c.add(Failure, dir+" has no free blocks or inodes", "free some space, or "+move)
	case free < 1<<30 || nearEviction:
		c.add(Warning, fmt.Sprintf("%s has only %d MiB (%d%%) free for the %s", dir, free>>20, 100*stat.Bavail/stat.Blocks, role),
			"free some space, because an agent starts to evict pods when the disk is nearly full")
	}
}

// syncLatency returns the 90th percentile of small appends, as Raft's log makes them.
func syncLatency(dir string) (time.Duration, error) {
	var took []time.Duration
	measure := func() error {
		f, err := os.OpenFile(dir, unix.O_TMPFILE|os.O_WRONLY, 0o600)
		if err != nil {
			return err
		}
		defer f.Close()
		var total time.Duration
		for len(took) < 50 && total < time.Second {
			start := time.Now()
			if _, err := f.Write(make([]byte, 4096)); err != nil {
				return err
			}
			if err := f.Sync(); err != nil {
				return err
			}
			elapsed := time.Since(start)
			took = append(took, elapsed)
			total += elapsed
		}
		return nil
	}
	done := make(chan error, 1)
	go func() { done <- measure() }()
	select {
	case err := <-done:
		if err != nil {
			return 0, err
		}
		slices.Sort(took)
		return took[len(took)*9/10].Round(time.Microsecond), nil
	case <-time.After(syncTimeout):
		return 0, errors.New("the disk is not responding")
	}
}
