package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/localcluster"
	"github.com/holt-project/holt/server/backup/location"
)

// sampleInterval is how often the peak memory of Holt's restic is read. The figure is gone once restic has exited.
const sampleInterval = 50 * time.Millisecond

// holtBackup asks the leader directly, because holt volume backup would also back up the cluster's state.
func (t *trial) holtBackup(ctx context.Context) (holtapi.VolumeBackup, error) {
	defer t.watchRestic(ctx)()
	query := url.Values{holtapi.ParamNamespace: {namespace}, holtapi.ParamClaim: {claim}}
	body, err := t.cluster.API.Stream(ctx, client.Request{Method: http.MethodPost, Path: holtapi.PathVolumeBackup, Query: query.Encode()})
	if err != nil {
		return holtapi.VolumeBackup{}, err
	}
	defer body.Close()
	updates := json.NewDecoder(body)
	for {
		var update holtapi.BackupUpdate
		err := updates.Decode(&update)
		switch {
		case err != nil:
			return holtapi.VolumeBackup{}, fmt.Errorf("reading the progress of the backup: %w", err)
		case update.Error != "":
			return holtapi.VolumeBackup{}, errors.New(update.Error)
		case update.Done:
			return update.Claims[0].Backups[0], nil
		}
	}
}

func (t *trial) holtRestore(ctx context.Context) error {
	defer t.watchRestic(ctx)()
	return runCommand(exec.CommandContext(ctx, t.programs.Holt, "volume", "restore", claim, "--kubeconfig", t.cluster.Local.Kubeconfig()))
}

// watchRestic notes the peak memory of each restic in the cluster, until the returned function is called.
func (t *trial) watchRestic(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		for harness.Sleep(ctx, sampleInterval) {
			for _, host := range []localcluster.Host{t.cluster.Servers()[0], t.cluster.Agents()[0]} {
				t.resticPeak[holt] = max(t.resticPeak[holt], t.resticPeakOn(host.Name))
			}
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

// resticPeakOn ignores errors, because processes exit while it reads them. addMemory fails if no restic was ever seen.
func (t *trial) resticPeakOn(host string) (most int64) {
	groups, _ := localcluster.Cgroups(t.cluster.Local, host)
	for _, pids := range groups {
		for _, pid := range pids {
			if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); string(name) == "restic\n" {
				peak, _ := figures.Peak(pid)
				most = max(most, peak)
			}
		}
	}
	return most
}

func (t *trial) plainRepository() string { return filepath.Join(t.dir, "plain") }

// plainRestic runs restic with its default settings. Like Holt's, it has its cache on the agent's disk.
func (t *trial) plainRestic(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, t.restic, args...)
	cmd.Dir = filepath.Dir(t.volume)
	cmd.Env = []string{"RESTIC_REPOSITORY=" + t.plainRepository(), "RESTIC_PASSWORD=benchmark",
		"RESTIC_CACHE_DIR=" + filepath.Join(t.scratch, "cache"), "TMPDIR=" + t.scratch}
	if err := os.MkdirAll(t.scratch, 0o700); err != nil {
		return err
	}
	if err := runCommand(cmd); err != nil {
		return err
	}
	kibibytes := cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss
	t.resticPeak[plain] = max(t.resticPeak[plain], int64(kibibytes)<<10)
	return nil
}

// plainBackup creates the repository if necessary, as Holt does.
func (t *trial) plainBackup(ctx context.Context) error {
	if _, err := os.Stat(t.plainRepository()); err != nil {
		if err := t.plainRestic(ctx, "init"); err != nil {
			return err
		}
	}
	return t.plainRestic(ctx, "backup", "--no-scan", filepath.Base(t.volume))
}

// storedBytes returns the size of a side's repository. For Holt, that includes the catalog.
func (t *trial) storedBytes(column int) (int64, error) {
	if column == plain {
		return sizeOf(t.plainRepository())
	}
	dirs, err := filepath.Glob(filepath.Join(t.location(), "*", location.VolumesDir))
	if err != nil || len(dirs) == 0 {
		return 0, err
	}
	return sizeOf(dirs[0])
}
