package probe

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// version is the Kubernetes version in the User-Agent header.
const version = "1.37"

// maxRedirects limits the redirects that are followed on the same host.
const maxRedirects = 10

// checkHTTP reports a failed request or read as a Failure.
func checkHTTP(ctx context.Context, spec *corev1.HTTPGetAction, at Target) (Outcome, error) {
	request, err := NewRequest(ctx, spec, at, "probe")
	if err != nil {
		return Outcome{}, err
	}
	transport := Transport()
	if spec.Protocol != nil && *spec.Protocol == corev1.HTTPProtocolHTTP2 && request.URL.Scheme == "http" {
		transport.Protocols = new(http.Protocols)
		transport.Protocols.SetUnencryptedHTTP2(true)
	}
	defer transport.CloseIdleConnections()
	client := &http.Client{Transport: transport, CheckRedirect: SameHost}
	response, err := client.Do(request)
	if err != nil {
		return Outcome{Failure, err.Error()}, nil
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, maxOutput))
	if err != nil {
		return Outcome{Failure, err.Error()}, nil
	}
	switch code := response.StatusCode; {
	case code < http.StatusOK || code >= http.StatusBadRequest:
		return failure("HTTP probe failed with statuscode: %d", code), nil
	case code >= http.StatusMultipleChoices:
		return Outcome{Warning, "Probe terminated redirects, Response body: " + string(body)}, nil
	}
	return Outcome{Success, string(body)}, nil
}

// NewRequest builds the request of a probe or a hook. purpose appears in the User-Agent header.
func NewRequest(ctx context.Context, spec *corev1.HTTPGetAction, at Target, purpose string) (*http.Request, error) {
	port, err := resolvePort(spec.Port, at.Container)
	if err != nil {
		return nil, err
	}
	target, err := url.Parse(spec.Path)
	if err != nil {
		target = &url.URL{Path: spec.Path} // use it verbatim, since the API has accepted it
	}
	target.Scheme = strings.ToLower(string(spec.Scheme))
	if target.Scheme == "" {
		target.Scheme = "http"
	}
	target.Host = net.JoinHostPort(hostOr(spec.Host, at.PodIP), port)
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.String(), nil)
	if err != nil {
		return nil, err
	}
	for _, h := range spec.HTTPHeaders {
		request.Header.Add(h.Name, h.Value)
	}
	if _, set := request.Header["User-Agent"]; !set {
		request.Header.Set("User-Agent", fmt.Sprintf("kube-%s/%s", purpose, version))
	}
	if accept, set := request.Header["Accept"]; !set {
		request.Header.Set("Accept", "*/*")
	} else if accept[0] == "" {
		request.Header.Del("Accept")
	}
	request.Host = request.Header.Get("Host")
	return request, nil
}

// Transport returns a transport for a single request to a pod, without a proxy, compression, certificate verification or
// keep-alive. A TLS handshake can outlast its request, so the caller must call CloseIdleConnections.
func Transport() *http.Transport {
	return &http.Transport{
		TLSClientConfig:    &tls.Config{InsecureSkipVerify: true},
		ForceAttemptHTTP2:  true,
		DisableKeepAlives:  true,
		DisableCompression: true,
		DialContext:        dialer().DialContext,
	}
}

// SameHost is a CheckRedirect function that follows redirects on the same host only, and returns others as the response.
func SameHost(request *http.Request, via []*http.Request) error {
	if request.URL.Hostname() != via[0].URL.Hostname() {
		return http.ErrUseLastResponse
	}
	if len(via) >= maxRedirects {
		return errors.New("stopped after 10 redirects")
	}
	return nil
}
