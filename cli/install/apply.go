package install

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holt-project/holt/cli/apply"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/cluster/problem"
	"github.com/holt-project/holt/internal/kubeconfig"
	"github.com/holt-project/holt/internal/pki"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	fieldManager = "holt-install"
	roundDelay   = time.Second
)

// planApply checks the manifests. It returns the step that applies them when the service is ready.
func (i *Installer) planApply(s Service) (func(context.Context) error, error) {
	if len(i.Apply) == 0 {
		return func(context.Context) error { return nil }, nil
	}
	if s.Role != pki.RoleServer {
		return nil, errors.New("--apply needs a server, because an agent may not create objects: pass the flag when you install a server")
	}
	m, err := readManifests(i.Apply)
	if err != nil {
		return nil, fmt.Errorf("--apply: %w; nothing was installed", err)
	}
	return func(ctx context.Context) error {
		api, err := connect(ctx, i.Root+s.dataDir()+"/admin.kubeconfig")
		if err == nil {
			defer api.Close()
			err = m.apply(ctx, api, i.ApplyTimeout, i.Out)
		}
		if err != nil {
			return fmt.Errorf("%w\nHolt is running, but some objects were not applied; fix the error and repeat the command", err)
		}
		return nil
	}, nil
}

// connect returns a client of all servers, because the virtual IP may have no holder yet.
func connect(ctx context.Context, file string) (*client.Client, error) {
	current, err := kubeconfig.Load(file)
	if err != nil {
		return nil, err
	}
	return current.ConnectAll(ctx, fieldManager)
}

// apply applies the objects, and stops at the first rejection. An object that waits for its kind or a webhook is tried again
// after the other objects, because these may start what it needs. No new round begins after the timeout.
func (m *manifestSet) apply(ctx context.Context, api *client.Client, timeout time.Duration, out io.Writer) error {
	applier := apply.New(api, fieldManager)
	deadline := time.Now().Add(timeout)
	pending := m.objects
	for round := 1; ; round++ {
		var waiting []*unstructured.Unstructured
		var reasons []error
		for n, u := range pending {
			err := applier.All(ctx, []*unstructured.Unstructured{u}, metav1.NamespaceDefault, out)
			if err == nil {
				continue
			}
			err = fmt.Errorf("%s: %w", m.files[u], err)
			// A rejection is final. The two kinds of temporary errors are retried in the next round.
			if !needsOperator(err) && !unanswered(err) {
				return err
			}
			if round == 1 {
				_, _ = fmt.Fprintf(out, "Waiting up to %v: %v\n", timeout, err)
			}
			waiting = append(waiting, u)
			reasons = append(reasons, err)
			if unanswered(err) { // hold back all later objects, because they may depend on this one
				waiting = append(waiting, pending[n+1:]...)
				break
			}
		}
		pending = waiting
		if len(pending) == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("--apply-timeout %v has passed:\n%w", timeout, errors.Join(reasons...))
		}
		if !sleep.For(ctx, roundDelay) {
			return errors.Join(append(reasons, ctx.Err())...)
		}
	}
}

// unanswered reports whether the servers are unreachable, busy or without a leader.
func unanswered(err error) bool {
	_, network := errors.AsType[net.Error](err)
	return network || apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err) || apierrors.IsTooManyRequests(err)
}

// needsOperator reports whether an error may go away once an operator has started. A failed webhook call can be
// recognized only by its text.
func needsOperator(err error) bool {
	status, ok := errors.AsType[*apierrors.StatusError](err)
	webhookFailed := ok && apierrors.IsInternalError(status) && strings.Contains(status.Error(), problem.TextWebhookFailed)
	return webhookFailed || errors.Is(err, apply.ErrUnknownKind)
}
