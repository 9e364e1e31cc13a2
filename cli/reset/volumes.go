package reset

import (
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/volume/drbd"
	"github.com/holt-project/holt/cli/machine"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/copies"
	"github.com/holt-project/holt/internal/contract/localvolume"
	"github.com/holt-project/holt/internal/linux/loop"
	"github.com/holt-project/holt/internal/linux/mounts"
)

// readVolumes notes the claim of each volume, and what it loses. Without an answer, volumes are listed by their own names only.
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
		switch loss := v.Spec.Loss(node); {
		case loss == "":
			c.notes[v.Name] = "a spare copy; the volume is on another node"
		case v.Spec.Snapshot:
			c.notes[v.Name] = "a volume snapshot"
		case v.Spec.Mirror != nil:
			c.notes[v.Name] = strings.TrimPrefix(c.notes[v.Name]+"; the replicated volume "+loss, "; ")
		}
	}
}

// planThaw comes before the end of the pods, because a process that waits for a frozen file system cannot be killed.
func planThaw(p *plan, r machine.Role) {
	if r.Settings["run-dir"] == "" {
		return
	}
	if dir, err := filepath.EvalSymlinks(filepath.Join(r.Settings["run-dir"], diskImages)); err == nil {
		p.add("Thaw frozen volumes", []string{dir}, func(context.Context) error { return mounts.ThawBelow(dir) })
	}
}

// detachDiskImages must run after all their mounts are gone.
func (f folder) detachDiskImages() error {
	if !slices.Contains(f.content, diskImagePattern) {
		return nil
	}
	if err := drbd.Uninstall(f.dir); err != nil {
		return err
	}
	return loop.DetachBelow(filepath.Join(f.dir, diskImages))
}
