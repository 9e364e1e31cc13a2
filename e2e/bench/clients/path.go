package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/e2e/harness"
)

// path is a way in which clients reach the app.
type path struct {
	name, address string
	// netNS is the network namespace of the clients, or "" if they are outside the cluster.
	netNS string
	// keptAlive makes the clients reuse their connections.
	keptAlive bool
}

func (a *app) servicePaths() []path {
	return []path{
		{name: "cluster IP", address: net.JoinHostPort(a.clusterIP, servicePort), netNS: a.entry.NetNS},
		{name: "load balancer", address: net.JoinHostPort(a.entry.Address, servicePort)},
	}
}

func (a *app) ingressPaths() []path {
	address := net.JoinHostPort(a.entry.Address, "80")
	return []path{
		{name: "Ingress", address: address},
		{name: "Ingress, kept alive", address: address, keptAlive: true},
	}
}

func (a *app) allPaths() []path { return append(a.servicePaths(), a.ingressPaths()...) }

// dial turns TCP keepalives off, so that it is never the client that detects a dead peer.
func (p path) dial(ctx context.Context) (conn net.Conn, err error) {
	dialer := net.Dialer{Timeout: waitLimit, KeepAlive: -1}
	if p.netNS == "" {
		return dialer.DialContext(ctx, "tcp", p.address)
	}
	err = harness.InNetNS(filepath.Join("/run/netns", p.netNS), func() (err error) {
		conn, err = dialer.DialContext(ctx, "tcp", p.address)
		return err
	})
	return conn, err
}

func (p path) startLoad() *harness.Load {
	transport := &http.Transport{
		DisableKeepAlives: !p.keptAlive,
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return p.dial(ctx) },
	}
	return harness.StartSteadyLoad(&http.Client{Transport: transport, Timeout: waitLimit}, rate, "http://"+p.address+"/")
}

// connectTo dials until a connection reaches the pod. The caller closes it.
func (p path) connectTo(ctx context.Context, pod string) (connection *harness.Connection, err error) {
	err = harness.Await(ctx, pod+" answers through the "+p.name, func(ctx context.Context) error {
		conn, err := p.dial(ctx)
		if err != nil {
			return err
		}
		connection = harness.NewConnection(conn)
		if err := checkPeer(connection, pod); err != nil {
			conn.Close()
			return err
		}
		return nil
	})
	return connection, err
}

func checkPeer(connection *harness.Connection, pod string) error {
	const answerTimeout = 2 * time.Second
	if err := connection.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
		return err
	}
	answer, err := connection.Ask()
	if err != nil {
		return err
	}
	if answer.Pod != pod {
		return fmt.Errorf("%s answers instead", answer.Pod)
	}
	return connection.SetDeadline(time.Time{})
}

// awaitAnswers waits until each of the pods has answered.
func (p path) awaitAnswers(ctx context.Context, pods []corev1.Pod) error {
	for _, pod := range pods {
		connection, err := p.connectTo(ctx, pod.Name)
		if err != nil {
			return err
		}
		connection.Close()
	}
	return nil
}
