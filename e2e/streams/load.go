package streams

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/tools/remotecommand"

	"github.com/holt-project/holt/e2e/harness"
)

// megabyte of a log, in bytes: ten thousand lines of a hundred.
const megabyte = 1_000_000

// Sessions runs so many commands at once in one container. Each sends so many bytes and gets them back.
func (l *Load) Sessions(ctx context.Context, sessions, size int) error {
	remove, err := l.Pod(ctx, "sessions", "sleep")
	if err != nil {
		return err
	}
	errs := make([]error, sessions)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() { errs[i] = l.session(ctx, uint64(i), int64(size)) })
	}
	all.Wait()
	return errors.Join(errors.Join(errs...), remove())
}

func (l *Load) session(ctx context.Context, seed uint64, size int64) error {
	sent := newSum()
	came := newSum()
	in := io.TeeReader(io.LimitReader(random(seed), size), sent)
	// The toolbox has no program that only copies; its cat opens what it is told, and that is its input.
	err := l.Exec(ctx, "sessions", remotecommand.StreamOptions{Stdin: in, Stdout: came}, "/bin/toolbox", "cat", "/dev/stdin")
	if err == nil {
		err = same(sent, came)
	}
	if err != nil {
		return fmt.Errorf("session %d: %w", seed, err)
	}
	return nil
}

// Exec runs a command in a pod, as kubectl exec does.
func (l *Load) Exec(ctx context.Context, pod string, streams remotecommand.StreamOptions, command ...string) error {
	url := l.url(pod, "exec", &corev1.PodExecOptions{Command: command, Stdin: streams.Stdin != nil, Stdout: true, Stderr: streams.Stderr != nil})
	executor, err := remotecommand.NewWebSocketExecutor(l.config, "GET", url.String())
	if err != nil {
		return err
	}
	return executor.StreamWithContext(ctx, streams)
}

func random(seed uint64) io.Reader {
	var key [32]byte
	key[0] = byte(seed)
	key[1] = byte(seed >> 8)
	return rand.NewChaCha8(key)
}

// FollowedLog has so many clients follow a log of so many megabytes while it is written, rate of them in a second.
func (l *Load) FollowedLog(ctx context.Context, clients, size, rate int) error {
	remove, err := l.Pod(ctx, "talker", "say", fmt.Sprint(size), fmt.Sprint(rate))
	if err != nil {
		return err
	}
	want := newSum()
	text := strings.Repeat("x", 88)
	for i := range size * megabyte / 100 {
		fmt.Fprintf(want, "%010d %s\n", i, text)
	}
	errs := make([]error, clients)
	var all sync.WaitGroup
	for i := range errs {
		all.Go(func() {
			came := newSum()
			errs[i] = l.Log(ctx, "talker", true, came)
			if errs[i] == nil {
				errs[i] = same(want, came)
			}
		})
	}
	all.Wait()
	return errors.Join(errors.Join(errs...), remove())
}

// Log copies a pod's log.
func (l *Load) Log(ctx context.Context, pod string, follow bool, to io.Writer) error {
	in, err := l.client.CoreV1().Pods(namespace).GetLogs(pod, &corev1.PodLogOptions{Follow: follow}).Stream(ctx)
	if err != nil {
		return err
	}
	defer in.Close()
	_, err = io.Copy(to, in)
	return err
}

func (l *Load) awaitLog(ctx context.Context, pod, text string) error {
	return harness.Await(ctx, fmt.Sprintf("pod %s logs %q", pod, text), func(ctx context.Context) error {
		var log strings.Builder
		if err := l.Log(ctx, pod, false, &log); err != nil || strings.Contains(log.String(), text) {
			return err
		}
		return fmt.Errorf("its log is %q", &log)
	})
}

// Forward sends so many bytes through a forwarded port and gets them back.
func (l *Load) Forward(ctx context.Context, size int64) error {
	remove, err := l.Pod(ctx, "echo", "echo", "7")
	if err == nil {
		err = l.awaitLog(ctx, "echo", "listening on") // one refused connection ends a port-forward
	}
	if err != nil {
		return err
	}
	dialer, err := portforward.NewSPDYOverWebsocketDialer(l.url("echo", "portforward", nil), l.config)
	if err != nil {
		return err
	}
	stop := make(chan struct{})
	ready := make(chan struct{})
	var said bytes.Buffer
	forwarder, err := portforward.New(dialer, []string{"0:7"}, stop, ready, io.Discard, &said)
	if err != nil {
		return err
	}
	ended := make(chan error, 1)
	go func() { ended <- forwarder.ForwardPorts() }()
	select {
	case <-ready:
		ports, failed := forwarder.GetPorts()
		err = failed
		if err == nil {
			err = reflect(ctx, fmt.Sprintf("127.0.0.1:%d", ports[0].Local), size)
		}
		close(stop)
		err = errors.Join(err, <-ended)
	case err = <-ended:
	}
	if err != nil {
		err = fmt.Errorf("port-forward: %w %s", err, said.String())
	}
	return errors.Join(err, remove())
}

// reflect sends bytes to an echo and compares what comes back.
func reflect(ctx context.Context, address string, size int64) error {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	sent := newSum()
	came := newSum()
	failed := make(chan error, 1)
	go func() {
		_, err := io.Copy(io.MultiWriter(conn, sent), io.LimitReader(random(7), size))
		failed <- errors.Join(err, conn.(*net.TCPConn).CloseWrite())
	}()
	_, err = io.Copy(came, conn)
	return errors.Join(err, <-failed, same(sent, came))
}
