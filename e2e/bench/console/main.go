package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/peers/work"
	"github.com/holt-project/holt/e2e/harness"
)

// The columns.
const (
	with = iota
	without
)

const deployments = "/apis/apps/v1/namespaces/default/deployments"

type bench struct {
	figures.Run
	programs harness.Programs
	table    *figures.Table
}

func main() { harness.Main("console", run) }

func run(ctx context.Context) (err error) {
	b := &bench{Run: figures.Run{Rounds: 7}, table: &figures.Table{Name: "console", Columns: []string{with: "with", without: "without"}}}
	if err := b.Parse(flag.CommandLine, os.Args[1:]); err != nil {
		return err
	}
	if b.programs, err = harness.FindPrograms(); err != nil {
		return err
	}
	return b.Measure(ctx, b.table, func(ctx context.Context) error {
		if err := b.large(ctx); err != nil {
			return err
		}
		return b.idle(ctx)
	})
}

// deployment applies the Deployment app-N. Another version starts a rollout.
func deployment(n, replicas, version int) work.Request {
	return work.Request{Method: http.MethodPatch, Type: "application/apply-patch+yaml", Path: fmt.Sprintf("%s/app-%d", deployments, n), Query: "fieldManager=bench",
		Body: fmt.Appendf(nil, `{"apiVersion":"apps/v1","kind":"Deployment","metadata":{"name":"app-%[1]d"},"spec":{"replicas":%d,
		"selector":{"matchLabels":{"app":"%[1]d"}},"template":{"metadata":{"labels":{"app":"%[1]d","version":"%[3]d"}},
		"spec":{"containers":[{"name":"c","image":"holt.local/whoami:1","resources":{"requests":{"cpu":"50m","memory":"64Mi"}}}]}}}}`, n, replicas, version)}
}

func deploy(ctx context.Context, c *work.Client, apps, replicas int) error {
	for n := range apps {
		if _, err := c.Do(ctx, deployment(n, replicas, 0)); err != nil {
			return err
		}
	}
	return nil
}
