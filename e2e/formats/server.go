package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/kubeconfig"
)

// The recorded server has a loopback address, so a test can start it again without root.
const (
	serverName    = "server-1"
	serverAddress = "127.72.0.1"
)

// releasedServer is a running server of the release.
type releasedServer struct {
	recording
	dir     string // has the data folder and the backup
	api     *client.Client
	process *exec.Cmd
}

// server records a server that is killed after writes, a Raft snapshot, and more writes.
func (r recording) server(ctx context.Context) error {
	dir, err := os.MkdirTemp("", "holt-formats-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s := &releasedServer{recording: r, dir: dir}
	err = s.fill(ctx)
	if err == nil {
		err = harness.AwaitCommand(ctx, "nothing changes during a backup", s.save)
	}
	s.kill()
	return errors.Join(err, r.addMatches("server", s.data(""), "*", "*/*", "raft/snapshots/*", "raft/snapshots/*/*"))
}

func (s *releasedServer) start(ctx context.Context) error {
	args := []string{"server", "--name", serverName, "--bind", serverAddress, "--data-dir", s.data(""), "--snapshot-interval=0"}
	if help, _ := exec.CommandContext(ctx, s.programs.Holt, "server", "--help").Output(); strings.Contains(string(help), "--sites") {
		args = append(args, "--sites=false") // the definitions of the Gateway API are far larger than all other objects
	}
	s.process = exec.CommandContext(ctx, s.programs.Holt, args...)
	s.process.Stderr = os.Stderr
	if err := s.process.Start(); err != nil {
		return err
	}
	return harness.Await(ctx, "the server serves", func(ctx context.Context) (err error) {
		if s.api, err = kubeconfig.Connect(ctx, s.data("admin.kubeconfig"), "formats"); err != nil {
			return err
		}
		return get(ctx, s.api, "/api/v1/namespaces/default", nil)
	})
}

func (s *releasedServer) kill() {
	if s.process.Process != nil {
		_ = s.process.Process.Kill() // it may have ended
		_ = s.process.Wait()
	}
}

// makeSnapshot needs a stopped server. It uses holt server recover, because a running server writes its first snapshot only
// after thousands of entries.
func (s *releasedServer) makeSnapshot(ctx context.Context) error {
	out, err := exec.CommandContext(ctx, s.programs.Holt, "server", "recover", "--yes", "--data-dir", s.data("")).CombinedOutput()
	if err != nil {
		return fmt.Errorf("holt server recover: %w: %s", err, out)
	}
	return nil
}

func (s *releasedServer) data(file string) string { return filepath.Join(s.dir, "server", file) }

// run runs holt or kubectl as the administrator, and returns the standard output.
func (s *releasedServer) run(ctx context.Context, program string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, program, append(args, "--kubeconfig", s.data("admin.kubeconfig"))...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w", cmd, err)
	}
	return out, nil
}

func (s *releasedServer) fill(ctx context.Context) error {
	err := s.start(ctx)
	run := func(program string, args ...string) {
		if err == nil {
			_, err = s.run(ctx, program, args...)
		}
	}
	run(s.programs.Kubectl, "apply", "--server-side", "-f", manifest("snapshot.yaml"))
	if err == nil {
		s.kill()
		err = s.makeSnapshot(ctx)
	}
	if err == nil {
		err = s.start(ctx)
	}
	run(s.programs.Holt, "keys", "rotate")
	run(s.programs.Kubectl, "apply", "--server-side", "-f", manifest("log.yaml"))
	run(s.programs.Kubectl, "delete", "configmap", "deleted")
	// Release v0.1.0 has no custom resources.
	resources, _ := s.run(ctx, s.programs.Kubectl, "api-resources", "--verbs=create")
	if strings.Contains(string(resources), "customresourcedefinitions") {
		run(s.programs.Kubectl, "apply", "--server-side", "-f", manifest("definition.yaml"))
		run(s.programs.Kubectl, "wait", "--for=condition=Established", "-f", manifest("definition.yaml"))
		run(s.programs.Kubectl, "apply", "--server-side", "-f", manifest("custom.yaml"))
	}
	return err
}

// save records the objects and a backup. It fails if a controller has written meanwhile.
func (s *releasedServer) save(ctx context.Context) error {
	before, err := allObjects(ctx, s.api)
	if err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(s.dir, "backup.holt")); err != nil {
		return err
	}
	_, saveErr := s.run(ctx, s.programs.Holt, "snapshot", "save", filepath.Join(s.dir, "backup.holt"))
	keys, keysErr := s.run(ctx, s.programs.Holt, "keys", "export")
	harness.Sleep(ctx, 5*time.Second)
	var token corev1.Secret
	tokenErr := get(ctx, s.api, "/api/v1/namespaces/default/secrets/reader", &token)
	after, err := allObjects(ctx, s.api)
	if err == nil && !reflect.DeepEqual(before, after) {
		err = errors.New("objects have changed")
	}
	s.add("keys.json", keys)
	s.add("token", token.Data[corev1.ServiceAccountTokenKey])
	return errors.Join(err, saveErr, keysErr, tokenErr, s.addJSON("objects.json", after), s.addMatches("", s.dir, "backup.holt"))
}
