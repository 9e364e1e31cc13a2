package main

import (
	"context"
	"fmt"

	"github.com/holt-project/holt/e2e/harness"
)

func (t *trial) drains(ctx context.Context) error {
	for range t.Rounds {
		pods, err := t.app.settle(ctx, 1)
		if err != nil {
			return err
		}
		node := pods[0].Spec.NodeName
		if err := t.change(ctx, "drain", node, "--ignore-daemonsets"); err != nil {
			return err
		}
		if err := t.app.kubectl(ctx, []string{"uncordon", node}); err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) updates(ctx context.Context) error {
	for round := range t.Rounds {
		if _, err := t.app.settle(ctx, 1); err != nil {
			return err
		}
		if err := t.change(ctx, "set", "env", deployment, fmt.Sprint("VERSION=round-", round)); err != nil {
			return err
		}
	}
	return nil
}

// change runs a kubectl command that replaces the app's only pod, and keeps the clients sending until the new pod serves.
func (t *trial) change(ctx context.Context, command ...string) error {
	return t.underLoad(ctx, t.app.allClients(), func() error {
		if err := t.app.kubectl(ctx, command, awaitRollout); err != nil {
			return err
		}
		_, err := t.app.awaitPods(ctx, 1)
		harness.Sleep(ctx, aftermath)
		return err
	})
}
