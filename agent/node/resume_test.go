package node_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/node"
	"github.com/holt-project/holt/internal/linux/datadir/datadirtest"
)

// servers has one Node. With a nil Node no server answers.
type servers struct {
	node.API
	node *corev1.Node
}

func (s servers) Get(context.Context, string) (*corev1.Node, error) {
	if s.node == nil {
		return nil, errors.New("connection refused")
	}
	return s.node.DeepCopy(), nil
}

func (servers) Update(context.Context, *corev1.Node) error { return nil }

func TestOnlyARegisteredNodeStartsWithoutServers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "node.json")
	errCopy := errors.New("the node is a copy")
	synctest.Test(t, func(t *testing.T) {
		for _, step := range []struct {
			name, served string // the Node's subnet in the API; empty without a server
			check        error
			subnet       string
			err          error
			takes        time.Duration
		}{
			{name: "the first start waits", err: context.DeadlineExceeded, takes: time.Minute},
			{name: "a server answers", served: "10.1.0.0/24", subnet: "10.1.0.0/24"},
			{name: "a refused Node is not saved", served: "10.2.0.0/24", check: errCopy, err: errCopy},
			{name: "a later start resumes", subnet: "10.1.0.0/24", takes: 3 * time.Second},
			{name: "the saved Node is checked too", check: errCopy, err: errCopy, takes: 3 * time.Second},
		} {
			var api servers
			if step.served != "" {
				api.node = &corev1.Node{Spec: corev1.NodeSpec{PodCIDR: step.served}}
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			began := time.Now()
			registrar := node.New(node.Config{Name: "a"}, api, slog.New(slog.DiscardHandler))
			n, err := registrar.RegisterOrResume(ctx, file, func(*corev1.Node) error { return step.check })
			cancel()
			if !errors.Is(err, step.err) || err == nil && n.Spec.PodCIDR != step.subnet || time.Since(began) != step.takes {
				t.Errorf("%s: got %v, %v after %s", step.name, n, err, time.Since(began))
			}
		}
	})
}

func TestANodeWithoutASubnetWarnsOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		_, err := node.New(node.Config{Name: "a"}, servers{node: &corev1.Node{}}, slog.New(slog.NewTextHandler(&log, nil))).Register(ctx)
		if !errors.Is(err, context.DeadlineExceeded) || strings.Count(log.String(), "holt-pod-ranges") != 2 {
			t.Errorf("got %v, and the log\n%s", err, &log)
		}
	})
}

func TestANodeStartsOnAFullDisk(t *testing.T) {
	dir := datadirtest.Disk(t)
	file := filepath.Join(dir, "node.json")
	register := func(subnet string) {
		api := servers{node: &corev1.Node{Spec: corev1.NodeSpec{PodCIDR: subnet}}}
		registrar := node.New(node.Config{Name: "a"}, api, slog.New(slog.DiscardHandler))
		n, err := registrar.RegisterOrResume(t.Context(), file, func(*corev1.Node) error { return nil })
		if err != nil || n.Spec.PodCIDR != subnet {
			t.Fatalf("got %v, %v, want the subnet %s", n, err, subnet)
		}
	}
	register("10.1.0.0/24")
	datadirtest.Fill(t, dir)
	register("10.1.0.0/24")
	if _, err := os.Stat(file); err != nil {
		t.Errorf("the saved Node is lost although its subnet is still right: %v", err)
	}
	register("10.2.0.0/24")
	if _, err := os.Stat(file); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the saved Node with the former subnet is still there: %v", err)
	}
}
