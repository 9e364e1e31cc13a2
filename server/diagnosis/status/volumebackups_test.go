package status

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/contract/volumes/volumebackup"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server/cluster/keyring"
	"github.com/holt-project/holt/server/controllers/controllertest"
)

func TestBackupsOfVolumesNeedAnExportedKey(t *testing.T) {
	c := controllertest.New(t)
	listing, err := keyring.Secret(holtapi.KeyListing{{ID: "k1"}})
	testkit.Must(t, err)
	c.Put(listing)
	if problems := backupProblems(c.Store.View(), false, true); len(problems) > 0 {
		t.Errorf("without backups, got %+v", problems)
	}
	c.Put(&corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: volumebackup.SettingsNamespace, Name: volumebackup.SettingsName}})
	problems := backupProblems(c.Store.View(), false, true)
	if len(problems) != 1 || !strings.Contains(problems[0].Reason, "never been exported") {
		t.Errorf("got %+v", problems)
	}
}
