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
	// uploadPatience is long, because pings and handshakes queue behind the uploads on a slow uplink.
	uploadPatience = 10 * time.Second
	// largeBody is the size from which a body gets a connection of HTTP/1.1. There it delays no ping, and no window limits it.
	largeBody = 128 << 10
)

// ErrLogin means that an Uploader has no credentials, or that the server refuses them.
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
		all = append(all, &Uploader{server, c, NewTransport(c.tls, uploadPatience), newUpgradeTransport(c.tls, uploadPatience)})
	}
	return all
}

// RoundTrip implements http.RoundTripper.
func (u *Uploader) RoundTrip(req *http.Request) (*http.Response, error) {
	out, err := u.address(req)
	if err != nil {
		if req.Body != nil {
			_ = req.Body.Close() // it was only read
		}
		return nil, err
	}
	via := u.small
	if req.ContentLength >= largeBody {
		via = u.large
	}
	resp, err := via.RoundTrip(out)
	if err == nil && resp.StatusCode == http.StatusUnauthorized {
		_ = resp.Body.Close() // the status is the answer
		resp, err = nil, apierrors.NewUnauthorized(resp.Status)
	}
	if refusal := u.client.refusedLogin(err); refusal != nil {
		err = fmt.Errorf("%w: %w", ErrLogin, refusal)
	}
	return resp, err
}

// address returns a copy of req with the server and the credentials.
func (u *Uploader) address(req *http.Request) (out *http.Request, err error) {
	out = req.Clone(req.Context())
	if out.URL, err = url.Parse(u.Server + "/" + strings.TrimPrefix(req.URL.RequestURI(), "/")); err != nil {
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
