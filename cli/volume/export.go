package volume

import (
	"context"
	"fmt"
	"io"
	"net/http"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/internal/contract/volumes/copies"
	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/volumearchive"
)

var snapshotGroup = schema.GroupVersion{Group: "snapshot.storage.k8s.io", Version: "v1"}

// Export writes the archive of a claim that no pod uses.
func (c Cluster) Export(ctx context.Context, namespace, name string, out io.Writer) error {
	claim, err := c.claim(ctx, namespace, name)
	if err != nil {
		return err
	}
	if volumebackup.IsRestoring(claim) {
		return fmt.Errorf("PVC %s is still being restored; see holt volume backups -n %s", name, namespace)
	}
	if claim.Annotations[transfer.IncompleteAnnotation] != "" {
		return fmt.Errorf("an import into claim %s has not finished; run holt volume import again", name)
	}
	v, err := c.volumeOf(ctx, claim)
	if err != nil {
		return err
	}
	if err := c.checkUnused(ctx, namespace, name); err != nil {
		if v.record != nil {
			return fmt.Errorf("%w, or export a VolumeSnapshot of the claim", err)
		}
		return err
	}
	return c.export(ctx, v, out)
}

// ExportSnapshot writes the archive of a VolumeSnapshot.
func (c Cluster) ExportSnapshot(ctx context.Context, namespace, name string, out io.Writer) error {
	var snapshot, content unstructured.Unstructured
	if err := c.API.Get(ctx, snapshotGroup.WithResource("volumesnapshots"), namespace, name, &snapshot); err != nil {
		return explainNotFound(err, namespace)
	}
	if ready, _, _ := unstructured.NestedBool(snapshot.Object, "status", "readyToUse"); !ready {
		return fmt.Errorf("VolumeSnapshot %s is not ready; see kubectl describe volumesnapshot %[1]s", name)
	}
	// A missing field reads as empty here and below, so the lookup or comparison that uses it fails.
	contentName, _, _ := unstructured.NestedString(snapshot.Object, "status", "boundVolumeSnapshotContentName")
	if err := c.API.Get(ctx, snapshotGroup.WithResource("volumesnapshotcontents"), "", contentName, &content); err != nil {
		return err
	}
	if driver, _, _ := unstructured.NestedString(content.Object, "spec", "driver"); driver != copies.Driver {
		return fmt.Errorf("VolumeSnapshot %s belongs to the driver %s; use that driver's tools", name, driver)
	}
	handle, _, _ := unstructured.NestedString(content.Object, "status", "snapshotHandle")
	record, err := c.record(ctx, handle)
	if err != nil {
		return err
	}
	return c.export(ctx, stored{name: handle, record: record}, out)
}

// export verifies the archive while it writes it.
// After an error, out holds an incomplete or damaged archive.
func (c Cluster) export(ctx context.Context, v stored, out io.Writer) error {
	if _, err := c.readyNode(ctx, v.node()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in, err := c.stream(ctx, v.node(), v.request(http.MethodGet, v.node(), "export", nil))
	if err != nil {
		return err
	}
	archive := c.measure(io.TeeReader(in, out), "exporting", in.Info.Bytes)
	r, err := volumearchive.NewReader(archive)
	if err == nil {
		err = r.Verify()
	}
	// If the transfer itself failed, report that instead of the damage that it caused to the archive.
	if cause := archive.failure.Load(); cause != nil {
		return fmt.Errorf("%w; the archive is incomplete, so export it again", *cause)
	}
	return err
}
