package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/opencontainers/runtime-spec/specs-go"

	"github.com/holt-project/holt/agent/image"
	"github.com/holt-project/holt/agent/pods/oci"
)

// runc measures what others take for the same container, without any pod around it: "runc run", until the command has
// begun.
func (b *bench) runc(ctx context.Context) (_ []time.Duration, err error) {
	program, err := exec.LookPath("runc")
	if err != nil {
		return nil, fmt.Errorf("%w; make bench installs it", err)
	}
	dir, err := os.MkdirTemp(filepath.Dir(b.programs.Holt), "bench-runc-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	store, err := image.Open(filepath.Join(dir, "images"), image.Options{}, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	if err := store.ImportDir(ctx, b.programs.Images); err != nil {
		return nil, err
	}
	img, ok := store.Lookup(whoamiImage)
	if !ok {
		return nil, fmt.Errorf("%s is not in %s", whoamiImage, b.programs.Images)
	}
	var took []time.Duration
	for i := range podRuns {
		d, err := runOne(ctx, program, store, img, filepath.Join(dir, fmt.Sprint(i)))
		if err != nil {
			return nil, err
		}
		took = append(took, d)
	}
	return took, nil
}

// runOne runs a container with a fresh root file system, and removes it.
func runOne(ctx context.Context, program string, store *image.Store, img image.Image, dir string) (took time.Duration, err error) {
	rootfs, err := store.Mount(ctx, img, dir)
	defer func() { err = errors.Join(err, store.Unmount(dir)) }()
	if err != nil {
		return 0, err
	}
	if err := writeBundle(dir, rootfs, img); err != nil {
		return 0, err
	}
	state := filepath.Join(dir, "state")
	id := fmt.Sprintf("holt-bench-%d-%s", os.Getpid(), filepath.Base(dir))
	begun := time.Now()
	err = exec.CommandContext(ctx, program, "--root", state, "run", "--detach", "--bundle", dir, id).Run()
	took = time.Since(begun)
	if err != nil {
		err = fmt.Errorf("runc run: %w", err)
	}
	return took, errors.Join(err, exec.Command(program, "--root", state, "delete", "--force", id).Run())
}

// writeBundle writes the configuration that the pod's container has, with all namespaces made anew.
func writeBundle(dir, rootfs string, img image.Image) error {
	pod := whoami("runc")
	spec, err := oci.Spec(oci.Container{Pod: pod, Container: &pod.Spec.Containers[0], Image: img.Config, Rootfs: rootfs,
		User: specs.User{UID: 65532, GID: 65532}, Env: &oci.Variables{}})
	if err != nil {
		return err
	}
	spec.Linux.Resources.CPU = nil // the weight of a pod is one among pods
	for _, kind := range []specs.LinuxNamespaceType{specs.PIDNamespace, specs.NetworkNamespace, specs.IPCNamespace, specs.UTSNamespace, specs.MountNamespace} {
		spec.Linux.Namespaces = append(spec.Linux.Namespaces, specs.LinuxNamespace{Type: kind})
	}
	data, err := json.Marshal(spec)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "config.json"), data, 0o600)
}
