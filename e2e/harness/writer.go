package harness

import (
	"context"
	"fmt"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/internal/client"
)

const (
	// probeTimeout bounds a write that probes whether the cluster takes writes again.
	probeTimeout = time.Second
	// writeTimeout bounds a Writer's write. It exceeds the time that a server looks for a leader, so a failed write is the
	// cluster's verdict and not a sign of a slow machine.
	writeTimeout = 15 * time.Second
	// pacedPause follows each write of a paced Writer.
	pacedPause = 20 * time.Millisecond
)

// Writer creates ConfigMaps and remembers which of them the cluster acknowledged.
type Writer struct {
	cancel context.CancelFunc
	done   sync.WaitGroup

	mu     sync.Mutex // guards what follows
	acked  []string
	failed int
	last   error
}

// StartWriter begins to write through one client, from several goroutines, in a namespace that exists. It does not
// pause, so some write is always under way.
func StartWriter(ctx context.Context, c *client.Client, namespace, prefix string, goroutines int) *Writer {
	return startWriter(ctx, c, namespace, prefix, goroutines, 0)
}

// StartPacedWriter is StartWriter for long waits. It leaves the processors to others.
func StartPacedWriter(ctx context.Context, c *client.Client, namespace, prefix string, goroutines int) *Writer {
	return startWriter(ctx, c, namespace, prefix, goroutines, pacedPause)
}

func startWriter(ctx context.Context, c *client.Client, namespace, prefix string, goroutines int, pause time.Duration) *Writer {
	ctx, cancel := context.WithCancel(ctx)
	w := &Writer{cancel: cancel}
	for g := range goroutines {
		w.done.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				name := fmt.Sprintf("%s-%d-%d", prefix, g, i)
				err := writeConfigMap(ctx, c, namespace, name, writeTimeout)
				w.record(name, err)
				if err != nil {
					Sleep(ctx, awaitPause)
				}
				Sleep(ctx, pause)
			}
		})
	}
	return w
}

// WriteConfigMap creates one, within a second.
func WriteConfigMap(ctx context.Context, c *client.Client, namespace, name string) error {
	return writeConfigMap(ctx, c, namespace, name, probeTimeout)
}

func writeConfigMap(ctx context.Context, c *client.Client, namespace, name string, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return c.Create(ctx, ConfigMaps, &corev1.ConfigMap{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "ConfigMap"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: name},
		Data:       map[string]string{"written": name},
	})
}

func (w *Writer) record(name string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		w.acked = append(w.acked, name)
		return
	}
	w.failed++
	w.last = err
}

// Acked counts the acknowledged writes so far, and tells the last failure, if any.
func (w *Writer) Acked() (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked), w.last
}

// Stop ends the writer and returns the names that were acknowledged, and how many attempts failed.
func (w *Writer) Stop() (acked []string, failed int) {
	w.cancel()
	w.done.Wait()
	return w.acked, w.failed
}
