package agent

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/agent/nodepaths"
	"github.com/holt-project/holt/agent/servicefeed"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit"
)

func TestOnlyTheSliceOfTheAPITurnsKeptLogsOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		kept := filepath.Join(t.TempDir(), "default_1")
		testkit.Must(t, os.WriteFile(kept, nil, 0o600))
		tasks := newTasks(t.Context())
		feed := servicefeed.New()
		defer tasks.close()
		keepLogs(tasks, logstore.Open(filepath.Dir(kept), nodepaths.Paths{}, slog.New(slog.DiscardHandler)), feed)
		for _, name := range []string{"other", "kubernetes"} {
			feed.SetSlice(nil, &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name,
				Labels: map[string]string{discoveryv1.LabelServiceName: "kubernetes", podlogs.OffLabel: "true"}}})
			time.Sleep(time.Second)
			if _, err := os.Stat(kept); (err == nil) != (name == "other") {
				t.Errorf("after the slice %s: %v", name, err)
			}
		}
	})
}
