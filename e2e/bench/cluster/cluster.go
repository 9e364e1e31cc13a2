package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/holt-project/holt/e2e/harness"
)

const (
	namespace   = "default"
	whoamiImage = "holt.local/whoami:1"
)

// up measures from holt up to all nodes Ready. The last cluster is kept.
func (b *bench) up(ctx context.Context) error {
	for range b.Rounds {
		if err := b.down(); err != nil {
			return err
		}
		begun := time.Now()
		if err := b.start(ctx); err != nil {
			return err
		}
		b.table.AddTimes("holt up, to all nodes Ready", holt, time.Since(begun))
	}
	return nil
}

// leader measures from the leader's power cut to the first write that another server accepts.
func (b *bench) leader(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	for run := range b.Rounds {
		took, err := b.loseLeader(ctx, run)
		if err != nil {
			return err
		}
		b.table.AddTimes("leader's power cut to the first write", holt, took)
	}
	return nil
}

func (b *bench) loseLeader(ctx context.Context, run int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return 0, err
	}
	other := b.cluster.Servers()[0].Name
	if other == leader {
		other = b.cluster.Servers()[1].Name
	}
	// The client's connection is there before, as that of any client that works.
	if err := harness.WriteConfigMap(ctx, b.cluster.At(other), namespace, fmt.Sprintf("before-%d", run)); err != nil {
		return 0, err
	}
	lost := time.Now() // Kill cuts the cable first, and then takes a while to clean up
	if err := b.cluster.Local.Kill(ctx, leader); err != nil {
		return 0, err
	}
	err = harness.Await(ctx, "a write is accepted", func(ctx context.Context) error {
		name := fmt.Sprintf("after-%d-%d", run, time.Since(lost).Microseconds())
		return harness.WriteConfigMap(ctx, b.cluster.At(other), namespace, name)
	})
	took := time.Since(lost)
	if err != nil {
		return 0, err
	}
	if err := b.cluster.Local.Start(ctx, leader); err != nil {
		return 0, err
	}
	_, err = b.cluster.AwaitSameState(ctx)
	return took, err
}

// node measures from a node's power cut until its pods are replaced and answer elsewhere.
func (b *bench) node(ctx context.Context) error {
	if err := b.running(ctx); err != nil {
		return err
	}
	if err := b.cluster.API.Create(ctx, harness.Services, service()); err != nil {
		return err
	}
	for range b.Rounds {
		time.Sleep(rand.N(time.Second)) // evictions fall on whole seconds, so rounds would keep their phase
		notReady, served, err := b.loseNode(ctx)
		if err != nil {
			return err
		}
		b.table.AddTimes("node's power cut to NotReady", holt, notReady)
		b.table.AddTimes("node's power cut to its pods serving elsewhere", holt, served)
	}
	return nil
}

// replicas of the Deployment that loses a node; half of them are on it.
const replicas = 4

func (b *bench) loseNode(ctx context.Context) (notReady, served time.Duration, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c := b.cluster
	victim := c.Agents()[0]
	survivor := c.Agents()[1]
	if err := c.API.Create(ctx, harness.Deployments, deployment()); err != nil {
		return 0, 0, err
	}
	if _, err := c.AwaitPods(ctx, namespace, "app=whoami", replicas, nil); err != nil {
		return 0, 0, err
	}
	port, err := c.NodePort(ctx, namespace, "whoami")
	if err != nil {
		return 0, 0, err
	}
	lost := time.Now()
	if err := c.Local.Kill(ctx, victim.Name); err != nil {
		return 0, 0, err
	}
	if err := c.AwaitNode(ctx, victim.Name, false); err != nil {
		return 0, 0, err
	}
	notReady = time.Since(lost)
	if _, err := harness.AwaitAnswers(ctx, fmt.Sprintf("http://%s:%d/", survivor.Address, port), replicas); err != nil {
		return 0, 0, err
	}
	served = time.Since(lost)
	if err := c.Local.Start(ctx, victim.Name); err != nil {
		return 0, 0, err
	}
	if err := c.AwaitNode(ctx, victim.Name, true); err != nil {
		return 0, 0, err
	}
	if err := c.API.Delete(ctx, harness.Deployments, namespace, "whoami", metav1.DeleteOptions{}); err != nil {
		return 0, 0, err
	}
	_, err = c.AwaitPods(ctx, namespace, "app=whoami", 0, nil)
	return notReady, served, err
}

func deployment() *appsv1.Deployment {
	labels := map[string]string{"app": "whoami"}
	count := int32(replicas)
	return &appsv1.Deployment{
		TypeMeta:   metav1.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "whoami"},
		Spec: appsv1.DeploymentSpec{
			Replicas: &count,
			Selector: &metav1.LabelSelector{MatchLabels: labels},
			Template: corev1.PodTemplateSpec{
				ObjectMeta: metav1.ObjectMeta{Labels: labels},
				Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: "whoami", Image: whoamiImage}}},
			},
		},
	}
}

func service() *corev1.Service {
	return &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "whoami"},
		Spec: corev1.ServiceSpec{
			Type:     corev1.ServiceTypeNodePort,
			Selector: map[string]string{"app": "whoami"},
			Ports:    []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(8080)}},
		},
	}
}
