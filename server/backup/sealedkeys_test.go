package backup_test

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/encryption/recoverykey"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/backup"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3/s3test"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestARecoveryKeyOpensLaterBackups(t *testing.T) {
	ctx := t.Context()
	key, err := recoverykey.New(time.Now())
	testkit.Must(t, err)
	recipient, err := key.Recipient()
	testkit.Must(t, err)
	export := recoverykey.Export{Ring: newRing(t), RecoveryKeys: []recoverykey.Key{key}}

	state := controllertest.New(t)
	secret, err := keyring.SecretWith(nil, &recipient)
	testkit.Must(t, err)
	state.Put(secret)
	inHeader := newRing(t)
	saved, err := backup.NewSaver(&cluster{Store: state.Store}, holding(inHeader), here).Begin(ctx, false)
	testkit.Must(t, err)
	var file bytes.Buffer
	testkit.Must(t, saved.Write(&file))

	inLocation := newRing(t)
	sealed, err := recipient.Seal(inLocation)
	testkit.Must(t, err)
	foreign := newRing(t)
	recipient.Authenticator = make([]byte, len(recipient.Authenticator))
	notAuthentic, err := recipient.Seal(foreign)
	testkit.Must(t, err)

	const clusterDir = "0123456789abcdef"
	const name = "s1/holt-20200101T000000Z.snapshot"
	store := s3test.New(t).Config
	for _, address := range []string{t.TempDir(), "s3://bucket/holt"} {
		root, err := location.Open(store, address)
		testkit.Must(t, err)
		dir := root.Cluster(clusterDir)
		testkit.Must(t, dir.Write(ctx, name, file.Bytes()))
		testkit.Must(t, dir.Write(ctx, location.ImagesDir+"/blob", []byte("x")))
		testkit.Must(t, backup.StoreSealedKey(ctx, dir, key.ID, inLocation.Primary(), sealed))
		testkit.Must(t, backup.StoreSealedKey(ctx, dir, key.ID, foreign.Primary(), notAuthentic))
		for source, readsHeader := range map[string]bool{address: true, dir.Address(name): true, dir.String(): false, dir.Address(location.ImagesDir): false} {
			ring, err := backup.OpenKeys(ctx, store, source, export)
			testkit.Must(t, err)
			if !ring.Has(export.Ring.Primary()) || !ring.Has(inLocation.Primary()) || ring.Has(inHeader.Primary()) != readsHeader || ring.Has(foreign.Primary()) {
				t.Errorf("%s yields %v; the header has %v, and the location %v", source, ring, inHeader, inLocation)
			}
		}
	}

	single := filepath.Join(t.TempDir(), "state.holt")
	testkit.Must(t, os.WriteFile(single, file.Bytes(), 0o600))
	ring, err := backup.OpenKeys(ctx, store, single, export)
	testkit.Must(t, err)
	if report, err := backup.Inspect(&file, ring); err != nil || !report.Opened || report.RecoveryKey != key.ID {
		t.Errorf("a single file: %+v, %v", report, err)
	}
}
