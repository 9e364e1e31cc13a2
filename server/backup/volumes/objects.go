package volumes

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/encryption"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

// ReadObjects returns the objects of a recovery point. It needs no cluster, and changes nothing in the location.
func (s Store) ReadObjects(ctx context.Context, point catalog.Point, ring encryption.Ring) (holtapi.SavedNamespace, error) {
	var content bytes.Buffer
	credentials, err := s.Credentials(ctx, point.Repository, ring)
	if err == nil {
		err = s.Repository(point.Repository).Dump(ctx, credentials, point.Snapshot, volumebackup.DumpName, &content)
	}
	var saved holtapi.SavedNamespace
	if err == nil {
		err = json.Unmarshal(content.Bytes(), &saved)
	}
	if err != nil {
		return holtapi.SavedNamespace{}, fmt.Errorf("read the objects of recovery point %s: %w", point.ID, err)
	}
	// The catalog is not authenticated, but the objects are.
	if saved.Namespace.UID != point.NamespaceUID || saved.Namespace.Name != point.Namespace {
		return holtapi.SavedNamespace{}, fmt.Errorf("recovery point %s has the objects of another namespace; select another point", point.ID)
	}
	return saved, nil
}
