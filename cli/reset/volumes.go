package reset

import (
	"context"
	"fmt"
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
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/contract/transfer"
	"github.com/holt-project/holt/internal/contract/volumedata"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// readVolumes notes each volume's claim, and how the reset affects the volume. It ignores errors, because the plan can
// still list the volumes by name.
func (c *cluster) readVolumes(ctx context.Context, node string) {
	var volumes corev1.PersistentVolumeList
	request := client.Request{Method: http.MethodGet, Path: "/api/v1/persistentvolumes"}
	if !c.admin {
		request.Query = "fieldSelector=" + localvolume.NodeField + "%3D" + node
	}
	_ = c.api.Do(ctx, request, &volumes)
	for _, v := range volumes.Items {
		if claim := v.Spec.ClaimRef; claim != nil {
			c.notes[v.Name] = "claim " + claim.Namespace + "/" + claim.Name
		}
	}
	var records struct{ Items []copies.VolumeCopies }
	_ = c.api.Do(ctx, client.Request{Method: http.MethodGet, Path: client.Path(copies.Resource, "", "", ""),
		Query: "fieldSelector=" + copies.NodeField + "%3D" + node}, &records)
	for _, v := range records.Items {
		loss := v.Spec.Loss(node)
		switch {
		case loss == "":
			c.notes[v.Name] = "the volume points to another node, but after a restore this can be its only copy"
		case v.Spec.Snapshot:
			c.notes[v.Name] = "a volume snapshot"
		case v.Spec.Mirror != nil:
			c.notes[v.Name] = strings.TrimPrefix(c.notes[v.Name]+"; the replicated volume "+loss, "; ")
		}
	}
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
		_, hasTag := inventory.Note(transfer.Directory, filepath.Join(dataDir, name))
		if hasTag && isLocalVolume(name) && !matches(volumePattern, name) {
			tagged = append(tagged, name)
		}
	}
	return slices.Insert(slices.Clone(content), slices.Index(content, volumePattern)+1, tagged...)
}

// describeVolume returns the plan's line for a volume in the data directory. Data without a record is described by its label.
func describeVolume(dataDir, name string, notes map[string]string) string {
	volume := filepath.Base(name)
	note := notes[volume]
	if note == "" {
		kind := transfer.Directory
		if matches(diskImagePattern, name) {
			kind = transfer.Image
		}
		note, _ = inventory.Note(kind, filepath.Join(dataDir, name))
	}
	if note == "" {
		return "the data of volume " + volume
	}
	return fmt.Sprintf("the data of volume %s (%s)", volume, note)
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
