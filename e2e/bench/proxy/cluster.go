package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holt-project/holt/e2e/harness"
)

const (
	patience = 10 * time.Minute
	echoPort = 8080
)

func withCluster(ctx context.Context, name string, agents int, measure func(context.Context, *harness.Cluster) error) error {
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	c, err := harness.Up(ctx, programs, fmt.Sprintf("px%s-%d", name, os.Getpid()), harness.Size{Servers: 1, Agents: agents}, nil)
	if err != nil {
		return err
	}
	return errors.Join(measure(ctx, c), c.Down(context.Background()))
}

func newPod(name string, args ...string) *corev1.Pod {
	return &corev1.Pod{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Pod"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: name, Labels: map[string]string{"app": name}},
		Spec:       corev1.PodSpec{Containers: []corev1.Container{{Name: name, Image: "holt.local/toolbox:1", Args: args}}},
	}
}

func newService(number int) *corev1.Service {
	return &corev1.Service{
		TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Service"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: fmt.Sprint("echo-", number)},
		Spec:       corev1.ServiceSpec{Selector: map[string]string{"app": "server"}, Ports: []corev1.ServicePort{{Port: echoPort}}},
	}
}

// startPod starts an idle pod, and returns its address and the path of its network namespace.
func startPod(ctx context.Context, c *harness.Cluster, name string) (addr, netNS string, err error) {
	if err := c.API.Create(ctx, harness.PodsKind, newPod(name, "sleep")); err != nil {
		return "", "", err
	}
	pods, err := c.AwaitPods(ctx, metav1.NamespaceDefault, "app="+name, 1, nil)
	if err != nil {
		return "", "", err
	}
	processes, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, dir := range processes {
		contains := func(file, text string) bool {
			data, err := os.ReadFile(filepath.Join(dir, file))
			return err == nil && bytes.Contains(data, []byte(text))
		}
		if contains("cgroup", string(pods[0].UID)) && contains("cmdline", "toolbox\x00sleep") {
			return pods[0].Status.PodIP, filepath.Join(dir, "ns", "net"), nil
		}
	}
	return "", "", fmt.Errorf("the pod %s has no process", name)
}

// addServices creates Services and waits until each of them answers. It returns the address of the last.
func addServices(ctx context.Context, c *harness.Cluster, clientNS string, want int) (string, error) {
	const writers = 32
	addrs := make([]string, want)
	err := inParallel(writers, func(writer int) error {
		for i := writer; i < want; i += writers {
			s := newService(i)
			if err := c.API.Create(ctx, harness.Services, s); err != nil {
				return err
			}
			addrs[i] = fmt.Sprint(s.Spec.ClusterIP, ":", echoPort)
		}
		return nil
	})
	for i := 0; i < want && err == nil; i++ {
		err = target{netNS: clientNS, addr: addrs[i]}.await(ctx)
	}
	return addrs[want-1], err
}
