package reset

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/linux/datadir"
	"github.com/holt-project/holt/internal/linux/kernel"
	"github.com/holt-project/holt/internal/pki"
)

// These lists are what Holt creates in its directories, in the order of removal. A pattern also covers everything below its
// matches, and half-written files (NAME.new). A trailing slash marks a directory that is removed only if it is empty.
var (
	runContent   = []string{"pods", diskImagePattern, "drbd/calls", "drbd/devices", "images/control.sock", "shutdown/socket", "boot", kernel.ForwardingFile}
	agentContent = []string{"tls/identity.pem", "pods", volumePattern, "volumes/.transfers", "volumes/.restores", "volumes/.labels", "volumes/.removed-*",
		diskImagePattern, drbd.HandlerName, "logs/*_*_*", "bin/holt-shim*", resticPattern, "restic", "shadows",
		"images/images", "images/layers", "images/tmp", "images/mounts", "images/imports.json", "images/salt.json", "images/lock",
		"network/addresses*.json", "network/wireguard.key", "manifests/", "seccomp/", "cluster.json", "node.json", "location.json", "upgrade-failure",
		logstore.DirName, nodepaths.RecordFile, "lock"}
	serverContent = []string{"raft", "snapshots/holt-????????T??????Z.snapshot", "tls/identity.pem", keyringFile, "gossip.key",
		"images/uploads", "images/*-*-*-*-*", "history", resticPattern, "restic",
		"bootstrap.json", "cluster.json", "server-token", "agent-token", "admin.kubeconfig", "upgrade-failure", "lock",
		"alerts-outage.json"}
)

const (
	localVolumes  = "volumes"
	volumePattern = localVolumes + "/pvc-*"
	// diskImages has the files of sized and replicated volumes in the data directory, and their mounts in the run directory.
	diskImages       = "diskimages"
	diskImagePattern = diskImages + "/*"
	// resticPattern matches the directories into which a server or an agent unpacks restic.
	resticPattern = "bin/restic.*"
)

// checkDataDir fails if the directory belongs to the other role, or to a process that the reset would not stop.
func checkDataDir(r machine.Role) error {
	// Without a readable certificate the role cannot be checked. That must not block the reset of a damaged directory.
	if _, cert, err := r.Identity(); err == nil {
		isServerCert := slices.Contains(cert.Subject.Organization, pki.ServersGroup)
		if isServerCert != (r.Name == machine.Server) {
			return fmt.Errorf("%s belongs to %s: pass the right directory with --%s-data-dir", r.Path(""), cert.Subject.CommonName, r.Name)
		}
	}
	// Any error from tryLock counts as a held lock. PIDs leaves out the processes that it cannot read in /proc.
	if r.PID == 0 && tryLock(r) != nil && len(machine.PIDs(r.Name)) == 0 {
		return fmt.Errorf("%s is in use or read-only, but no %s is running in this network namespace: check --%[2]s-data-dir", r.Path(""), r.Name)
	}
	return nil
}

// tryLock fails if a process holds the lock of the data directory, such as a host of a local cluster.
// A lock file that is missing or cannot be examined counts as not held.
func tryLock(r machine.Role) error {
	if !isFile(r.Path("lock")) {
		return nil
	}
	release, err := datadir.Lock(r.Path(""), r.Name)
	if err == nil {
		release()
	}
	return err
}

// planDirectories adds the steps that delete Holt's directories. It continues after an error, and returns all errors
// together.
// A marker file that cannot be examined counts as missing, so the content of its directory is kept.
func planDirectories(p *plan, m machine.Machine, known knownVolumes) error {
	taken, err := planNodePaths(p, m.Agent)
	if run := m.Agent.Settings["run-dir"]; isFile(filepath.Join(run, "boot")) || isFile(filepath.Join(run, kernel.ForwardingFile)) {
		err = errors.Join(err, planDirectory(p, "Delete the agent's run directory", directory{dir: run, content: runContent}, nil))
	}
	for _, r := range []machine.Role{m.Agent, m.Server} {
		content := agentContent
		if r.Name == machine.Server {
			content = serverContent
		}
		if !isFile(r.Path("lock")) { // Holt creates this file first, so without it nothing here belongs to Holt
			content = nil
		} else if r.Name == machine.Agent {
			content = withTaggedVolumes(r.Path(""), content)
		}
		err = errors.Join(err, planDirectory(p, "Delete the "+r.Name+"'s data", directory{dir: r.Path(""), content: content, others: taken}, known))
	}
	// These files are only listed as kept. One that cannot be examined is left off the list.
	for _, key := range []string{"keyring", "snapshot-dir", "audit-log-path"} {
		if path := m.Server.Settings[key]; machine.Exists(path) && !within(m.Server.Path(""), path) {
			p.keep("%s: --%s is outside the data directory", path, key)
		}
	}
	return err
}

// isFile reports whether path is a regular file. It returns false if the path cannot be examined.
func isFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular()
}

// planDirectory adds the step that deletes Holt's content from a directory, and lists everything else in it as kept.
// A directory that does not exist gets no step, and is not an error.
func planDirectory(p *plan, title string, f directory, known knownVolumes) error {
	if f.dir == "" {
		return nil
	}
	// Readlink serves only as a test for a symlink, so any error means that the directory is not one.
	_, readlinkErr := os.Readlink(filepath.Clean(f.dir))
	dir, err := filepath.EvalSymlinks(f.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	f.dir = dir
	f.linked = readlinkErr == nil
	found, err := f.survey()
	if err != nil {
		return err
	}
	for _, name := range found.foreign {
		reason := "Holt did not create it"
		switch {
		case matches(keptKeysPattern, name):
			reason = keptKeysReason
		case slices.Contains(f.content, volumePattern) && isLocalVolume(name):
			reason = "it may be the data of a volume, but Holt has not labeled it"
		}
		p.keep("%s: %s", filepath.Join(dir, name), reason)
	}
	for _, mount := range found.mounts {
		p.keep("%s: it was mounted by another program", mount)
	}
	if len(found.own) == 0 && (len(found.foreign) > 0 || f.linked) {
		return nil
	}
	var tops, volumes []string
	lastCopies := 0
	for _, name := range found.own {
		top, _, _ := strings.Cut(name, "/")
		tops = append(tops, top)
		// The run directory only has the mount points of disk images.
		hasData := slices.Contains(f.content, volumePattern)
		if hasData && (matches(volumePattern, name) || isLocalVolume(name) || matches(diskImagePattern, name)) {
			line, isLastCopy := describeVolume(dir, name, known)
			volumes = append(volumes, line)
			if isLastCopy {
				lastCopies++
			}
		}
	}
	if lastCopies > 0 {
		p.addObjection("this machine has the last copy of some volumes (%d): move them with holt volume move --all --from NODE --to NODE, "+
			"or delete what you do not need (see holt volume list)", lastCopies)
	}
	items := append([]string{dir + ": " + strings.Join(slices.Compact(tops), " ")}, volumes...)
	p.add(title, items, f.remove)
	return nil
}
