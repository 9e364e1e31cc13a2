package main

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/internal/localcluster"
)

// shims measures the memory that each pod's shim adds to the node.
func (b *bench) shims(ctx context.Context, agent localcluster.Host) error {
	if err := b.rest(ctx, settleAfterPods); err != nil {
		return err
	}
	shims, err := shimsOf(b.cluster.Local.Name() + "/" + agent.Name)
	if err != nil {
		return err
	}
	if len(shims) < burstPods {
		return fmt.Errorf("found %d shims of %d pods", len(shims), burstPods)
	}
	for _, pid := range shims {
		_, proportional, err := figures.Memory(pid)
		if err != nil {
			return err
		}
		b.table.Add("memory that a pod's shim adds", holt, figures.Bytes, float64(proportional))
	}
	return nil
}

// shimsOf finds the shims on one host of a local cluster, given as CLUSTER/HOST.
func shimsOf(name string) ([]int, error) {
	files, err := filepath.Glob("/proc/[0-9]*/cgroup")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, file := range files {
		dir := filepath.Dir(file)
		groups, err := os.ReadFile(file)
		if err != nil || !bytes.Contains(groups, []byte("/holt/"+name+"/")) {
			continue // it ended, or is somebody else's
		}
		command, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil {
			continue
		}
		program, _, _ := bytes.Cut(command, []byte{0})
		if !strings.Contains(filepath.Base(string(program)), "shim") {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil {
			return nil, err
		}
		pids = append(pids, pid)
	}
	return pids, nil
}
