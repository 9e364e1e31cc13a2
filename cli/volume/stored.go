package volume

import (
	"fmt"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/localvolume"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
	"github.com/holt-project/holt/internal/plaintext"
)

// stored is a volume or a volume snapshot whose data Holt keeps on nodes.
//
// record is nil for a local volume, which is a plain directory. pv is nil for a volume snapshot, for a volume that is still
// being copied, and for a retained volume whose PersistentVolume was deleted.
type stored struct {
	name   string
	pv     *corev1.PersistentVolume
	record *copies.VolumeCopies
}

func hasRecord(pv *corev1.PersistentVolume) bool {
	return pv.Spec.CSI != nil && pv.Spec.CSI.Driver == copies.Driver
}

func isLocal(pv *corev1.PersistentVolume) bool { return localvolume.NodeOf(pv) != "" }

func errForeign(name string) error {
	return fmt.Errorf("volume %s does not use the \"local\", \"sized\" or \"replicated\" storage class; use the tools of its storage provider", name)
}

func (v stored) records() volumedata.Volume {
	return volumedata.Volume{Name: v.name, PV: v.pv, Record: v.record}
}

func (v stored) replicated() bool { return v.record != nil && v.record.Spec.Mirror != nil }

func (v stored) snapshot() bool { return v.record != nil && v.record.Spec.Snapshot }

// claim returns the volume's PersistentVolumeClaim, or nil if it has none.
func (v stored) claim() *corev1.ObjectReference { return v.records().Claim() }

// beingDeleted also covers a Released volume whose deletion the leader is about to begin.
func (v stored) beingDeleted() bool {
	if v.record != nil && v.record.DeletionTimestamp != nil {
		return true
	}
	if v.pv == nil || v.claim() != nil {
		return false
	}
	isReclaimed := v.pv.Spec.ClaimRef != nil && v.pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete
	return isReclaimed || v.pv.DeletionTimestamp != nil
}

// canUse reports whether the data is of the kind that the volume's records describe.
func (v stored) canUse(f volumedata.Found) bool {
	switch {
	case v.pv != nil && isLocal(v.pv):
		return f.Kind == transfer.Directory
	case v.pv != nil || v.record != nil:
		return f.Kind == transfer.Image
	}
	return true
}

// nodes returns the nodes that have a copy which is not Retired.
func (v stored) nodes() (names []string) {
	for _, c := range v.records().Spec().Copies {
		if c.State != copies.Retired {
			names = append(names, c.Node)
		}
	}
	return names
}

func (v stored) isOn(node string) bool { return slices.Contains(v.nodes(), node) }

// node returns the node that can open the volume.
func (v stored) node() string {
	if v.record == nil {
		return localvolume.NodeOf(v.pv)
	}
	return v.record.Spec.OpeningNode()
}

// String describes the volume by the name that its user knows.
func (v stored) String() string {
	if v.snapshot() {
		return "volume snapshot " + v.name
	}
	if ref := v.claim(); ref != nil {
		return "claim " + ref.Namespace + "/" + ref.Name
	}
	return "volume " + v.name
}

func (v stored) request(method, node, operation string, query url.Values) client.Request {
	kind := transfer.Directory
	if v.record != nil {
		kind = transfer.Image
	}
	return client.Request{Method: method, Query: query.Encode(), ContentType: "application/x-tar",
		Path: client.Path(nodes, "", node, "proxy") + transfer.Prefix + string(kind) + "/" + v.name + "/" + operation}
}

func describeCopies(s *copies.Spec) string {
	var parts []string
	for _, c := range s.Copies {
		part := c.Node + " is " + string(c.State)
		if c.MoveTo != "" {
			part += " and moving to " + c.MoveTo
		}
		if c.Problem != "" {
			part += " (" + plaintext.OneLine(c.Problem) + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}
