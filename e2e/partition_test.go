package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/internal/testkit"
)

// partitionsEnv says how often TestOneWriter takes the writer's node away; make e2e does it once in each way.
const partitionsEnv = "HOLT_PARTITIONS"

// oneWriter is a StatefulSet of one pod that tells all the time that it runs, by the machine's own clock.
const oneWriter = `
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: writer}
spec:
  serviceName: writer
  selector: {matchLabels: {app: writer}}
  template:
    metadata: {labels: {app: writer}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - {name: writer, image: "holt.local/toolbox:1", args: [tick, 5ms]}
`

// losses are the ways in which a node is lost to the servers, and how it comes back.
var losses = []struct {
	name       string
	lose, back func(*localcluster.Cluster, context.Context, string) error
}{
	{"network cut", (*localcluster.Cluster).Cut, (*localcluster.Cluster).Heal},
	{"agent killed", (*localcluster.Cluster).KillProcess, (*localcluster.Cluster).Start},
	{"host paused", (*localcluster.Cluster).Pause, (*localcluster.Cluster).Resume},
	{"power cut", (*localcluster.Cluster).Kill, (*localcluster.Cluster).Start},
}

// TestOneWriter takes the node of a pod away that must not run twice, again and again: another takes its place, and never
// do both run.
func TestOneWriter(t *testing.T) {
	mostlyWaiting(t)
	partitions := len(losses)
	if n := os.Getenv(partitionsEnv); n != "" {
		var err error
		partitions, err = strconv.Atoi(n)
		testkit.Must(t, err)
	}
	c := ownCluster(t, usual)
	const namespace = "writer"
	testkit.Must(t, c.NewNamespace(within(t, bound), namespace))
	file := filepath.Join(t.TempDir(), "writer.yaml")
	testkit.Must(t, os.WriteFile(file, []byte(oneWriter), 0o600))
	kubectl(t, c, "apply", "-n", namespace, "-f", file)
	writers := []*writer{awaitWriter(t, c, namespace, nil)}
	for i := range partitions {
		loss := losses[i%len(losses)]
		last := writers[len(writers)-1]
		begun := time.Now()
		testkit.Must(t, loss.lose(c.Local, within(t, bound), last.node))
		writers = append(writers, awaitWriter(t, c, namespace, last))
		t.Logf("%s: replaced after %s", loss.name, time.Since(begun).Round(time.Millisecond))
		testkit.Must(t, loss.back(c.Local, within(t, bound), last.node))
		testkit.Must(t, c.AwaitNode(within(t, bound), last.node, true))
	}
	checkWriters(t, writers)
}

// writer is one life of the pod.
type writer struct {
	uid, node string
	log       *os.File // open, so that it is there when the agent has removed it
}

// awaitWriter waits until the pod runs in place of the last, and opens its log.
func awaitWriter(t *testing.T, c *harness.Cluster, namespace string, last *writer) *writer {
	t.Helper()
	w := &writer{}
	testkit.Must(t, harness.Await(within(t, 2*bound), "the writer runs", func(ctx context.Context) error {
		pods, err := c.Pods(ctx, namespace, "app=writer")
		if err != nil {
			return err
		}
		if len(pods) != 1 || pods[0].Status.Phase != corev1.PodRunning || last != nil && string(pods[0].UID) == last.uid {
			return fmt.Errorf("there is %v", harness.Describe(pods))
		}
		w.uid = string(pods[0].UID)
		w.node = pods[0].Spec.NodeName
		files, err := filepath.Glob(filepath.Join(c.Local.DataDir(w.node), "log", "pods", "*_"+w.uid, "writer", "*.log"))
		if err != nil || len(files) != 1 {
			return errors.Join(fmt.Errorf("its logs are %v", files), err)
		}
		if info, err := os.Stat(files[0]); err != nil || info.Size() == 0 { // it runs, and may be lost before its first line
			return errors.Join(errors.New("it has written nothing yet"), err)
		}
		w.log, err = os.Open(files[0])
		return err
	}))
	t.Cleanup(func() { _ = w.log.Close() })
	return w
}

// life reads when the writer wrote first and last, in nanoseconds since the machine was started.
func (w *writer) life() (first, last int64, lines int, err error) {
	if _, err := w.log.Seek(0, io.SeekStart); err != nil {
		return 0, 0, 0, err
	}
	for in := bufio.NewScanner(w.log); in.Scan(); lines++ {
		fields := strings.Fields(in.Text()) // time, stream, tag, text
		if last, err = strconv.ParseInt(fields[len(fields)-1], 10, 64); err != nil {
			return 0, 0, lines, fmt.Errorf("line %q: %w", in.Text(), err)
		}
		if first == 0 {
			first = last
		}
	}
	if lines == 0 {
		err = errors.New("it wrote nothing")
	}
	return first, last, lines, err
}

// checkWriters checks that no two wrote at the same time.
func checkWriters(t *testing.T, writers []*writer) {
	t.Helper()
	type life struct {
		*writer
		first, last int64
	}
	var lives []life
	for _, w := range writers {
		first, last, lines, err := w.life()
		if err != nil {
			t.Fatalf("writer %s on %s: %v", w.uid, w.node, err)
		}
		lives = append(lives, life{w, first, last})
		t.Logf("%s on %s: %d lines, from %s to %s", w.uid, w.node, lines, time.Duration(first), time.Duration(last))
	}
	slices.SortFunc(lives, func(a, b life) int { return int(a.first - b.first) })
	for i, next := range lives[1:] {
		if gap := time.Duration(next.first - lives[i].last); gap <= 0 {
			t.Errorf("%s on %s wrote %s into the life of %s on %s", lives[i].uid, lives[i].node, -gap, next.uid, next.node)
		}
	}
}
