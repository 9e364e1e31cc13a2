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
	// tunnelProtocol is what agents upgrade a connection to that carries the bytes of one to a pod.
	tunnelProtocol = "holt-tcp"
	// answerTimeout bounds how long an agent may take to reach a pod.
	answerTimeout = 15 * time.Second
	// maxRefusal bounds what is read of an agent's refusal, in bytes.
	maxRefusal = 64 << 10
)

// Through makes a transport to the pod with this name, whatever host it is asked for: a server need not be able to
// reach pods, so its connections go through the agent of the pod's node. Connections are not kept: the transport needs no closing.
// Certificates of pods are not verified, as nobody knows who signs them; Kubernetes does not either.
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
		TLSHandshakeTimeout: answerTimeout,
		DisableKeepAlives:   true,
	}
}

// DialPod connects to a port of a pod through the agent of its node. A refusal of the agent is an APIStatus.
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
	if err := conn.SetDeadline(time.Now().Add(answerTimeout)); err != nil {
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
		return nil, refusal(response)
	}
	return &tunnel{Conn: conn, in: in}, conn.SetDeadline(time.Time{})
}

// refusal is the error that an agent answered with.
func refusal(response *http.Response) error {
	data, err := io.ReadAll(io.LimitReader(response.Body, maxRefusal))
	if err != nil {
		return err
	}
	var status metav1.Status
	if err := json.Unmarshal(data, &status); err != nil || status.Kind != "Status" {
		return fmt.Errorf("the node answered %s", response.Status)
	}
	return &apierrors.StatusError{ErrStatus: status}
}

// tunnel is a connection behind the answer that opened it.
type tunnel struct {
	net.Conn
	in *bufio.Reader
}

func (t *tunnel) Read(p []byte) (int, error) { return t.in.Read(p) }
