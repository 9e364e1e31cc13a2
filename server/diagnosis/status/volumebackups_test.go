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
	"github.com/holt-project/holt/server/diagnosis/protection"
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
	if problems := backupProblems(c.Store.View(), true, false); len(problems) > 0 {
		t.Errorf("a follower repeats the warning: %+v", problems)
	}
	if problem := protection.Read(c.Store.View()).Settings.KeysProblem; !strings.Contains(problem, holtapi.KeyExportCommand("k1")) {
		t.Errorf("the PVCs are told %q", problem)
	}

	listing, err = keyring.Secret(holtapi.KeyListing{{ID: "k1", Sealed: true, Saved: true}})
	testkit.Must(t, err)
	c.Put(listing)
	problems = backupProblems(c.Store.View(), true, true)
	if len(problems) > 0 || protection.Read(c.Store.View()).Settings.KeysProblem != "" {
		t.Errorf("a sealed key does not count as safe: %+v", problems)
	}
}
