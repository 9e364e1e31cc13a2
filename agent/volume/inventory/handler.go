package inventory

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holt-project/holt/internal/contract/volumes/transfer"
	"github.com/holt-project/holt/internal/contract/volumes/volumedata"
)

// Serve answers a POST with the path values kind, name and operation, which is one of volumedata's. It answers a GET with the
// whole report. It returns an error only before it has answered.
func (i *Inventory) Serve(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	if r.Method == http.MethodGet {
		return i.serveReport(ctx, w)
	}
	k := key{transfer.Kind(r.PathValue("kind")), r.PathValue("name")}
	found := i.scan()
	if !slices.Contains(found.keys(), k) {
		if found.err != nil {
			return fmt.Errorf("node %s cannot check its disk: %w", i.Node, found.err)
		}
		return transfer.Conflictf("node %s has no data for volume %s; see holt volume list", i.Node, k.name)
	}
	var err error
	switch r.PathValue("operation") {
	case volumedata.Keep:
		err = i.holding(k, "an adoption", func() error { return i.Keep(k.kind, k.name) })
	case volumedata.Convert:
		err = i.holding(k, "an adoption", func() error { return i.convert(ctx, k) })
	case volumedata.Discard:
		err = i.holding(k, "its deletion", func() error { return i.discard(ctx, k) })
	case volumedata.Erase:
		err = i.eraseTrash(ctx, k)
		if errors.Is(err, errNeeded) || errors.Is(err, errNotInTrash) {
			err = transfer.Conflictf("%v", err)
		}
	default:
		err = apierrors.NewBadRequest("no such operation on unused data: " + r.URL.Path)
	}
	if err != nil || r.URL.Query().Has(volumedata.ParamMore) {
		return err
	}
	// Report before answering, so that the user's next command sees the result. If this fails, Update tries again.
	if err := i.publishFresh(ctx, ""); err != nil {
		i.Log.Warn("cannot report the node's volumes; will retry", "error", err)
	}
	return nil
}

func (i *Inventory) serveReport(ctx context.Context, w http.ResponseWriter) error {
	records, err := i.Reader.Records(ctx)
	if err != nil {
		return fmt.Errorf("node %s cannot read its volumes: %w", i.Node, err)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(i.compare(i.scan(), records)) // it fails only if the client has gone
	return nil
}

func (i *Inventory) holding(k key, purpose string, f func() error) error {
	release, err := i.Transfers.Hold(k.name, purpose)
	if err != nil {
		return err
	}
	defer release()
	return f()
}

// convert renames the disk image of a volume snapshot that has no record. The caller holds the volume.
func (i *Inventory) convert(ctx context.Context, k key) error {
	where, err := i.reference(ctx, k)
	if err != nil {
		return err
	}
	if !k.isImage() || where != nowhere {
		return transfer.Conflictf("%s is not an unused volume snapshot; see holt volume list", k.name)
	}
	if err := i.Keep(k.kind, k.name); err != nil {
		return err
	}
	return i.RenameImage(ctx, k.name, volumedata.ConvertedName(k.name))
}

// discard treats data that no record uses on this node as deleted. The caller holds the volume.
func (i *Inventory) discard(ctx context.Context, k key) error {
	where, err := i.reference(ctx, k)
	if err != nil {
		return err
	}
	if where == here {
		return transfer.Conflictf("volume %s still has a copy on node %s; see holt volume list", k.name, i.Node)
	}
	t, err := i.readTag(k)
	if err != nil {
		return err
	}
	if t.Unclaimed.IsZero() {
		t.Unclaimed = reportedTime(time.Now())
	}
	t.Mark = mark{Discarded: where == elsewhere}
	return i.putOrErase(ctx, k, t)
}
