package server_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/internal/clusterrecord"
	"github.com/holt-project/holt/internal/testkit"
	"github.com/holt-project/holt/server"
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

// logOfOneStart runs the server until it is ready, and returns its log.
func logOfOneStart(t *testing.T, c server.Config) string {
	t.Helper()
	readLog := captureLog(t, &c, slog.LevelInfo)
	stop := run(t, c)
	stop()
	return readLog()
}

// expectNoNewCluster checks that the server fails with these texts, and writes nothing into its empty data directory.
func expectNoNewCluster(t *testing.T, c server.Config, texts ...string) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	c.Ready = cancel
	err := server.Run(ctx, c)
	for _, text := range append(texts, "refusing to create a new cluster", "rm "+c.ClusterRecord) {
		if !strings.Contains(fmt.Sprint(err), text) {
			t.Fatalf("got %v, want %q", err, text)
		}
	}
	left, err := os.ReadDir(c.DataDir)
	if len(left) > 0 || err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("the data directory has %v, %v", left, err)
	}
}

func TestAServerWithoutItsDiskCreatesNoSecondCluster(t *testing.T) {
	t.Parallel()
	const created = "created a new cluster"
	c := keepRecord(t, config(t, "s1"))
	if log := logOfOneStart(t, c); !strings.Contains(log, created) {
		t.Errorf("the first start logs:\n%s", log)
	}
	cluster := recordedCluster(t, c)

	disk := c.DataDir + ".unmounted"
	testkit.Must(t, os.Rename(c.DataDir, disk))
	expectNoNewCluster(t, c, cluster[:12], "mount it", "--join", "holt server restore")
	testkit.Must(t, os.Mkdir(c.DataDir, 0o700))
	expectNoNewCluster(t, c)
	testkit.Must(t, os.WriteFile(c.ClusterRecord, []byte("{"), 0o600))
	expectNoNewCluster(t, c, "cannot be read")

	testkit.Must(t, os.Remove(c.DataDir))
	testkit.Must(t, os.Rename(disk, c.DataDir))
	if log := logOfOneStart(t, c); strings.Contains(log, created) || recordedCluster(t, c) != cluster {
		t.Errorf("with its disk back, the server has recorded %s, and logs:\n%s", recordedCluster(t, c), log)
	}

	testkit.Must(t, os.RemoveAll(c.DataDir))
	testkit.Must(t, os.Remove(c.ClusterRecord))
	if log := logOfOneStart(t, c); !strings.Contains(log, created) || recordedCluster(t, c) == cluster {
		t.Errorf("starting over logs:\n%s", log)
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
	_, err := server.Restore(t.Context(), first, bytes.NewReader(file), keys)
	testkit.Must(t, err)
	expectRecord("restored", first)
	run(t, first)

	// A record does not keep a server from joining, and the server replaces a record of another cluster.
	testkit.Must(t, clusterrecord.Record{Cluster: "another"}.Write(second.ClusterRecord))
	run(t, second)
	expectRecord("joined", second)
	testkit.Must(t, api(t, second).Get(t.Context(), configMaps, "default", "kept", &corev1.ConfigMap{}))
}

func TestAServerStartsIfItCannotWriteItsRecord(t *testing.T) {
	t.Parallel()
	c := keepRecord(t, config(t, "s1"))
	// Not even root can create a directory in the place of a dangling link.
	testkit.Must(t, os.Symlink("missing", filepath.Dir(c.ClusterRecord)))
	if log := logOfOneStart(t, c); !strings.Contains(log, "cannot record which cluster") {
		t.Errorf("the server logs:\n%s", log)
	}
}
