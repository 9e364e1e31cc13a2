package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/localcluster"
)

const (
	namespace   = metav1.NamespaceDefault
	appName     = "whoami"
	deployment  = "deployment/" + appName
	selector    = "app=" + appName
	servicePort = "8080"
	// replicas is the number of pods while there is one on each node.
	replicas = 3
)

// These are patches of the Deployment. Every event has commonSpec, and one of the others.
const (
	commonSpec = `
spec:
  template:
    spec:
      topologySpreadConstraints:
      - {topologyKey: kubernetes.io/hostname, maxSkew: 1, whenUnsatisfiable: ScheduleAnyway, labelSelector: {matchLabels: {app: whoami}}}
      containers:
      - {name: whoami, readinessProbe: {httpGet: {path: /healthz, port: 8080}, periodSeconds: 1, timeoutSeconds: 5}}`

	threeReplicas = `
spec:
  replicas: 3`

	threeReplicasWithFiles = threeReplicas + `
  template:
    spec:
      volumes: [{name: files, emptyDir: {}}]
      containers:
      - {name: files, image: "holt.local/toolbox:1", volumeMounts: [{name: files, mountPath: /files}]}`

	// oneReplica stays away from the node through which the clients enter. By default, whoami would keep serving after SIGTERM
	// for longer than its replacement takes to start, and so hide the gap between them.
	oneReplica = `
spec:
  replicas: 1
  template:
    spec:
      containers: [{name: whoami, args: [-drain=0], readinessProbe: {initialDelaySeconds: 1}}]
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms: [matchExpressions: [{key: kubernetes.io/hostname, operator: NotIn, values: [agent-1]}]]`

	oneRecreatedReplica = oneReplica + `
  strategy: {type: Recreate, rollingUpdate: null}`
)

// app is a whoami Deployment behind a Service of type LoadBalancer and an Ingress.
type app struct {
	cluster *harness.Cluster
	// entry is the node through which all clients enter. Nothing happens to it.
	entry     localcluster.Host
	clusterIP string
}

func (a *app) deploy(ctx context.Context, patch string) error {
	err := a.kubectl(ctx,
		[]string{"create", "deployment", appName, "--image=holt.local/whoami:1", "--replicas=0"},
		[]string{"patch", deployment, "--patch", commonSpec},
		[]string{"patch", deployment, "--patch", patch},
		[]string{"expose", deployment, "--type=LoadBalancer", "--port=" + servicePort},
		[]string{"create", "ingress", appName, "--default-backend=" + appName + ":" + servicePort},
		awaitRollout,
	)
	if err != nil {
		return err
	}
	var service corev1.Service
	err = a.cluster.API.Get(ctx, harness.Services, namespace, appName, &service)
	a.clusterIP = service.Spec.ClusterIP
	return err
}

var awaitRollout = []string{"rollout", "status", deployment}

// kubectl runs one command after the other.
func (a *app) kubectl(ctx context.Context, commands ...[]string) error {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	for _, args := range commands {
		if _, err := a.cluster.Kubectl(ctx, args...); err != nil {
			return err
		}
	}
	return nil
}

// awaitPods waits until the app has exactly count pods, and all of them are ready.
func (a *app) awaitPods(ctx context.Context, count int) ([]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	return a.cluster.AwaitPods(ctx, namespace, selector, count, nil)
}

// settle is awaitPods, and also waits until each pod has answered on every path. Do not call it under load, which can fall into
// step with the probes, so that a proxy's round robin never gives them one of the pods.
func (a *app) settle(ctx context.Context, count int) ([]corev1.Pod, error) {
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	pods, err := a.awaitPods(ctx, count)
	if err != nil {
		return nil, err
	}
	for _, p := range a.allPaths() {
		if err := p.awaitAnswers(ctx, pods); err != nil {
			return nil, err
		}
	}
	return pods, nil
}

// spread deletes pods that share a node until each node has one replica, and returns the pods by the name of their node.
func (a *app) spread(ctx context.Context) (map[string]corev1.Pod, error) {
	const attempts = 5
	for range attempts {
		pods, err := a.settle(ctx, replicas)
		if err != nil {
			return nil, err
		}
		byNode := map[string]corev1.Pod{}
		for _, pod := range pods {
			if _, taken := byNode[pod.Spec.NodeName]; !taken {
				byNode[pod.Spec.NodeName] = pod
			} else if err := a.kubectl(ctx, []string{"delete", "pod", pod.Name}); err != nil {
				return nil, err
			}
		}
		if len(byNode) == replicas {
			return byNode, nil
		}
	}
	return nil, errors.New("the replicas keep sharing a node")
}

// awaitReplicasWithout waits until all replicas are ready on other nodes than the lost one.
func (a *app) awaitReplicasWithout(ctx context.Context, lost string) error {
	return harness.Await(ctx, "all replicas are ready on other nodes", func(ctx context.Context) error {
		pods, err := a.cluster.Pods(ctx, namespace, selector)
		if err != nil {
			return err
		}
		ready := slices.DeleteFunc(pods, func(p corev1.Pod) bool { return p.Spec.NodeName == lost || !harness.Ready(&p) })
		if len(ready) < replicas {
			return fmt.Errorf("only %d are", len(ready))
		}
		return nil
	})
}
