package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	writePause = 200 * time.Millisecond
	// siteRate is the number of requests to the site in a second.
	siteRate = 10
)

// writer writes numbers to a store, and records which were acknowledged. It belongs to one goroutine at a time.
type writer struct {
	writes judge.Writes
	next   int
	write  func(ctx context.Context, key int) error
	read   func(ctx context.Context) ([]string, error)
}

func rowWriter(w *workloads) *writer {
	return &writer{
		writes: judge.Writes{Store: "rows"},
		write: func(ctx context.Context, key int) error {
			_, err := w.sql(ctx, key, fmt.Sprintf("insert into written values (%d)", key))
			return err
		},
		read: func(ctx context.Context) ([]string, error) { return w.sql(ctx, 0, "select n from written") },
	}
}

// apiWriter writes through each server in turn.
func apiWriter(c *harness.Cluster) *writer {
	return &writer{
		writes: judge.Writes{Store: "API writes"},
		write: func(ctx context.Context, key int) error {
			ctx, cancel := context.WithTimeout(ctx, requestTimeout)
			defer cancel()
			return c.At(c.Servers()[key%servers].Name).Create(ctx, harness.ConfigMaps, &corev1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: strconv.Itoa(key), Labels: map[string]string{"written": "true"}},
				Data:       map[string]string{"key": strconv.Itoa(key)},
			})
		},
		read: func(ctx context.Context) (keys []string, err error) {
			list, err := harness.List[corev1.ConfigMapList](ctx, c.FailoverAPI, harness.ConfigMaps, namespace, "written")
			for _, m := range list.Items {
				keys = append(keys, m.Data["key"])
			}
			return keys, err
		},
	}
}

func (w *writer) writeNext(ctx context.Context) error {
	w.next++
	begun := time.Now()
	err := w.write(ctx, w.next)
	if err == nil {
		w.writes.Acked = append(w.writes.Acked, judge.Write{Key: w.next, Begun: begun, Acked: time.Now()})
	}
	return err
}

// verify checks that the store takes a write, and that it has all acknowledged writes.
func (w *writer) verify(ctx context.Context) error {
	var keys []string
	err := harness.Await(ctx, w.writes.Store+" can be written and read", func(ctx context.Context) (err error) {
		err = w.writeNext(ctx)
		if err == nil {
			keys, err = w.read(ctx)
		}
		return err
	})
	if err != nil {
		return err
	}
	stored, err := w.parse(keys)
	if err != nil {
		return err
	}
	for _, violation := range w.writes.Violations(stored) {
		err = errors.Join(err, errors.New(violation))
	}
	return err
}

func (w *writer) parse(keys []string) (map[int]bool, error) {
	stored := map[int]bool{}
	for _, key := range keys {
		n, err := strconv.Atoi(key)
		if err != nil {
			return nil, fmt.Errorf("one of the %s is damaged: %w", w.writes.Store, err)
		}
		stored[n] = true
	}
	return stored, nil
}

// startClients starts the writers, the load on the site and the pod that a policy keeps out. The function that it returns
// stops them, and tells what the last two have seen.
func startClients(ctx context.Context, w *workloads, writers ...*writer) (stop func() (site harness.Report, breaches []string)) {
	working, cancel := context.WithCancel(ctx)
	var group sync.WaitGroup
	for _, one := range writers {
		group.Go(func() {
			for harness.Sleep(working, writePause) {
				_ = one.writeNext(ctx) // a failed write promises nothing
			}
		})
	}
	var breaches []string
	group.Go(func() {
		for harness.Sleep(working, writePause) {
			breaches = append(breaches, w.intrude()...)
		}
	})
	load := harness.StartLoad(siteRate, w.siteURLs()...)
	return func() (harness.Report, []string) {
		cancel()
		site := load.Stop()
		group.Wait()
		return site, breaches
	}
}
