package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/bench/peers/side"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

const (
	// kubernetes is the second column of the table cluster-kubernetes.
	kubernetes = 1
	// turnVariable passes a turn to the process in the machine.
	turnVariable = "HOLT_BENCH_TURN"
	nodeName     = "node"
	// turnPods is how many pods a turn starts one after the other.
	turnPods = 6
	// rolloutPods is the size of the Deployment that gets another image.
	rolloutPods = 20
)

// turn is one side in one round, alone on a new machine.
type turn struct {
	Machine machine
	Column  int
	Round   int
	Table   *figures.Table // with the samples of all earlier turns
}

// kubernetes measures Holt and a whole Kubernetes in turn.
func (b *bench) kubernetes(ctx context.Context) error {
	if _, err := os.Stat(filepath.Join(b.peers(), "kubelet")); err != nil {
		return fmt.Errorf("%w; build it with: make peers-node", err)
	}
	b.table.Columns = []string{holt: "Holt", kubernetes: "Kubernetes"}
	for round := range b.Rounds {
		for _, column := range []int{kubernetes, holt} {
			fmt.Fprintf(os.Stderr, "round %d of %s\n", round+1, b.table.Columns[column])
			if err := b.runTurn(ctx, turn{Column: column, Round: round, Table: b.table}); err != nil {
				return fmt.Errorf("round %d of %s: %w", round+1, b.table.Columns[column], err)
			}
		}
	}
	return nil
}

// peers is the folder of Kubernetes' programs.
func (b *bench) peers() string {
	return filepath.Join(filepath.Dir(b.programs.Examples), "bin", "peers")
}

func (b *bench) runTurn(ctx context.Context, t turn) (err error) {
	t.Machine.Cgroup = fmt.Sprintf("/holt-bench-%d", os.Getpid())
	if t.Machine.Dir, err = os.MkdirTemp(filepath.Dir(b.peers()), "bench-machine-"); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(t.Machine.Dir)) }()
	text, err := json.Marshal(t)
	if err != nil {
		return err
	}
	output, err := t.Machine.run(ctx, turnVariable+"="+string(text))
	if err != nil {
		return err
	}
	return json.Unmarshal(output, b.table)
}

// takeTurn runs inside the machine, and prints the table with the turn's samples added.
func (b *bench) takeTurn(ctx context.Context, text string) error {
	var t turn
	if err := json.Unmarshal([]byte(text), &t); err != nil {
		return err
	}
	if err := t.Machine.boot(); err != nil {
		return err
	}
	api, stop, err := b.startNode(ctx, t)
	defer stop()
	if err != nil {
		return err
	}
	for _, measure := range []func(context.Context, turn, *client.Client) error{b.emptyNode, b.singlePods, b.fullNode, b.rollout} {
		if err := measure(ctx, t, api); err != nil {
			return err
		}
	}
	return json.NewEncoder(os.Stdout).Encode(t.Table)
}

// startNode starts the turn's side, and returns when a first pod has run and has been deleted.
func (b *bench) startNode(ctx context.Context, t turn) (api *client.Client, stop func(), err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	node := side.Node{Name: nodeName, Cgroup: t.Machine.Cgroup, Images: b.programs.Images}
	start := node.StartHolt
	programs := b.programs.Holt
	if t.Column == kubernetes {
		start = node.StartKubernetes
		programs = b.peers()
	}
	cluster, err := start(ctx, programs, t.Machine.Dir)
	if err != nil {
		return nil, cluster.Stop, err
	}
	if api, err = client.New(cluster.APIs(), cluster.TLS(), "bench"); err != nil {
		return nil, cluster.Stop, err
	}
	// Kubernetes refuses the pod until its controllers have made the service account.
	return api, cluster.Stop, harness.AwaitCommand(ctx, "a first pod", func(context.Context) error {
		_, err := runPod(ctx, api, whoami("first"), running)
		return err
	})
}

func (b *bench) emptyNode(ctx context.Context, t turn, _ *client.Client) error {
	return b.idleNode(ctx, t, "without pods")
}

