package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
)

const tinyVolumes = 10

// shop is the content of the namespace that is deleted and restored.
const shop = `
{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {password: benchmark}}
---
{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 80}]}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db}
spec:
  selector: {matchLabels: {app: db}}
  template:
    metadata: {labels: {app: db}}
    spec:
      containers:
      - name: db
        image: holt.local/shop/toolbox:1
        args: [sleep]
        envFrom: [{secretRef: {name: db}}]
        volumeMounts: [{name: data, mountPath: /data}]
  volumeClaimTemplates: [{metadata: {name: data}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}}]
`

// undo fills the table volume-undo.
func (b *bench) undo(ctx context.Context) error {
	for _, measure := range []func(*trial, context.Context) error{(*trial).deletedNamespace, (*trial).tinyBackups, (*trial).trash} {
		t := &trial{bench: b}
		err := t.startCluster(ctx, "undo")
		if err == nil {
			err = measure(t, ctx)
		}
		if err := errors.Join(err, t.remove()); err != nil {
			return err
		}
	}
	return nil
}

// command runs holt or kubectl against the cluster, and returns its standard output.
func (t *trial) command(ctx context.Context, program string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = append(os.Environ(), "KUBECONFIG="+t.cluster.Local.Kubeconfig())
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s%s", cmd, err, out, &stderr)
	}
	return string(out), nil
}

// commands runs each command in turn. Its first element is the program.
func (t *trial) commands(ctx context.Context, all ...[]string) error {
	for _, words := range all {
		if _, err := t.command(ctx, words[0], words[1:]...); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) holt(args ...string) []string { return append([]string{t.programs.Holt}, args...) }
func (t *trial) kubectl(args ...string) []string {
	return append([]string{t.programs.Kubectl}, args...)
}

func (t *trial) deletedNamespace(ctx context.Context) error {
	manifest := filepath.Join(t.dir, "shop.yaml")
	if err := os.WriteFile(manifest, []byte(shop), 0o600); err != nil {
		return err
	}
	err := t.commands(ctx,
		t.kubectl("create", "namespace", "shop"),
		t.holt("push", "-n", "shop", filepath.Join(t.programs.Images, "toolbox.tar")),
		t.kubectl("apply", "-n", "shop", "-f", manifest),
		t.kubectl("rollout", "status", "-n", "shop", "statefulset/db"))
	if err != nil {
		return err
	}
	for round := range t.Rounds {
		for _, source := range []string{"the trash", "a recovery point"} {
			took, err := t.deleteAndRestore(ctx, fmt.Sprint(source, round), source == "the trash")
			if err != nil {
				return fmt.Errorf("restore from %s: %w", source, err)
			}
			t.table.AddTimes("a deleted namespace has its old data again, from "+source, holt, took)
		}
	}
	return nil
}

func (t *trial) deleteAndRestore(ctx context.Context, note string, fromTrash bool) (time.Duration, error) {
	inPod := func(args ...string) []string {
		return append([]string{"exec", "-n", "shop", "db-0", "--", "toolbox"}, args...)
	}
	err := t.commands(ctx,
		t.kubectl(inPod("write", "/data/note", note)...),
		t.holt("namespace", "backup", "shop"),
		t.kubectl("delete", "namespace", "shop"))
	if err != nil {
		return 0, err
	}
	if err := t.awaitNoVolumes(ctx); err != nil {
		return 0, err
	}
	if !fromTrash {
		if err := t.eraseNamespaces(ctx); err != nil {
			return 0, err
		}
	}
	began := time.Now()
	if err := t.commands(ctx, t.holt("namespace", "restore", "shop", "--yes")); err != nil {
		return 0, err
	}
	read, err := t.command(ctx, t.programs.Kubectl, inPod("cat", "/data/note")...)
	if err == nil && strings.TrimSpace(read) != note {
		err = fmt.Errorf("the volume has %q, want %q", read, note)
	}
	return time.Since(began), err
}

// eraseNamespaces goes by UID, because the trash has a namespace of the same name from each round.
func (t *trial) eraseNamespaces(ctx context.Context) error {
	var trashed []holtapi.TrashedNamespace
	if err := t.cluster.API.Do(ctx, client.Request{Method: http.MethodGet, Path: holtapi.PathNamespaceTrash}, &trashed); err != nil {
		return err
	}
	for _, entry := range trashed {
		if err := t.commands(ctx, t.holt("namespace", "trash", "empty", string(entry.UID), "--yes")); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) tinyBackups(ctx context.Context) error {
	var dirs []string
	for i := range tinyVolumes {
		name := fmt.Sprint("tiny-", i)
		if err := t.cluster.API.Create(ctx, harness.Claims, harness.Claim(name, "local", "1Mi")); err != nil {
			return err
		}
		if err := t.startPod(ctx, harness.PodWithClaim(name, corev1.Container{Image: image})); err != nil {
			return err
		}
		dir, err := t.cluster.ClaimFolder(ctx, name)
		if err != nil {
			return err
		}
		dirs = append(dirs, dir)
	}
	var separate, together [][]string
	setUp := [][]string{t.resticIn("all", "init")}
	together = append(together, t.resticIn("all", append([]string{"backup", "--no-scan"}, dirs...)...))
	for _, dir := range dirs {
		setUp = append(setUp, t.resticIn(filepath.Base(dir), "init"))
		separate = append(separate, t.resticIn(filepath.Base(dir), "backup", "--no-scan", dir))
	}
	if err := os.WriteFile(filepath.Join(t.dir, "password"), []byte("benchmark"), 0o600); err != nil {
		return err
	}
	if err := t.commands(ctx, setUp...); err != nil {
		return err
	}

	point := [][]string{t.holt("namespace", "backup", namespace)}
	for round := range t.Rounds + 1 {
		for _, dir := range dirs {
			if err := os.WriteFile(filepath.Join(dir, "note"), fmt.Append(nil, dir, round), 0o600); err != nil {
				return err
			}
		}
		var took []time.Duration
		for _, side := range [][][]string{separate, together, point} {
			syscall.Sync()
			began := time.Now()
			if err := t.commands(ctx, side...); err != nil {
				return err
			}
			took = append(took, time.Since(began))
		}
		if round == 0 {
			continue
		}
		for i, row := range []string{"repeated backup of ten tiny volumes", "the same, if plain restic puts them into one repository"} {
			t.table.AddTimes(row, holt, took[2])
			t.table.AddTimes(row, plain, took[i])
		}
	}
	return nil
}

// resticIn returns a command of plain restic for one of several repositories.
func (t *trial) resticIn(repository string, args ...string) []string {
	return append([]string{t.restic, "--repo", filepath.Join(t.plainRepository(), repository),
		"--password-file", filepath.Join(t.dir, "password"), "--cache-dir", filepath.Join(t.dir, "cache")}, args...)
}
