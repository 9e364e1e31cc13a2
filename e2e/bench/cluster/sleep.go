package main

import (
	"context"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/debianimage"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	// sleepers is how many sleeping apps the cost of sleep is measured with.
	sleepers = 200
	// historyExpiry outlasts the watch history, which holds every version of the apps' pods after they have gone.
	historyExpiry = 6 * time.Minute
)

// sleep measures how long the clients of a sleeping app wait, and what sleeping apps cost.
func (b *bench) sleep(ctx context.Context) error {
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
	if err := b.manySleepers(ctx); err != nil {
		return err
	}
	if err := b.podStarts(ctx); err != nil {
		return err
	}
	if err := b.wakeWhoami(ctx); err != nil {
		return fmt.Errorf("whoami: %w", err)
	}
	if err := b.wakePostgres(ctx, postgres.Name); err != nil {
		return fmt.Errorf("PostgreSQL: %w", err)
	}
	return nil
}

// podStarts measures pods with and without a readiness probe, in turn. The first turns unpack the image, and do not count.
func (b *bench) podStarts(ctx context.Context) error {
	for turn := range podRuns + 2 {
		plain, err := runPod(ctx, b.cluster.API, whoami(fmt.Sprint("plain-", turn)), ready)
		if err != nil {
			return err
		}
		pod := whoami(fmt.Sprint("probed-", turn))
		pod.Spec.Containers[0].ReadinessProbe = healthProbe()
		probed, err := runPod(ctx, b.cluster.API, pod, ready)
		if err != nil {
			return err
		}
		if turn >= 2 {
			b.table.AddTimes("one pod, from create to Ready", holt, plain)
			b.table.AddTimes("the same with a readiness probe", holt, probed)
		}
	}
	return nil
}

func healthProbe() *corev1.Probe {
	get := &corev1.HTTPGetAction{Path: "/healthz", Port: intstr.FromInt32(8080)}
	return &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: get}}
}

func sleepingWhoami(name string) harness.Sleeper {
	container := corev1.Container{Name: "whoami", Image: whoamiImage, Args: []string{"-drain", "0s"}, ReadinessProbe: healthProbe()}
	return harness.Sleeper{Namespace: namespace, Name: name, Port: 8080, Pod: corev1.PodSpec{Containers: []corev1.Container{container}}}
}

// timeWake calls ask once all apps are asleep and the cluster has settled, and returns how long it took.
func (b *bench) timeWake(ctx context.Context, ask func(context.Context) error) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	if err := b.cluster.AwaitAsleep(ctx, namespace); err != nil {
		return 0, err
	}
	if err := b.rest(ctx, time.Second); err != nil {
		return 0, err
	}
	begun := time.Now()
	err := ask(ctx)
	return time.Since(begun), err
}

func (b *bench) wakeWhoami(ctx context.Context) error {
	app := sleepingWhoami("whoami")
	app.HasSite = true
	nodePort, err := b.cluster.CreateSleeper(ctx, app)
	if err != nil {
		return err
	}
	for round := range 2 * b.Rounds {
		node := b.cluster.Agents()[round%2].Address
		for _, way := range []struct{ name, port string }{{"a Service", fmt.Sprint(nodePort)}, {"an Ingress", "80"}} {
			took, err := b.timeWake(ctx, func(ctx context.Context) error {
				_, err := harness.AskSleeper(ctx, net.JoinHostPort(node, way.port), app.Host())
				return err
			})
			if err != nil {
				return err
			}
			b.table.AddTimes("answer of a sleeping whoami, through "+way.name, holt, took)
		}
	}
	return nil
}

// wakePostgres measures a query to a sleeping database, and one to the same database when it is awake.
func (b *bench) wakePostgres(ctx context.Context, image string) error {
	probe := &corev1.Probe{ProbeHandler: corev1.ProbeHandler{Exec: &corev1.ExecAction{Command: []string{"pg_isready", "-h", "127.0.0.1"}}}}
	pod := harness.PodWithClaim("postgres", corev1.Container{
		Image: image, Command: []string{"/bin/sh", "-ec", startPostgres}, ReadinessProbe: probe,
		Env: []corev1.EnvVar{{Name: "PGDATA", Value: "/data/pg"}},
	})
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	pod.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: new(int64(999))}
	if err := b.cluster.API.Create(ctx, harness.Claims, harness.Claim(pod.Name, "local", "1Gi")); err != nil {
		return err
	}
	nodePort, err := b.cluster.CreateSleeper(ctx, harness.Sleeper{Namespace: namespace, Name: pod.Name, Port: 5432, Pod: pod.Spec})
	if err != nil {
		return err
	}
	query := func(ctx context.Context) error {
		_, err := output(exec.CommandContext(ctx, "psql", "-U", "postgres", "-h", b.cluster.Agents()[0].Address, "-p", fmt.Sprint(nodePort),
			"-c", "select 1"))
		return err
	}
	for range b.Rounds {
		asleep, err := b.timeWake(ctx, query)
		if err != nil {
			return err
		}
		begun := time.Now()
		if err := query(ctx); err != nil {
			return err
		}
		b.table.AddTimes("psql with one query to a sleeping PostgreSQL", holt, asleep)
		b.table.AddTimes("the same while it is awake", holt, time.Since(begun))
	}
	return nil
}

// manySleepers measures the leader and an agent before and after many apps have started and fallen asleep.
func (b *bench) manySleepers(ctx context.Context) error {
	if _, err := b.cluster.CreateSleeper(ctx, sleepingWhoami("first")); err != nil {
		return err
	}
	if err := b.leaderAndAgent(ctx, "with one sleeping app", settleAfterPods); err != nil {
		return err
	}
	for i := range sleepers {
		if _, err := b.cluster.CreateSleeper(ctx, sleepingWhoami(fmt.Sprint("sleeper-", i))); err != nil {
			return err
		}
	}
	return b.leaderAndAgent(ctx, fmt.Sprintf("with %d more", sleepers), historyExpiry)
}

func (b *bench) leaderAndAgent(ctx context.Context, when string, rest time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience+rest)
	defer cancel()
	if err := b.cluster.AwaitAsleep(ctx, namespace); err != nil {
		return err
	}
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	hosts := slices.DeleteFunc(b.cluster.Servers(), func(h localcluster.Host) bool { return h.Name != leader })
	hosts = append(hosts, b.cluster.Agents()[0])
	if err := b.rest(ctx, rest); err != nil {
		return err
	}
	shares, err := b.cpuShares(ctx, hosts)
	if err != nil {
		return err
	}
	var memory int64
	for _, host := range hosts {
		anonymous, err := figures.AnonymousMemory(host.PID)
		if err != nil {
			return err
		}
		memory += anonymous
	}
	b.table.AddReading("anonymous memory of the leader and an agent, "+when, holt, figures.Bytes, float64(memory))
	b.table.AddReading("CPU of the leader and an agent, "+when, holt, figures.Percent, shares[0])
	return nil
}
