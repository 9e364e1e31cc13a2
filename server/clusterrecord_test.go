package server_test

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
	"github.com/holt-project/holt/server/backup/recovery"
)

// keepRecord gives the server a cluster record, in a directory that does not exist yet.
func keepRecord(t *testing.T, c server.Config) server.Config {
	c.ClusterRecord = filepath.Join(t.TempDir(), "holt", clusterrecord.Name)
	return c
}

func recordedCluster(t *testing.T, c server.Config) string {
	t.Helper()
	record, err := clusterrecord.Read(c.ClusterRecord)
	testkit.Must(t, err)
	return record.Cluster
}

// captureLog makes the server log to a file. The returned function reads what it has logged so far.
func captureLog(t *testing.T, c *server.Config, level slog.Level) (read func() string) {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "log"))
	testkit.Must(t, err)
	t.Cleanup(func() { file.Close() })
	c.Log = slog.New(slog.NewTextHandler(file, &slog.HandlerOptions{Level: level}))
	return func() string {
		log, err := os.ReadFile(file.Name())
		testkit.Must(t, err)
		return string(log)
	}
}

func TestUpgradedJoinedAndRestoredServersRecordTheirCluster(t *testing.T) {
	t.Parallel()
	first := config(t, "s1")
	stop := run(t, first)
	testkit.Must(t, api(t, first).Create(t.Context(), configMaps, note("kept")))
	file, header := saved(t, api(t, first))
	keys := ringOf(t, first)
	second := keepRecord(t, joining(t, first, "s2"))
	stop()
	expectRecord := func(kind string, c server.Config) {
		t.Helper()
		if got := recordedCluster(t, c); got != header.Cluster {
			t.Errorf("the %s server has recorded %q, want %q", kind, got, header.Cluster)
		}
	}

	first = keepRecord(t, first)
	stop = run(t, first)
	expectRecord("upgraded", first)
	stop()

	testkit.Must(t, os.RemoveAll(first.DataDir))
	first = keepRecord(t, first)
	_, err := recovery.Restore(t.Context(), first.RestoreTarget(), bytes.NewReader(file), keys)
	testkit.Must(t, err)
	expectRecord("restored", first)
	run(t, first)

	// A record does not keep a server from joining, and the server replaces a record of another cluster.
	testkit.Must(t, clusterrecord.Record{Cluster: "another"}.Write(second.ClusterRecord))
	run(t, second)
	expectRecord("joined", second)
	testkit.Must(t, api(t, second).Get(t.Context(), configMaps, "default", "kept", &corev1.ConfigMap{}))
}
