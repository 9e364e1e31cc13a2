package api

import (
	"context"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holt-project/holt/server/admission"
)

// admitConnection runs webhooks and policies on exec, attach, port-forward and proxy requests. Requests for logs skip
// admission.
func (ad admitter) admitConnection(r *request, timeout requestTimeout) error {
	if r.info.Subresource == "log" || r.sub.Options == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.http.Context(), timeout.of(nil))
	defer cancel()
	defer r.caller.report(true)
	options := r.sub.Options()
	readConnectOptions(r, options)
	// An error from admission is returned either way, and rejects the connection.
	mutated, err := ad.admitBody(ctx, r, admission.Connect, options, false)
	if mutated {
		writeConnectOptions(r, options)
	}
	return err
}

// connectParameters returns pointers to the fields of the options, by query parameter. A proxy's path has no parameter.
func connectParameters(options runtime.Object) (parameters map[string]any, path *string) {
	switch o := options.(type) {
	case *corev1.PodExecOptions:
		return map[string]any{"stdin": &o.Stdin, "stdout": &o.Stdout, "stderr": &o.Stderr, "tty": &o.TTY, "container": &o.Container,
			"command": &o.Command}, nil
	case *corev1.PodAttachOptions:
		return map[string]any{"stdin": &o.Stdin, "stdout": &o.Stdout, "stderr": &o.Stderr, "tty": &o.TTY, "container": &o.Container}, nil
	case *corev1.PodPortForwardOptions:
		return map[string]any{"ports": &o.Ports}, nil
	case *corev1.PodProxyOptions:
		return nil, &o.Path
	case *corev1.ServiceProxyOptions:
		return nil, &o.Path
	case *corev1.NodeProxyOptions:
		return nil, &o.Path
	}
	return nil, nil
}

// readConnectOptions fills options from the request's query and path.
func readConnectOptions(r *request, options runtime.Object) {
	parameters, path := connectParameters(options)
	if path != nil {
		*path = r.info.proxyPath()
	}
	for name, field := range parameters {
		switch f := field.(type) {
		case *bool:
			*f = isTrue(r.query, name)
		case *string:
			*f = r.query.Get(name)
		case *[]string:
			*f = r.query[name]
		case *[]int32:
			for text := range strings.SplitSeq(strings.Join(r.query[name], ","), ",") {
				if port, err := strconv.ParseInt(text, 10, 32); err == nil { // the agent rejects invalid ports
					*f = append(*f, int32(port))
				}
			}
		}
	}
}

// writeConnectOptions copies options back into the request, after a webhook or policy has changed them.
func writeConnectOptions(r *request, options runtime.Object) {
	parameters, path := connectParameters(options)
	if path != nil {
		r.info.Path = strings.TrimSuffix(r.info.Path, r.info.proxyPath()) + "/" + strings.TrimPrefix(*path, "/")
	}
	for name, field := range parameters {
		r.query.Del(name)
		switch f := field.(type) {
		case *bool:
			r.query.Set(name, strconv.FormatBool(*f))
		case *string:
			r.query.Set(name, *f)
		case *[]string:
			r.query[name] = *f
		case *[]int32:
			for _, port := range *f {
				r.query.Add(name, strconv.Itoa(int(port)))
			}
		}
	}
}
