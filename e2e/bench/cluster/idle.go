package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/internal/localcluster"
)

// release is the version that an idle cluster is compared with. The budgets for CPU are relative to it, because absolute
// figures would depend on the machine.
const release = "v0.4.0"

const (
	// settleAfterPods lets the Events of many pods be written, and their garbage be collected.
	settleAfterPods = 40 * time.Second
	// cpuWindow is as long as an agent's slowest regular work takes to come round.
	cpuWindow = 30 * time.Second
)

const (
	sizeRow         = "size of the binary"
	serverMemoryRow = "memory of an idle server"
	agentMemoryRow  = "memory of an idle agent"
	serversCPURow   = "CPU of three idle servers together, of one core"
	agentCPURow     = "CPU of an agent with 100 idle pods, of one core"
)

// budgets limit the medians of the rows. Raise one only with a reason in the commit.
var budgets = []budget{
	{row: sizeRow, most: 90e6},
	{row: serverMemoryRow, most: 80e6},
	{row: agentMemoryRow, most: 80e6},
	{row: serversCPURow, mostOfRelease: 1.15},
	{row: agentCPURow, mostOfRelease: 1.45},
}

// idle measures two clusters at the same time, one of this build and one of the release. It fails if a budget is exceeded.
func (b *bench) idle(ctx context.Context) (err error) {
	b.table.Columns = []string{"Holt", release}
	old := &bench{programs: b.programs, started: 1} // so that its cluster gets another name
	old.programs.Holt = filepath.Join(filepath.Dir(b.programs.Examples), "bin", "holt-"+release)
	defer func() { err = errors.Join(err, old.down()) }()
	sides := []*bench{b, old}
	var servers, agents [][]localcluster.Host
	for column, side := range sides {
		info, err := os.Stat(side.programs.Holt)
		if err != nil {
			return err
		}
		b.table.AddReading(sizeRow, column, figures.Bytes, float64(info.Size()))
		if err := side.start(ctx); err != nil {
			return err
		}
		servers = append(servers, side.cluster.Servers())
		agents = append(agents, side.cluster.Agents()[:1])
	}
	if err := b.rest(ctx, 10*time.Second); err != nil {
		return err
	}
	for range b.Rounds {
		if err := b.addCPU(ctx, serversCPURow, servers); err != nil {
			return err
		}
		for column, side := range sides {
			serverErr := b.addMemory(serverMemoryRow, column, side.cluster.Servers())
			agentErr := b.addMemory(agentMemoryRow, column, side.cluster.Agents())
			if err := errors.Join(serverErr, agentErr); err != nil {
				return err
			}
		}
	}

	for column, side := range sides {
		if _, err := startBurst(ctx, side.cluster.API, "idle", agents[column][0].Name); err != nil {
			return err
		}
	}
	if err := b.rest(ctx, settleAfterPods); err != nil {
		return err
	}
	for range b.Rounds {
		if err := b.addCPU(ctx, agentCPURow, agents); err != nil {
			return err
		}
	}
	if b.Quick {
		return nil
	}
	return checkBudgets(b.table, budgets)
}

func (b *bench) addMemory(row string, column int, hosts []localcluster.Host) error {
	for _, host := range hosts {
		resident, _, err := figures.Memory(host.PID)
		if err != nil {
			return err
		}
		b.table.Add(row, column, figures.Bytes, float64(resident))
	}
	return nil
}

// addCPU adds a sample for the hosts of each column.
func (b *bench) addCPU(ctx context.Context, row string, columns [][]localcluster.Host) error {
	shares, err := b.cpuShares(ctx, columns...)
	for column, share := range shares {
		b.table.Add(row, column, figures.Percent, share)
	}
	return err
}

// cpuShares returns how much of one core each group of hosts uses in the next cpuWindow, in percent.
func (b *bench) cpuShares(ctx context.Context, groups ...[]localcluster.Host) ([]float64, error) {
	begun := time.Now()
	before, beforeErr := cpuTimes(groups)
	restErr := b.rest(ctx, cpuWindow)
	after, afterErr := cpuTimes(groups)
	if err := errors.Join(beforeErr, restErr, afterErr); err != nil {
		return nil, err
	}
	shares := make([]float64, len(groups))
	for i := range groups {
		shares[i] = 100 * (after[i] - before[i]).Seconds() / time.Since(begun).Seconds()
	}
	return shares, nil
}

func cpuTimes(groups [][]localcluster.Host) ([]time.Duration, error) {
	sums := make([]time.Duration, len(groups))
	for i, hosts := range groups {
		for _, host := range hosts {
			used, err := figures.CPU(host.PID)
			if err != nil {
				return nil, err
			}
			sums[i] += used
		}
	}
	return sums, nil
}
