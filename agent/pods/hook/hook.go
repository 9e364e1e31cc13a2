package hook

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/pods/probe"
	"github.com/holt-project/holt/internal/sleep"
)

// maxOutput is how many bytes are read of a command's output or a response body.
const maxOutput = 10 << 10

// Run runs a hook and waits for it to finish.
func Run(ctx context.Context, handler *corev1.LifecycleHandler, at probe.Target) error {
	switch {
	case handler.Exec != nil:
		code, output, err := at.Runner.Run(ctx, handler.Exec.Command, maxOutput, func() {})
		if err == nil && code != 0 {
			err = fmt.Errorf("command %q exited with %d: %s", handler.Exec.Command, code, output)
		}
		return err
	case handler.HTTPGet != nil:
		return request(ctx, handler.HTTPGet, at)
	case handler.Sleep != nil:
		if !sleep.For(ctx, time.Duration(handler.Sleep.Seconds)*time.Second) {
			return fmt.Errorf("the container exited before the sleep finished: %w", ctx.Err())
		}
		return nil
	}
	return errors.New("the hook has no exec, httpGet or sleep action")
}

// request sends the hook's HTTP request. If the server does not speak TLS, it is sent again over plain HTTP.
func request(ctx context.Context, spec *corev1.HTTPGetAction, at probe.Target) error {
	r, err := probe.NewRequest(ctx, spec, at, "lifecycle")
	if err != nil {
		return err
	}
	err = do(r)
	if err == nil || !strings.Contains(err.Error(), "server gave HTTP response to HTTPS client") {
		return err
	}
	r.URL.Scheme = "http"
	r.Header.Del("Authorization")
	return do(r)
}

func do(r *http.Request) error {
	client := &http.Client{Transport: probe.Transport(), CheckRedirect: probe.SameHost}
	defer client.CloseIdleConnections()
	response, err := client.Do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	_, _ = io.CopyN(io.Discard, response.Body, maxOutput) // any response is a success, even if its body is cut off
	return nil
}
