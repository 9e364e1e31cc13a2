package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/internal/localcluster"
)

// size is that of the binary.
func (b *bench) size(context.Context) error {
	info, err := os.Stat(b.programs.Holt)
	if err != nil {
		return err
	}
	b.table.AddReading("size of bin/holt", holt, figures.Bytes, float64(info.Size()))
	return nil
}

// idleAgents reads the memory of agents without pods. e2e/bench/peers reads that of a server in the same way.
func (b *bench) idleAgents(ctx context.Context) error {
	if err := b.rest(ctx, 5*time.Second); err != nil {
		return err
	}
	for _, agent := range b.cluster.Agents() {
		resident, _, err := figures.Memory(agent.PID)
		if err != nil {
			return err
		}
		b.table.Add("memory of an idle agent", holt, figures.Bytes, float64(resident))
	}
	return nil
}

// idlePods measures the CPU time of an agent whose pods do nothing, and the memory that each pod's shim adds to the node.
func (b *bench) idlePods(ctx context.Context, agent localcluster.Host) error {
	if err := b.rest(ctx, 40*time.Second); err != nil { // the start leaves some hundred events to be written
		return err
	}
	begun := time.Now()
	before, beforeErr := figures.CPU(agent.PID)
	restErr := b.rest(ctx, 30*time.Second) // as long as the agent's slowest regular work takes to come round
	after, afterErr := figures.CPU(agent.PID)
	share := 100 * (after - before).Seconds() / time.Since(begun).Seconds()
	shims, err := shimsOf(b.cluster.Local.Name() + "/" + agent.Name)
	if err := errors.Join(beforeErr, restErr, afterErr, err); err != nil {
		return err
	}
	if len(shims) < burstPods {
		return fmt.Errorf("found %d shims of %d pods", len(shims), burstPods)
	}
	b.table.AddReading(fmt.Sprintf("CPU of an agent with %d idle pods, of one core", burstPods), holt, figures.Percent, share)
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