// idleNode takes the machine's memory in each round, and its CPU time in the first round.
func (b *bench) idleNode(ctx context.Context, t turn, state string) error {
	restErr := b.rest(ctx, 15*time.Second) // a shim returns its spare memory after 10 s
	_, memory, err := overhead()
	t.Table.Add("memory "+state, t.Column, figures.Bytes, float64(memory))
	if err := errors.Join(restErr, err); err != nil || t.Round > 0 {
		return err
	}
	if err := b.rest(ctx, 20*time.Second); err != nil { // Events of the start are still being written
		return err
	}
	before, _, beforeErr := overhead()
	begun := time.Now()
	restErr = b.rest(ctx, time.Minute) // both sides read each pod's volumes once a minute
	after, _, afterErr := overhead()
	t.Table.AddReading("idle CPU "+state+", of one core", t.Column, figures.Percent, 100*(after-before).Seconds()/time.Since(begun).Seconds())
	return errors.Join(beforeErr, restErr, afterErr)
}

func (b *bench) singlePods(ctx context.Context, t turn, api *client.Client) error {
	for i := range turnPods {
		took, err := runPod(ctx, api, whoami(fmt.Sprintf("pod-%d", i)), running)
		if err != nil {
			return err
		}
		t.Table.AddTimes("one pod, from create to Running", t.Column, took)
		// The kubelet looks at its containers each second. Without a pause of random length, all pods would start in one phase of that.
		if err := b.rest(ctx, time.Second+rand.N(time.Second)); err != nil {
			return err
		}
	}
	return nil
}

func (b *bench) fullNode(ctx context.Context, t turn, api *client.Client) error {
	started, deleted, err := runBurst(ctx, api, "burst", nodeName, func() error {
		return b.idleNode(ctx, t, fmt.Sprintf("with %d pods", burstPods))
	})
	if err != nil {
		return err
	}
	t.Table.AddTimes(fmt.Sprintf("%d pods, from create to Running", burstPods), t.Column, started)
	t.Table.AddTimes(fmt.Sprintf("%d pods, from delete to gone", burstPods), t.Column, deleted)
	return nil
}

// rollout measures from the change of a Deployment's image until all new pods are ready and all old pods are gone.
func (b *bench) rollout(ctx context.Context, t turn, api *client.Client) error {
	ctx, cancel := context.WithTimeout(ctx, 2*patience)
	defer cancel()
	d := deployment()
	*d.Spec.Replicas = rolloutPods
	container := &d.Spec.Template.Spec.Containers[0]
	container.Args = []string{"-drain", "0s"}
	if err := errors.Join(api.Create(ctx, harness.Deployments, d.DeepCopy()), awaitReplicas(ctx, api, container.Image)); err != nil {
		return fmt.Errorf("start the Deployment: %w", err)
	}
	container.Image = "holt.local/whoami:2"
	begun := time.Now()
	if err := api.Update(ctx, harness.Deployments, d, ""); err != nil {
		return err
	}
	if err := awaitReplicas(ctx, api, container.Image); err != nil {
		return fmt.Errorf("rollout: %w", err)
	}
	t.Table.AddTimes(fmt.Sprintf("rollout of %d pods", rolloutPods), t.Column, time.Since(begun))
	return nil
}

// awaitReplicas waits until the namespace has only the Deployment's pods, and all of them are ready with the image.
func awaitReplicas(ctx context.Context, api *client.Client, image string) error {
	watch, err := openWatch(ctx, api, harness.PodsKind, url.Values{})
	if err != nil {
		return err
	}
	defer watch.close()
	wanted := map[string]bool{}
	others := map[string]bool{}
	return watch.await(ctx, func(e event) bool {
		pod := e.Object
		delete(wanted, pod.Metadata.Name)
		delete(others, pod.Metadata.Name)
		switch {
		case deleted(e):
		case running(e) && pod.Status.ContainerStatuses[0].Ready && pod.Spec.Containers[0].Image == image:
			wanted[pod.Metadata.Name] = true
		default:
			others[pod.Metadata.Name] = true
		}
		return len(wanted) == rolloutPods && len(others) == 0
	})
}
