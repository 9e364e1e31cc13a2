package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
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
	newIngresses = 20
	settleTime   = 200 * time.Millisecond // the previous Ingress gets its status
)

// measureCluster gives a local cluster the sites, and then creates further Ingresses one by one.
func measureCluster(ctx context.Context, dir string, table *figures.Table) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	programs, err := harness.FindPrograms()
	if err != nil {
		return err
	}
	c, err := harness.Up(ctx, programs, fmt.Sprint("web-", os.Getpid()), harness.Size{Servers: 3, Agents: 3}, slog.New(slog.DiscardHandler))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Down(context.WithoutCancel(ctx))) }()
	if _, err := c.Kubectl(ctx, "run", "whoami", "--image=holt.local/whoami:1", "--port=8080", "--expose"); err != nil {
		return err
	}
	if err := createSites(ctx, c, dir); err != nil {
		return err
	}
	for i := range newIngresses {
		took, err := untilServed(ctx, c, fmt.Sprintf("created-%d.test", i))
		if err != nil {
			return err
		}
		table.AddTimes("create of an Ingress to its first answer on all nodes", holtColumn, took)
	}
	agent := c.Agents()[0]
	child, _, err := c.SiteProcess(agent.Name)
	if err != nil {
		return err
	}
	resident, err := figures.MemoryTogether(agent.PID, child)
	table.AddReading(fmt.Sprintf("memory of a whole agent with %d sites", sites), holtColumn, figures.Bytes, float64(resident))
	return err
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

// createSites returns when the sites are served and have their status.
func createSites(ctx context.Context, c *harness.Cluster, dir string) error {
	var writers errgroup.Group
	writers.SetLimit(32)
	for site := range sites {
		writers.Go(func() error {
			both, err := os.ReadFile(pemFile(dir, site))
			if err != nil {
				return err
			}
			in := ingress(hostName(site))
			keyAt := bytes.LastIndex(both, []byte("-----BEGIN"))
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
		host := hostName(sites - 1)
		for _, node := range c.Agents() {
			if err := get(ctx, newTransport(host), "https://"+node.Address, host); err != nil {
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

// untilServed measures from the create of an Ingress until every node has given the pod's answer.
func untilServed(ctx context.Context, c *harness.Cluster, host string) (time.Duration, error) {
	time.Sleep(settleTime)
	transport := new(http.Transport)
	defer transport.CloseIdleConnections()
	creator, ctx := errgroup.WithContext(ctx)
	start := time.Now()
	creator.Go(func() error { return createIngress(ctx, c, ingress(host)) })
	for _, node := range c.Agents() {
		for get(ctx, transport, "http://"+node.Address, host) != nil && ctx.Err() == nil {
			time.Sleep(2 * time.Millisecond)
		}
	}
	return time.Since(start), errors.Join(ctx.Err(), creator.Wait())
}
