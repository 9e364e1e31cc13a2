package probe

import (
	"context"
	"net"
	"net/http"
	"strconv"

	corev1 "k8s.io/api/core/v1"

	"github.com/holt-project/holt/agent/grpc"
)

// The messages of grpc/health/v1/health.proto.
type (
	healthRequest struct {
		Service string `proto:"1"`
	}
	healthAnswer struct {
		Status servingStatus `proto:"1"`
	}
	servingStatus int32
)

const serving servingStatus = 1

func (s servingStatus) String() string {
	if names := []string{"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN"}; s >= 0 && int(s) < len(names) {
		return names[s]
	}
	return strconv.Itoa(int(s))
}

// checkGRPC calls the gRPC health service. Every failed call is reported as a Failure, so the error is always nil.
func checkGRPC(ctx context.Context, spec *corev1.Probe, at Target) (Outcome, error) {
	address := net.JoinHostPort(at.PodIP, strconv.Itoa(int(spec.GRPC.Port)))
	client := healthClient(address, spec.GRPC.Mode != nil && *spec.GRPC.Mode == corev1.GRPCProbeModeTLS)
	defer client.Close()
	var request healthRequest
	if spec.GRPC.Service != nil {
		request.Service = *spec.GRPC.Service
	}
	var answer healthAnswer
	err := client.Call(ctx, "/grpc.health.v1.Health/Check", request, &answer)
	switch status := grpc.StatusOf(err); {
	case err == nil && answer.Status == serving:
		return Outcome{Success, "service healthy"}, nil
	case err == nil:
		return failure("service unhealthy (responded with %q)", answer.Status), nil
	case status.Code == grpc.Unimplemented:
		return failure("error: this server does not implement the grpc health protocol (grpc.health.v1.Health): %s", status.Message), nil
	case status.Answered && status.Code == grpc.DeadlineExceeded:
		return failure("timeout: health rpc did not complete within %s", Timeout(spec)), nil
	case !status.Answered && ctx.Err() != nil:
		return failure("timeout: failed to connect service %q within %s: %s", address, Timeout(spec), ctx.Err()), nil
	case !status.Answered && status.Code == grpc.Unavailable:
		return failure("error: failed to connect service at %q: %s", address, status.Message), nil
	}
	return failure("error: health rpc probe failed: %s", err), nil
}

func healthClient(address string, secure bool) *grpc.Client {
	client := &grpc.Client{Transport: Transport(), URL: "http://" + address, UserAgent: "kube-probe/" + version, MaxAnswer: maxOutput}
	client.Transport.Protocols = new(http.Protocols)
	client.Transport.Protocols.SetUnencryptedHTTP2(!secure)
	if secure {
		client.URL = "https://" + address
		client.Transport.Protocols.SetHTTP2(true)
	}
	return client
}
