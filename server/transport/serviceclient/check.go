package serviceclient

import (
	"cmp"
	"context"
	"net"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// maxChecked bounds the endpoints that Check tries at once.
const maxChecked = 8

// Check returns nil if an endpoint of the target completes a TLS handshake. It sends no request. If all endpoints fail, it
// returns the error that arrived last.
func (p *Pool) Check(ctx context.Context, t Target) error {
	u, err := t.location()
	if err != nil {
		return err
	}
	config, err := t.tlsConfig(u.Hostname())
	if err != nil {
		return err
	}
	endpoints := []endpoint{direct(net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), "443")))}
	if s := t.Service; s != nil {
		if endpoints, err = p.resolver.endpoints(Service{Namespace: s.Namespace, Name: s.Name, Port: s.port()}); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	endpoints = endpoints[:min(len(endpoints), maxChecked)]
	results := make(chan error, len(endpoints))
	for _, e := range endpoints {
		go func() {
			conn, err := attempt{e, connectTimeout}.connect(ctx, config)
			if err == nil {
				conn.Close() // the handshake is the result, so an error here does not matter
			}
			results <- err
		}()
	}
	for range endpoints {
		err = <-results
		if err == nil {
			break
		}
	}
	return err
}

// Listens reports whether a pod accepts a TCP connection from its node. It sends no data. A refused connection returns
// false without an error. An error means that the answer is unknown.
func (p *Pool) Listens(ctx context.Context, pod *corev1.Pod, port uint16) (bool, error) {
	number := strconv.Itoa(int(port))
	conn, err := p.resolver.dialPod(ctx, pod, number)
	switch {
	case err == nil:
		conn.Close() // the pod has accepted, so an error here does not matter
		return true, nil
	case strings.Contains(err.Error(), net.JoinHostPort(pod.Status.PodIP, number)+": connect: connection refused"): // in the agent's words
		return false, nil
	}
	return false, err
}
