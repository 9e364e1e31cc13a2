package reset

import (
	"cmp"
	"context"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/agent/volume/inventory"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
	"github.com/holt-project/holt/internal/podrules"
)

// knownVolume is what the cluster's records say about a volume.
type knownVolume struct {
	note string
	// survives is set if another node has all of the volume's data.
	survives bool
}

// knownVolumes has the volumes by their names.
type knownVolumes map[string]knownVolume

// readVolumes notes each volume's claim, and how the reset affects the volume. It ignores errors, because the plan can
// still list the volumes by name, and then takes each of them for the last copy.
func (c *cluster) readVolumes(ctx context.Context, node string) {
	var volumes corev1.PersistentVolumeList
	request := client.Request{Method: http.MethodGet, Path: "/api/v1/persistentvolumes"}
	if !c.admin {
		request.Query = "fieldSelector=" + localvolume.NodeField + "%3D" + node
	}
	_ = c.api.Do(ctx, request, &volumes)
	for _, v := range volumes.Items {
		if claim := v.Spec.ClaimRef; claim != nil {
			c.volumes[v.Name] = knownVolume{note: "claim " + claim.Namespace + "/" + claim.Name}
		}
	}
	var records struct{ Items []copies.VolumeCopies }
	_ = c.api.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(copies.Resource, "", "", ""),
		Query: "fieldSelector=" + copies.NodeField + "%3D" + node}, &records)
	for _, v := range records.Items {
		known := c.volumes[v.Name]
		loss := v.Spec.Loss(node)
		switch {
		case loss == "":
			known.note = "the volume points to another node, but after a restore this can be its only copy"
		case v.Spec.Snapshot:
			known.note = "a volume snapshot"
		case v.Spec.Mirror != nil:
			known.note = strings.TrimPrefix(known.note+"; the replicated volume "+loss, "; ")
			known.survives = c.hasCurrentPeer(ctx, &v.Spec, node)
		}
		c.volumes[v.Name] = known
	}
}

// hasCurrentPeer reports whether the other replica has all the data. Its node must be Ready, because the record does not show
// that a machine has just been reset too.
func (c *cluster) hasCurrentPeer(ctx context.Context, spec *copies.Spec, node string) bool {
	peer := spec.PeerOf(node)
	if peer == nil || !spec.Serves(peer.Node) || spec.Mirror.Restored {
		return false
	}
	var other corev1.Node
	err := c.api.Get(ctx, nodes, "", peer.Node, &other)
	return err == nil && podrules.NodeReady(&other)
}

// isLocalVolume reports whether an entry of the agent's data directory has a name that a local volume can have.
func isLocalVolume(name string) bool {
	return filepath.Dir(name) == localVolumes && volumedata.ValidName(filepath.Base(name))
}

// withTaggedVolumes adds the local volumes that an agent has labeled to content, because an adopted volume can have any name.
// They come right after the provisioned ones, so that an interrupted reset still finds their labels.
func withTaggedVolumes(dataDir string, content []string) []string {
	entries, _ := os.ReadDir(filepath.Join(dataDir, localVolumes)) // the survey reports a directory that it cannot read
	var tagged []string
	for _, e := range entries {
		name := filepath.Join(localVolumes, e.Name())
		_, hasTag := inventory.ReadNote(transfer.Directory, filepath.Join(dataDir, name))
		if hasTag && isLocalVolume(name) && !matches(volumePattern, name) {
			tagged = append(tagged, name)
		}
	}
	return slices.Insert(slices.Clone(content), slices.Index(content, volumePattern)+1, tagged...)
}

// describeVolume returns the plan's line for a volume in the data directory, and whether the reset would erase the last copy of
// data that nobody has given up. Data without a record is described by its label.
func describeVolume(dataDir, name string, known knownVolumes) (line string, isLastCopy bool) {
	kind := transfer.Directory
	if matches(diskImagePattern, name) {
		kind = transfer.Image
	}
	tag, _ := inventory.ReadNote(kind, filepath.Join(dataDir, name))
	volume := filepath.Base(name)
	record, hasRecord := known[volume]
	isDeleted := tag.InTrash && !hasRecord // a restore may have brought the record back
	isLastCopy = !isDeleted && !tag.Ephemeral && !record.survives

	line = "the data of volume " + volume
	if note := cmp.Or(record.note, tag.Text); note != "" {
		line += " (" + note + ")"
	}
	if isLastCopy {
		line += ": the last copy"
	}
	return line, isLastCopy
}

// planThaw adds the step that thaws frozen volumes. It must come before the pods are killed, because a process that is
// blocked on a frozen file system cannot be killed.
func planThaw(p *plan, r machine.Role) {
	if r.Settings["run-dir"] == "" {
		return
	}
	// The directory is missing if no disk image was ever mounted. Any other error also skips the step.
	if dir, err := filepath.EvalSymlinks(filepath.Join(r.Settings["run-dir"], diskImages)); err == nil {
		p.add("Thaw frozen volumes", []string{dir}, func(context.Context) error { return mounts.ThawBelow(dir) })
	}
}

// detachDiskImages releases the DRBD and loop devices of the disk images. They must all be unmounted first.
func (f directory) detachDiskImages() error {
	if !slices.Contains(f.content, diskImagePattern) {
		return nil
	}
	if err := drbd.Uninstall(f.dir); err != nil {
		return err
	}
	return loop.DetachBelow(filepath.Join(f.dir, diskImages))
}
