package server_test

import (
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/restic"
	"github.com/holt-project/holt/internal/restic/restictest"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup/location"
	"github.com/holt-project/holt/server/backup/s3"
	"github.com/holt-project/holt/server/backup/volumes"
	"github.com/holt-project/holt/server/backup/volumes/catalog"
)

func TestAFollowerServesTheBackupsOfVolumes(t *testing.T) {
	restictest.Require(t)
	t.Parallel()
	dir := t.TempDir()
	all := []server.Config{config(t, "s1"), config(t, "s2")}
	for i := range all {
		c := &all[i]
		c.BackupTo = dir
		c.VolumeBackups = volumebackup.DefaultPolicy
		c.SnapshotInterval = time.Hour
		c.SnapshotKeep = 1
		c.SnapshotS3Keep = 1
		if i > 0 {
			c.Token = readToken(t, all[0], "server-token")
			c.Join = []string{"https://" + hostPort(all[0])}
		}
		run(t, *c)
	}
	admin := adminOf(t, leaders(t, all)[1])
	admin.await(t, "/api/v1/namespaces/kube-system/configmaps/"+volumebackup.SettingsName, `\"used\":true`)
	admin.getsStatus(t, http.StatusOK, `"done":true`, "POST", holtapi.PathVolumeBackupState, "")
	states, err := filepath.Glob(dir + "/*/s?/holt-*.snapshot")
	if err != nil || len(states) == 0 {
		t.Fatalf("the state is not in the directory: %v", err)
	}

	// An earlier namespace with the same name has left a backup, whose repository has no key.
	cluster, err := location.Open(s3.Config{}, filepath.Dir(filepath.Dir(states[0])))
	allSucceed(t, err)
	volume := catalog.Volume{Name: "pvc-1", Claim: "data", Repository: "pvc-1", Snapshot: strings.Repeat("0", 64)}
	earlier := catalog.Backup{ID: catalog.NewID(), Namespace: "default", NamespaceUID: "earlier", Volumes: []catalog.Volume{volume}}
	allSucceed(t, volumes.NewStore(cluster, restic.Runner{}).Catalog.Add(t.Context(), &earlier))
	client := api(t, all[0])
	old := ringOf(t, all[0]).Primary()
	admin.must(t, "POST", holtapi.PathKeyMarks+"?"+holtapi.KeyMarks{Exported: []string{old}}.Query(), "")
	settled(t, client, len(all), rotateRing(t, client))
	if err := drop(t.Context(), client, old); err == nil || !strings.Contains(err.Error(), "repositor") {
		t.Errorf("the drop does not wait for the repository: %v", err)
	}

	admin.await(t, rbacGroup+"/clusterroles/admin", "persistentvolumeclaims")
	tenant := (&rightsCluster{admin: admin}).account(t, "default", rbacGroup+"/namespaces/default/rolebindings", "admin")
	list := holtapi.PathVolumeBackups + "?namespace=default"
	admin.getsStatus(t, http.StatusOK, `"grant"`, "GET", list, "")
	if got := tenant.await(t, list, "["); strings.Contains(got, earlier.ID) {
		t.Errorf("the tenant sees %s", got)
	}
}
