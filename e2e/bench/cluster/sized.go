package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
)

const (
	// idleVolumes is the number of volumes at which an agent's memory is read.
	idleVolumes = 50
	// loadSeconds is the longest time of one load.
	loadSeconds = "2"

	startPostgres = `[ -e "$PGDATA" ] || initdb --auth=trust --no-locale --data-checksums
echo 'host all all all trust' >/tmp/hba.conf
exec postgres -c listen_addresses='*' -c hba_file=/tmp/hba.conf -c jit=off`
)

// classes are the columns of the table cluster-sized. Each has the agent with its index.
var classes = []string{"sized", "local"}

// fioRows names the jobs of e2e/testdata/volumes.fio.
var fioRows = map[string]string{
	"overwrite":   "overwrite of 4 KiB, with fdatasync",
	"append":      "append of 4 KiB, with fsync",
	"bulk":        "1 MiB of a bulk write",
	"random-read": "random read of 4 KiB",
}

// sized compares volumes of the class sized with folders.
func (b *bench) sized(ctx context.Context) error {
	b.table.Columns = classes
	postgres, err := debianimage.Postgres()
	if err != nil {
		return err
	}
	if err := debianimage.Refresh(filepath.Join(b.programs.Images, "postgres.tar"), postgres); err != nil {
		return err
	}
	if err := b.start(ctx); err != nil {
		return err
	}
	for column := range classes {
		if err := b.startDatabase(ctx, column, postgres.Name); err != nil {
			return err
		}
	}
	for round := range b.Rounds {
		for turn := range classes {
			column := (round + turn) % len(classes)
			if err := errors.Join(b.fio(ctx, column), b.transactions(ctx, column)); err != nil {
				return err
			}
		}
	}
	return b.memoryWithVolumes(ctx)
}

// createWithClaim creates a claim of a column's class, and its pod on the column's agent.
func (b *bench) createWithClaim(ctx context.Context, column int, pod *corev1.Pod, size string) error {
	pod.Spec.NodeSelector = map[string]string{corev1.LabelHostname: b.cluster.Agents()[column].Name}
	pod.Labels["class"] = classes[column]
	api := b.cluster.API
	return errors.Join(api.Create(ctx, harness.Claims, harness.Claim(pod.Name, classes[column], size)), api.Create(ctx, harness.PodsKind, pod))
}

func (b *bench) startDatabase(ctx context.Context, column int, image string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	pod := harness.PodWithClaim(classes[column], corev1.Container{
		Image: image, Command: []string{"/bin/sh", "-ec", startPostgres},
		Env:   []corev1.EnvVar{{Name: "PGDATA", Value: "/data/pg"}},
		Ports: []corev1.ContainerPort{{ContainerPort: 5432, HostPort: 5432}},
	})
	pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: new(int64(999))}
	if err := b.createWithClaim(ctx, column, pod, "1Gi"); err != nil {
		return err
	}
	if _, err := b.cluster.AwaitPods(ctx, namespace, "class="+classes[column], 1, nil); err != nil {
		return err
	}
	return harness.AwaitCommand(ctx, "pgbench has made its tables", func(ctx context.Context) error {
		_, err := b.pgbench(ctx, column, "--initialize", "--scale=5")
		return err
	})
}

func (b *bench) pgbench(ctx context.Context, column int, args ...string) ([]byte, error) {
	return output(exec.CommandContext(ctx, "pgbench", append(args, "-U", "postgres", "-h", b.cluster.Agents()[column].Address, "postgres")...))
}

// transactions measures pgbench's default transaction with one client.
func (b *bench) transactions(ctx context.Context, column int) error {
	out, err := b.pgbench(ctx, column, "--no-vacuum", "--time="+loadSeconds)
	if err != nil {
		return err
	}
	_, rest, _ := strings.Cut(string(out), "tps = ")
	number, _, _ := strings.Cut(rest, " ")
	rate, err := strconv.ParseFloat(number, 64)
	if err != nil {
		return fmt.Errorf("pgbench has printed no rate: %s", out)
	}
	b.table.Add("transaction of pgbench", column, figures.Seconds, 1/rate)
	return nil
}

// fio runs the loads beside the database's files.
func (b *bench) fio(ctx context.Context, column int) error {
	folder, err := b.cluster.ClaimFolder(ctx, classes[column])
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, "fio", "--output-format=json", filepath.Join(b.programs.Examples, "../e2e/testdata/volumes.fio"))
	cmd.Dir = folder
	cmd.Env = append(os.Environ(), "SIZE=256m", "RUNTIME="+loadSeconds)
	out, err := output(cmd)
	if err != nil {
		return err
	}
	var result struct {
		Jobs []struct {
			Jobname     string
			Read, Write struct{ IOPS float64 }
		}
	}
	if err := json.Unmarshal(out, &result); err != nil {
		return fmt.Errorf("reading the result of fio: %w", err)
	}
	for _, job := range result.Jobs {
		b.table.Add(fioRows[job.Jobname], column, figures.Seconds, 1/(job.Read.IOPS+job.Write.IOPS))
	}
	return nil
}

func output(cmd *exec.Cmd) ([]byte, error) {
	var complaint bytes.Buffer
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", cmd, err, &complaint)
	}
	return out, nil
}

// memoryWithVolumes adds pods with claims, until each agent has idleVolumes with its database's.
func (b *bench) memoryWithVolumes(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	for column, class := range classes {
		for i := range idleVolumes - 1 {
			pod := harness.PodWithClaim(fmt.Sprint(class, "-", i), corev1.Container{Image: whoamiImage})
			if err := b.createWithClaim(ctx, column, pod, "16Mi"); err != nil {
				return err
			}
		}
		if _, err := b.cluster.AwaitPods(ctx, namespace, "class="+class, idleVolumes, nil); err != nil {
			return err
		}
	}
	if err := b.rest(ctx, 30*time.Second); err != nil {
		return err
	}
	for column, agent := range b.cluster.Agents() {
		resident, _, err := figures.Memory(agent.PID)
		if err != nil {
			return err
		}
		b.table.AddReading(fmt.Sprintf("memory of an agent with %d pods and their volumes", idleVolumes), column, figures.Bytes, float64(resident))
	}
	return nil
}
