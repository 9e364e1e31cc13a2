package volumes

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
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

// storeObjects uploads the objects of a point, and then lists the point.
func (t *term) storeObjects(ctx context.Context, point *catalog.Point, saved holtapi.SavedNamespace) error {
	content, err := json.Marshal(saved)
	if err != nil {
		return err
	}
	objects := catalog.ObjectsOf(point.NamespaceUID)
	release, err := t.turns.take(ctx, objects)
	if err != nil {
		return err
	}
	defer release()
	select {
	case t.objectUploads <- struct{}{}:
		defer func() { <-t.objectUploads }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	done, err := t.reserveRoom(ctx, point.Namespace, int64(len(content)))
	if err != nil {
		return err
	}
	defer done()
	name, credentials, err := t.prepareRepository(ctx, objects)
	if err != nil {
		return err
	}
	session, snapshot, err := t.store.Repository(name).UploadDump(ctx, credentials, volumebackup.DumpName, content)
	if err != nil {
		t.suspectIfResticFailed(name, err)
		return err
	}
	point.Repository = name
	point.Snapshot = snapshot
	// A user's Ctrl-C must not leave a snapshot that is not listed, because such a snapshot is never pruned.
	if err := session.Commit(t.ctx, snapshot); err != nil {
		return err
	}
	if err := t.store.Catalog.AddPoint(t.ctx, point); err != nil {
		return err
	}
	if len(t.store.Catalog.Contents().PointsOf(point.NamespaceUID)) == 1 {
		t.stateIsBehind.Store(true)
	}
	return nil
}

// fingerprint hashes no content, because the catalog is not encrypted.
func fingerprint(saved holtapi.SavedNamespace) string {
	hash := sha256.New()
	fmt.Fprintln(hash, saved.Namespace.ResourceVersion)
	for _, object := range saved.Objects {
		fmt.Fprintln(hash, object.GetUID(), object.GetResourceVersion())
	}
	return hex.EncodeToString(hash.Sum(nil))
}
