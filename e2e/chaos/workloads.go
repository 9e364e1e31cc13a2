package main

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/chaos/judge"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

//go:embed workloads.yaml
var manifest []byte

const (
	namespace = "chaos"
	// completions is the number of pods of each step's Job.
	completions = 4
	// requestTimeout bounds one request of a client.
	requestTimeout = 5 * time.Second
	// denyTimeout is how long a connection that a policy forbids is waited for.
	denyTimeout = 500 * time.Millisecond
)

// replicas are the pods of workloads.yaml, by the first word of their names.
var replicas = map[string]int{"db": 1, "fenced": 4, "scratch": 4, "site": 4, "cache": 4, "friend": 1, "stranger": 1}

var jobs = batchv1.SchemeGroupVersion.WithResource("jobs")

// classes has the workloads whose pods are not judge.Patient.
var classes = map[string]judge.Class{
	"db": judge.Pinned, "fenced": judge.Fenced, "scratch": judge.FencedWithFiles,
	"site": judge.Replica, "cache": judge.Replica, "job": judge.Job,
}

func classOf(pod string) judge.Class { return classes[judge.Pod{Name: pod}.Workload()] }

// workloads are the applications on the cluster. Only intrude may be called concurrently.
type workloads struct {
	cluster  *harness.Cluster
	observer *observer
	desired  map[string]int
	// deleted has the UIDs of the pods that the run has deleted.
	deleted map[string]bool

	mu    sync.Mutex
	sites []string // guarded by mu; the addresses of the site's Service and pods
}

// deploy starts the workloads. Only its volume binds the database to its host: all other nodes are cordoned at first.
func (w *workloads) deploy(ctx context.Context, folder, databaseHost string) error {
	file := filepath.Join(folder, "workloads.yaml")
	if err := errors.Join(os.WriteFile(file, manifest, 0o600), w.cluster.NewNamespace(ctx, namespace)); err != nil {
		return err
	}
	others := "kubernetes.io/hostname!=" + databaseHost
	for _, args := range [][]string{
		{"cordon", "-l", others},
		{"apply", "-f", file, "-l", "app=db"},
		{"wait", "--for=create", "--for=condition=PodScheduled", "pod/db-0", "--timeout=2m"},
		{"uncordon", "-l", others},
		{"apply", "-f", file},
	} {
		err := harness.Await(ctx, "kubectl succeeds", func(ctx context.Context) error {
			_, err := w.cluster.Kubectl(ctx, append(args, "-n", namespace)...)
			return err
		})
		if err != nil {
			return err
		}
	}
	return harness.Await(ctx, "the database has its table", func(ctx context.Context) error {
		harness.Sleep(ctx, probePause)
		_, err := w.sql(ctx, 0, "create table if not exists written (n integer primary key)")
		return err
	})
}

// sql asks the database through the node port of one host; any number selects a host.
func (w *workloads) sql(ctx context.Context, host int, statement string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	hosts := hostsOf(w.cluster)
	return query(ctx, net.JoinHostPort(hosts[host%len(hosts)].Address, "30432"), statement)
}

func (w *workloads) siteURLs() (urls []string) {
	for _, h := range hostsOf(w.cluster) {
		urls = append(urls, "http://"+h.Address+"/")
	}
	return urls
}

func (w *workloads) startJob(ctx context.Context) error {
	w.desired["job"] = completions
	return w.cluster.FailoverAPI.Create(ctx, jobs, &batchv1.Job{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "job"},
		Spec: batchv1.JobSpec{
			Completions: new(int32(completions)), Parallelism: new(int32(completions / 2)),
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{
				RestartPolicy: corev1.RestartPolicyNever,
				Containers:    []corev1.Container{{Name: "work", Image: "holt.local/toolbox:1", Args: []string{"sleep", "3"}}},
			}},
		},
	})
}

// tidy removes a finished Job, and deletes the pods that share a node with a sibling. Their replacements go to the nodes
// that have lost theirs, so every fault meets every class of pod. It reports whether it has deleted anything.
func (w *workloads) tidy(ctx context.Context, pods []judge.Pod) (changed bool, err error) {
	var failures []error
	remove := func(path string) {
		changed = true
		failures = append(failures, w.cluster.FailoverAPI.Do(ctx, client.Request{Method: http.MethodDelete, Path: path, Query: "propagationPolicy=Background"}, nil))
	}
	if w.desired["job"] > 0 {
		delete(w.desired, "job")
		remove(client.Path(jobs, namespace, "job", ""))
	}
	taken := map[string]bool{}
	for _, p := range pods {
		place := p.Workload() + " on " + p.Node
		if p.Class == judge.Job {
			w.deleted[p.UID] = true
		} else if p.Class != judge.Patient && taken[place] {
			w.deleted[p.UID] = true
			remove(client.Path(harness.PodsKind, namespace, p.Name, ""))
		}
		taken[place] = true
	}
	return changed, errors.Join(failures...)
}

