package client

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
)

const (
	// uploadTimeout is long, because pings and handshakes queue behind the uploads on a slow uplink.
	uploadTimeout = 10 * time.Second
	// largeBody is the size from which a body gets its own HTTP/1.1 connection, where it cannot delay pings and is not
	// limited by a flow control window.
	largeBody = 128 << 10
)

// ErrLogin means that an Uploader has no credentials, or that the server rejects them.
var ErrLogin = errors.New("not logged in")

// Uploader is a transport to one server with the client's credentials, for libraries that make their own requests.
// It ignores the host in a request's URL. The caller has to notice when a large body stalls.
type Uploader struct {
	// Server is the base URL.
	Server string

	client       *Client
	small, large *http.Transport
}

// Uploaders returns an Uploader for each server, beginning with the server that answered last. It is not for clients of NewFollowing.
func (c *Client) Uploaders() []*Uploader {
	var all []*Uploader
	for _, server := range c.order() {
		all = append(all, &Uploader{
			Server: server,
			client: c,
			small:  newTransport(c.tls, uploadTimeout, c.proxy),
			large:  newUpgradeTransport(c.tls, uploadTimeout, c.proxy),
		})
	}
	return all
}

// RoundTrip implements http.RoundTripper. It turns a 401 response into an error, and returns all other responses as they are.
// If the client has a Login, an error about the credentials or the CA wraps ErrLogin.
func (u *Uploader) RoundTrip(req *http.Request) (*http.Response, error) {
	out, err := u.prepare(req)
	if err != nil {
		if req.Body != nil {
			_ = req.Body.Close() // a RoundTripper must always close the body
		}
		return nil, err
	}
	via := u.small
	if req.ContentLength >= largeBody {
		via = u.large
	}
	resp, err := via.RoundTrip(out)
	if err == nil && resp.StatusCode == http.StatusUnauthorized {
		_ = resp.Body.Close() // only the status matters
		err = apierrors.NewUnauthorized(resp.Status)
		resp = nil
	}
	if loginErr := u.client.explainLoginFailure(err); loginErr != nil {
		err = fmt.Errorf("%w: %w", ErrLogin, loginErr)
	}
	return resp, err
}

// prepare returns a copy of req that points to the server and carries the credentials.
func (u *Uploader) prepare(req *http.Request) (out *http.Request, err error) {
	out = req.Clone(req.Context())
	target := u.Server + "/" + strings.TrimPrefix(req.URL.RequestURI(), "/")
	out.URL, err = url.Parse(target)
	if err != nil {
		return nil, err
	}
	out.Host = ""
	out.Header.Set("User-Agent", u.client.agent)
	if u.client.Login != nil {
		header, err := u.client.Login.Header(req.Context())
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrLogin, err)
		}
		maps.Copy(out.Header, header)
	}
	return out, nil
}
