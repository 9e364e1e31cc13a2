package logstore_test

import (
	"path/filepath"
	"testing"

	"github.com/holt-project/holt/agent/logstore"
	"github.com/holt-project/holt/internal/contract/workloads/podlogs"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

func TestDeletedLogsOfEachRelease(t *testing.T) {
	releasedata.EachApp(t, func(t *testing.T, dir string) {
		n := newNode(t)
		n.dir = filepath.Join(dir, "agent", logstore.DirName)
		n.restart()
		uid := releasedata.Read[releasedata.App](t, dir, "facts.json").DeletedPodUID
		n.want(podlogs.Pod{ID: podlogs.ID{Namespace: "default", Name: "reader", UID: uid}}, releasedata.Note)
	})
}
