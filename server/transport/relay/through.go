package relay

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/proxy"
)

const (
	// tunnelProtocol is the Upgrade protocol with which an agent tunnels a TCP connection to a pod.
	tunnelProtocol = "holt-tcp"
	// dialTimeout bounds how long an agent may take to reach a pod.
	dialTimeout = 15 * time.Second
	// maxErrorBody limits how many bytes of an agent's error response are read.
	maxErrorBody = 64 << 10
)

// Through returns a transport that connects to the named pod, whatever host a request is for. Its connections go through
// the agent on the pod's node, because a server may not be able to reach pods. They are not reused, so the transport need
// not be closed. As in Kubernetes, the pod's certificate is not verified, because its CA is unknown.
func Through(agent Target, namespace, pod string) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			_, port, err := net.SplitHostPort(address)
			if err != nil {
				return nil, err
			}
			return DialPod(ctx, agent, namespace, pod, port)
		},
		TLSClientConfig:     &tls.Config{InsecureSkipVerify: true},
		TLSHandshakeTimeout: dialTimeout,
		DisableKeepAlives:   true,
	}
}

// DialPod connects to a port of a pod through the agent of its node. An error response from the agent is returned as an
// APIStatus. After any failure, the connection to the agent is closed.
func DialPod(ctx context.Context, agent Target, namespace, pod, port string) (_ net.Conn, err error) {
	to := Target{URL: agent.URL.JoinPath("dial", namespace, pod, port), Transport: agent.Transport}
	conn, err := proxy.DialURL(ctx, to.URL, to.Transport)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			conn.Close()
		}
	}()
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	defer stop()
	if err := conn.SetDeadline(time.Now().Add(dialTimeout)); err != nil {
		return nil, err
	}
	request, err := http.NewRequest(http.MethodGet, to.URL.String(), nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Connection", "Upgrade")
	request.Header.Set("Upgrade", tunnelProtocol)
	if err := request.Write(conn); err != nil {
		return nil, err
	}
	in := bufio.NewReader(conn)
	response, err := http.ReadResponse(in, request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		defer response.Body.Close()
		return nil, agentError(response)
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return nil, err
	}
	return &tunnel{Conn: conn, in: in}, nil
}

// agentError converts an agent's error response to an error. If the body is not a Status, the decoding error says nothing
// useful, so it reports the HTTP status instead.
func agentError(response *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBody))
	if err != nil {
		return err
	}
	var status metav1.Status
	if err := json.Unmarshal(data, &status); err != nil || status.Kind != "Status" {
		return fmt.Errorf("the node responded with %s", response.Status)
	}
	return &apierrors.StatusError{ErrStatus: status}
}

// tunnel is an upgraded connection. It reads through in, which may have buffered data beyond the agent's response.
type tunnel struct {
	net.Conn
	in *bufio.Reader
}

func (t *tunnel) Read(p []byte) (int, error) { return t.in.Read(p) }