// compare returns the pods, and an error unless they are the desired pods and the hosts run exactly these.
func (w *workloads) compare(ctx context.Context) ([]judge.Pod, error) {
	list, err := harness.List[corev1.PodList](ctx, w.cluster.FailoverAPI, harness.PodsKind, namespace, "")
	if err != nil {
		return nil, err
	}
	deployments, err := harness.List[appsv1.DeploymentList](ctx, w.cluster.FailoverAPI, harness.Deployments, namespace, "")
	if err != nil {
		return nil, err
	}
	state := judge.State{Desired: w.desired, Deployments: deployments.Items}
	var sites []string
	for _, p := range list.Items {
		state.Pods = append(state.Pods, judge.Pod{
			Name: p.Name, UID: string(p.UID), Node: p.Spec.NodeName, Class: classOf(p.Name),
			Phase: p.Status.Phase, Ready: harness.Ready(&p) && p.DeletionTimestamp == nil,
		})
		if p.Labels["app"] == "site" {
			sites = append(sites, p.Status.PodIP)
		}
	}
	state.Containers, state.Traces = w.observer.look()
	if differences := state.Differences(); len(differences) > 0 {
		return nil, errors.New(strings.Join(differences, "; "))
	}
	if len(sites) > 0 {
		var service corev1.Service
		err = w.cluster.FailoverAPI.Get(ctx, harness.Services, namespace, "site", &service)
		w.mu.Lock()
		defer w.mu.Unlock()
		w.sites = append(sites, service.Spec.ClusterIP)
	}
	return state.Pods, err
}

// check is compare for a cluster that also has ready nodes, a complete Job, and working paths to site and database.
func (w *workloads) check(ctx context.Context) ([]judge.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, 4*requestTimeout)
	defer cancel()
	if _, err := w.compare(ctx); err != nil {
		return nil, err
	}
	for n, h := range hostsOf(w.cluster) {
		_, databaseErr := w.sql(ctx, n, "select 1")
		_, siteErr := harness.AwaitAnswers(ctx, w.siteURLs()[n], replicas["site"])
		if err := errors.Join(databaseErr, siteErr, w.cluster.AwaitNode(ctx, h.Name, true)); err != nil {
			return nil, fmt.Errorf("%s: %w", h.Name, err)
		}
	}
	if reached := w.connect("friend", requestTimeout); len(reached) != replicas["site"]+1 {
		return nil, fmt.Errorf("the policy allows the pod friend to reach the site's Service and pods, and it reaches only %v", reached)
	}
	if w.desired["job"] > 0 {
		var job batchv1.Job
		if err := w.cluster.FailoverAPI.Get(ctx, jobs, namespace, "job", &job); err != nil || job.Status.CompletionTime == nil {
			return nil, errors.Join(err, fmt.Errorf("the Job is not complete: %+v", job.Status))
		}
	}
	return w.compare(ctx)
}

// intrude returns the connections that the site's policy should have denied.
func (w *workloads) intrude() (breaches []string) {
	for _, address := range w.connect("stranger", denyTimeout) {
		breaches = append(breaches, fmt.Sprintf("the connection of the pod stranger to %s at %s", address, time.Now().Format(time.TimeOnly)))
	}
	return breaches
}

// connect returns the addresses of the site that accept a connection from within a pod.
func (w *workloads) connect(pod string, timeout time.Duration) []string {
	w.mu.Lock()
	addresses := slices.Clone(w.sites)
	w.mu.Unlock()
	running := w.observer.running()
	from := slices.IndexFunc(running, func(c judge.Container) bool { return c.Pod.Name == pod })
	if from < 0 {
		return nil
	}
	_ = concurrently(len(addresses), func(n int) error { // a failure is a result
		err := harness.InNetNS(fmt.Sprintf("/proc/%d/ns/net", running[from].PID), func() error {
			conn, err := net.DialTimeout("tcp", net.JoinHostPort(addresses[n], "8080"), timeout)
			if err != nil {
				return err
			}
			defer conn.Close()
			// A proxy may accept the connection first and refuse it later, so only an answer counts.
			_ = conn.SetDeadline(time.Now().Add(timeout))
			_, err = conn.Write([]byte("GET / HTTP/1.0\r\n\r\n"))
			if err == nil {
				_, err = conn.Read(make([]byte, 1))
			}
			return err
		})
		if err != nil {
			addresses[n] = ""
		}
		return err
	})
	return slices.DeleteFunc(addresses, func(a string) bool { return a == "" })
}

// fencedEvents returns the UIDs of the pods that have got an Event Fenced since a time.
func (w *workloads) fencedEvents(ctx context.Context, since time.Time) (map[string]bool, error) {
	list, err := harness.List[corev1.EventList](ctx, w.cluster.FailoverAPI, corev1.SchemeGroupVersion.WithResource("events"), namespace, "")
	uids := map[string]bool{}
	for _, e := range list.Items {
		if e.Reason == "Fenced" && !e.LastTimestamp.Time.Before(since.Truncate(time.Second)) {
			uids[string(e.InvolvedObject.UID)] = true
		}
	}
	return uids, err
}

// remove deletes the workloads, and waits until the hosts have nothing of them.
func (w *workloads) remove(ctx context.Context) error {
	clear(w.desired)
	if _, err := w.cluster.Kubectl(ctx, "delete", "namespace", namespace, "--wait=false"); err != nil {
		return err
	}
	return harness.Await(ctx, "nothing is left of the workloads", func(ctx context.Context) error {
		harness.Sleep(ctx, probePause)
		if err := runHolt(ctx, w.cluster, "", "volume", "trash", "empty", "--yes"); err != nil {
			return err
		}
		for _, host := range w.observer.hosts {
			if volumes := w.observer.glob(host, "*data/volumes/pvc-*"); len(volumes) > 0 {
				return fmt.Errorf("%v is left over", volumes)
			}
		}
		_, err := w.compare(ctx)
		return err
	})
}
