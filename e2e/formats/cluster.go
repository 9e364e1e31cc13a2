package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/testkit/ociarchive"
	"github.com/holt-project/holt/internal/testkit/releasedata"
)

// recordedCluster is one server and one agent of the release.
type recordedCluster struct {
	recording
	*harness.Cluster
	scratch string // a directory for files that commands read and write
}

// withCluster starts a cluster, calls record, and removes the cluster.
func (r recording) withCluster(ctx context.Context, serverFlags map[string]string, record func(*recordedCluster) error) error {
	scratch, err := os.MkdirTemp("", "holt-formats-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	size := harness.Size{Servers: 1, Agents: 1, ServerFlags: map[string]string{"sites": "false"}}
	maps.Copy(size.ServerFlags, serverFlags)
	cluster, err := harness.Up(ctx, r.programs, fmt.Sprint(clusterPrefix, os.Getpid()), size, nil)
	if err != nil {
		return err
	}
	err = record(&recordedCluster{recording: r, Cluster: cluster, scratch: scratch})
	return errors.Join(err, cluster.Down(context.WithoutCancel(ctx)))
}

func runSteps(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// run runs command lines of holt and kubectl in turn.
func (c *recordedCluster) run(ctx context.Context, lines ...string) error {
	programs := map[string]string{"holt": c.programs.Holt, "kubectl": c.programs.Kubectl}
	for _, line := range lines {
		words := strings.Fields(line)
		cmd := exec.CommandContext(ctx, programs[words[0]], words[1:]...)
		cmd.Env = append(os.Environ(), "KUBECONFIG="+c.Local.Kubeconfig())
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w: %s", line, err, out)
		}
	}
	return nil
}

// writeNoteImage writes the archive of an image that has only the note, and returns its path.
func (c *recordedCluster) writeNoteImage() (string, error) {
	var image bytes.Buffer
	layer := ociarchive.Layer{"/note": {Data: []byte(releasedata.Note + "\n")}}
	if err := ociarchive.Write(&image, ociarchive.Spec{Name: "holt.local/note:1", Layers: []ociarchive.Layer{layer}}); err != nil {
		return "", err
	}
	file := filepath.Join(c.scratch, "note.tar")
	return file, os.WriteFile(file, image.Bytes(), 0o600)
}

// moveToLoopback stops both hosts, and gives them addresses of loopback, because the server of a test will try to reach them.
func (c *recordedCluster) moveToLoopback(ctx context.Context) error {
	if err := c.Local.Stop(ctx, agentName); err != nil {
		return err
	}
	patch := []byte(`{"status":{"addresses":[{"type":"InternalIP","address":"127.72.0.2"}]}}`)
	nodes := corev1.SchemeGroupVersion.WithResource("nodes")
	if err := c.API.Patch(ctx, nodes, "", agentName, "status", types.MergePatchType, patch, &corev1.Node{}); err != nil {
		return err
	}
	if err := c.Local.Stop(ctx, serverName); err != nil {
		return err
	}
	moved := &releasedServer{recording: c.recording, dir: c.scratch}
	if err := os.Symlink(c.Local.DataDir(serverName), moved.data("")); err != nil {
		return err
	}
	if err := moved.start(ctx); err != nil {
		moved.kill()
		return err
	}
	if err := moved.process.Process.Signal(os.Interrupt); err != nil { // unlike a kill, this lets it save the history
		return err
	}
	if err := moved.process.Wait(); err != nil {
		return err
	}
	return moved.makeSnapshot(ctx) // a server that replayed the log would find the old addresses there
}
