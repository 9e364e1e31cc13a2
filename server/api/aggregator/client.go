package aggregator

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/ptr"

	"github.com/holt-project/holt/fsm"
	"github.com/holt-project/holt/server/auth"
	"github.com/holt-project/holt/server/transport/relay"
	"github.com/holt-project/holt/server/transport/serviceclient"
)

// The bounds of the cluster's own requests.
const (
	requestTimeout = 10 * time.Second
	maxResponse    = 16 << 20
)

// client reaches other API servers as the front proxy.
type client struct {
	view     func() fsm.View
	pool     *serviceclient.Pool
	identity proxyIdentity
}

func (c *client) target(s *apiregistrationv1.APIService) (relay.Target, error) {
	certificate, err := c.identity.current(c.view())
	if err != nil {
		return relay.Target{}, err
	}
	ref := s.Spec.Service
	shared, base, err := c.pool.Client(serviceclient.Target{
		Service:  &serviceclient.Service{Namespace: ref.Namespace, Name: ref.Name, Port: ptr.Deref(ref.Port, 0)},
		CABundle: s.Spec.CABundle, InsecureSkipVerify: s.Spec.InsecureSkipTLSVerify, Certificate: certificate,
	})
	if err != nil {
		return relay.Target{}, err
	}
	return relay.Target{URL: base, Transport: shared.Transport}, nil
}

// do sends a request on behalf of the cluster, and returns JSON with its ETag. The body is nil if etag is still current.
func (c *client) do(ctx context.Context, method string, s *apiregistrationv1.APIService, location url.URL, etag string) ([]byte, string, error) {
	to, err := c.target(s)
	if err != nil {
		return nil, "", err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	location.Scheme = to.URL.Scheme
	location.Host = to.URL.Host
	r, err := http.NewRequestWithContext(ctx, method, location.String(), nil)
	if err != nil {
		return nil, "", err
	}
	r.Header = http.Header{"Accept": {"application/json"}, "X-Remote-User": {"system:kube-aggregator"}, "X-Remote-Group": {auth.AdminGroup}}
	if etag != "" {
		r.Header.Set("If-None-Match", etag)
	}
	response, err := to.Transport.RoundTrip(r)
	if err != nil {
		return nil, "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxResponse+1))
	switch {
	case err != nil:
		return nil, "", err
	case response.StatusCode == http.StatusNotModified && etag != "":
		return nil, etag, nil
	case response.StatusCode != http.StatusOK && response.StatusCode != http.StatusAccepted:
		status := metav1.Status{Message: http.StatusText(response.StatusCode)}
		_ = json.Unmarshal(body, &status) // if the body is not a Status, the default message stays
		return nil, "", fmt.Errorf("%s returned %d: %.300s", location.Path, response.StatusCode, status.Message)
	case len(body) > maxResponse:
		return nil, "", fmt.Errorf("%s returned more than %d MiB", location.Path, maxResponse>>20)
	}
	return body, response.Header.Get("ETag"), nil
}
