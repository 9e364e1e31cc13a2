package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/holt-project/holt/e2e/bench/figures"
	"github.com/holt-project/holt/e2e/harness"
	"github.com/holt-project/holt/internal/client"
)

const (
	applies    = 20
	settleTime = 200 * time.Millisecond // the previous Ingress gets its status
)

// measureCluster gives a local cluster the sites, and then applies further Ingresses one by one.
func measureCluster(ctx context.Context, dir string) (table figures.Table, err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	programs, err := harness.FindPrograms()
	if err != nil {
		return table, err
	}
	c, err := harness.Up(ctx, programs, fmt.Sprint("web-", os.Getpid()), harness.Size{Servers: 3, Agents: 3}, slog.New(slog.DiscardHandler))
	if err != nil {
		return table, err
	}
	defer func() { err = errors.Join(err, c.Down(context.WithoutCancel(ctx))) }()
	if _, err := c.Kubectl(ctx, "run", "whoami", "--image=holt.local/whoami:1", "--port=8080", "--expose"); err != nil {
		return table, err
	}
	before, _, beforeErr := figures.Memory(c.Agents()[0].PID)
	if err := errors.Join(beforeErr, createSites(ctx, c, dir)); err != nil {
		return table, err
	}
	var fromKubectl, fromRequest, kubectlAlone []time.Duration
	for i := range applies {
		took, err := untilServed(ctx, c, fmt.Sprintf("created-%d.test", i), func(in *networkingv1.Ingress) error { return createIngress(ctx, c, in) })
		if fromRequest = append(fromRequest, took); err != nil {
			return table, err
		}
		took, err = untilServed(ctx, c, fmt.Sprintf("applied-%d.test", i), func(in *networkingv1.Ingress) error { return apply(ctx, c, dir, in) })
		if fromKubectl = append(fromKubectl, took); err != nil {
			return table, err
		}
		time.Sleep(settleTime)
		start := time.Now()
		if err := apply(ctx, c, dir, ingress("dry.test"), "--dry-run=client"); err != nil {
			return table, err
		}
		kubectlAlone = append(kubectlAlone, time.Since(start))
	}
	after, _, err := figures.Memory(c.Agents()[0].PID)
	row := func(name string, took []time.Duration) []string {
		return []string{name, number(milliseconds(figures.Percentile(took, 50))), number(milliseconds(slices.Max(took)))}
	}
	return figures.Table{Name: "web-cluster", Header: []string{"figure", "median", "worst"}, Rows: [][]string{
		row("request that creates an Ingress to the first answer on all nodes, ms", fromRequest),
		row("start of kubectl apply to the first answer on all nodes, ms", fromKubectl),
		row("kubectl apply --dry-run=client, which writes nothing, ms", kubectlAlone),
		{"agent's memory without sites, MiB", number(float64(before) / (1 << 20))},
		{fmt.Sprintf("agent's memory with %d routes and certificates, MiB", *sites), number(float64(after) / (1 << 20))},
	}}, err
}

func ingress(host string) *networkingv1.Ingress {
	paths := []networkingv1.HTTPIngressPath{{Path: "/", PathType: new(networkingv1.PathTypePrefix), Backend: networkingv1.IngressBackend{
		Service: &networkingv1.IngressServiceBackend{Name: "whoami", Port: networkingv1.ServiceBackendPort{Number: 8080}},
	}}}
	return &networkingv1.Ingress{
		TypeMeta:   metav1.TypeMeta{APIVersion: "networking.k8s.io/v1", Kind: "Ingress"},
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: host},
		Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{{
			Host: host, IngressRuleValue: networkingv1.IngressRuleValue{HTTP: &networkingv1.HTTPIngressRuleValue{Paths: paths}},
		}}},
	}
}

// store creates an object, also if a busy machine makes the leader change.
func store(ctx context.Context, c *harness.Cluster, resource schema.GroupVersionResource, object client.Object) error {
	return harness.Await(ctx, object.GetName()+" is created", func(ctx context.Context) error {
		if err := c.API.Create(ctx, resource, object); !apierrors.IsAlreadyExists(err) {
			return err
		}
		return nil
	})
}

func createIngress(ctx context.Context, c *harness.Cluster, in *networkingv1.Ingress) error {
	return store(ctx, c, networkingv1.SchemeGroupVersion.WithResource("ingresses"), in)
}

func apply(ctx context.Context, c *harness.Cluster, dir string, in *networkingv1.Ingress, flags ...string) error {
	file := filepath.Join(dir, "ingress.json")
	data, err := json.Marshal(in)
	if err = errors.Join(err, os.WriteFile(file, data, 0o600)); err == nil {
		_, err = c.Kubectl(ctx, append([]string{"apply", "-f", file}, flags...)...)
	}
	return err
}

// createSites returns when the sites are served and have their status.
func createSites(ctx context.Context, c *harness.Cluster, dir string) error {
	var writers errgroup.Group
	writers.SetLimit(32)
	for site := range *sites {
		writers.Go(func() error {
			both, err := os.ReadFile(pemFile(dir, site))
			if err != nil {
				return err
			}
			in, keyAt := ingress(hostName(site)), bytes.LastIndex(both, []byte("-----BEGIN"))
			in.Spec.TLS = []networkingv1.IngressTLS{{Hosts: []string{in.Name}, SecretName: in.Name}}
			return errors.Join(store(ctx, c, corev1.SchemeGroupVersion.WithResource("secrets"), &corev1.Secret{
				TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"}, ObjectMeta: in.ObjectMeta, Type: corev1.SecretTypeTLS,
				Data: map[string][]byte{corev1.TLSCertKey: both[:keyAt], corev1.TLSPrivateKeyKey: both[keyAt:]},
			}), createIngress(ctx, c, in))
		})
	}
	if err := writers.Wait(); err != nil {
		return err
	}
	return harness.Await(ctx, "the sites are served", func(ctx context.Context) error {
		host := hostName(*sites - 1)
		for _, node := range c.Agents() {
			if err := get(ctx, newTransport(host, true), "https://"+node.Address, host); err != nil {
				return err
			}
		}
		all, err := harness.List[networkingv1.IngressList](ctx, c.API, networkingv1.SchemeGroupVersion.WithResource("ingresses"), metav1.NamespaceDefault, "")
		for _, in := range all.Items {
			if len(in.Status.LoadBalancer.Ingress) < len(c.Agents()) {
				return fmt.Errorf("the status of %s lacks a node", in.Name)
			}
		}
		return err
	})
}

// untilServed measures from the call of create until every node has given the pod's answer.
func untilServed(ctx context.Context, c *harness.Cluster, host string, create func(*networkingv1.Ingress) error) (time.Duration, error) {
	time.Sleep(settleTime)
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	creator, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	creator.Go(func() error { return create(ingress(host)) })
	for _, node := range c.Agents() {
		for get(ctx, transport, "http://"+node.Address, host) != nil && ctx.Err() == nil {
			time.Sleep(2 * time.Millisecond)
		}
	}
	return time.Since(start), errors.Join(ctx.Err(), creator.Wait())
}
