package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
)

// upgrade runs holt upgrade with a binary that differs from all earlier ones by its last bytes.
func upgrade(ctx context.Context, i *injector, _ string) error {
	binary, err := os.ReadFile(i.cluster.Programs().Holt)
	if err != nil {
		return err
	}
	file := filepath.Join(i.folder, "next")
	if err := os.WriteFile(file, fmt.Append(binary, time.Now()), 0o600); err != nil {
		return err
	}
	return runHolt(ctx, i.cluster, fmt.Sprintf("%d upgraded", len(i.hosts)), "upgrade", "--to", file)
}

// restore saves a backup and restores it. The writers go on, so there are writes before, between and after.
func restore(ctx context.Context, i *injector, _ string) error {
	const forWrites = 2 * time.Second
	file := filepath.Join(i.folder, "backup")
	harness.Sleep(ctx, forWrites)
	r := judge.Restore{SaveBegun: time.Now()}
	if err := runHolt(ctx, i.cluster, "", "snapshot", "save", file, "--force"); err != nil {
		return err
	}
	r.Saved = time.Now()
	harness.Sleep(ctx, forWrites)
	r.Begun = time.Now()
	err := runHolt(ctx, i.cluster, "", "snapshot", "restore", file, "--yes")
	r.Done = time.Now()
	i.restores = append(i.restores, r)
	return err
}

// runHolt runs a command, which must succeed and print says.
func runHolt(ctx context.Context, cluster *harness.Cluster, says string, args ...string) error {
	args = append(args, "--kubeconfig", cluster.Local.Kubeconfig())
	out, err := exec.CommandContext(ctx, cluster.Programs().Holt, args...).CombinedOutput()
	if err == nil && !strings.Contains(string(out), says) {
		err = fmt.Errorf("it did not say %q", says)
	}
	if err != nil {
		return fmt.Errorf("holt %s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}
