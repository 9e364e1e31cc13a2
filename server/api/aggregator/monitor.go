package aggregator

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/kube-openapi/pkg/spec3"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/server/api/catalog"
	"github.com/holt-project/holt/server/api/document"
	"github.com/holt-project/holt/server/api/openapi"
)

const (
	// checkInterval is the delay after a passed check, as in Kubernetes.
	checkInterval = 30 * time.Second
	// minDelay is the shortest time between two checks, however often the APIService changes.
	minDelay = 200 * time.Millisecond
	// checkAttempts is how many requests in a row must fail, so that one lost request does not fail the API.
	checkAttempts = 3
)

// checkBackoff sets the delay after a failed check.
var checkBackoff = backoff.Policy{First: minDelay, Max: 10 * time.Second}

// monitor checks one APIService. It belongs to one goroutine.
type monitor struct {
	service *apiregistrationv1.APIService
	client  *client
	results *results
	log     *slog.Logger

	remote catalog.Remote    // keeps the last good documents while the server fails
	etags  map[string]string // of the OpenAPI documents, by path
}

// run checks the APIService until ctx is canceled. A failed check is repeated with backoff, and an update of the APIService
// triggers a check early.
func (m *monitor) run(ctx context.Context, updates <-chan *apiregistrationv1.APIService) {
	failures := 0
	for {
		delay := checkInterval
		if m.check(ctx) {
			failures = 0
		} else {
			failures++
			delay = checkBackoff.After(failures)
		}
		earliest := time.After(minDelay)
		select {
		case m.service = <-updates:
			failures = 0
		case <-time.After(delay):
		case <-ctx.Done():
		}
		select {
		case <-earliest:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			return
		}
	}
}

// check asks the API server for its resources and publishes the outcome in m.results. It publishes the availability before
// it fetches OpenAPI, which may be slow or missing.
func (m *monitor) check(ctx context.Context) (available bool) {
	r := result{generation: m.service.Generation, wasAvailable: reportedAvailable(m.service)}
	// The API counts as unavailable only if every attempt fails. The last error is then published in r as the reason.
	for range checkAttempts {
		r.err = m.fetchResources(ctx)
		if r.err == nil {
			break
		}
	}
	if ctx.Err() != nil { // a server that stops has learned nothing about the API
		return false
	}
	m.remote.Available = r.err == nil
	r.remote = m.remote
	m.results.set(m.service.UID, r)
	if r.err != nil {
		return false
	}
	gv := groupVersion(m.service)
	// A failure to fetch OpenAPI leaves the previous documents in place, and the API stays available.
	m.remote.OpenAPIV3 = m.fetchOpenAPI(ctx, "/openapi/v3/apis/"+gv.String(), m.remote.OpenAPIV3, func(body []byte) ([]byte, error) {
		return body, json.Unmarshal(body, &spec3.OpenAPI{})
	})
	m.remote.OpenAPIV2 = m.fetchOpenAPI(ctx, "/openapi/v2", m.remote.OpenAPIV2, func(body []byte) ([]byte, error) {
		return openapi.ExtractV2(gv, body)
	})
	r.remote = m.remote
	m.results.set(m.service.UID, r)
	return true
}

func (m *monitor) fetchResources(ctx context.Context) error {
	path := "/apis/" + groupVersion(m.service).String()
	body, _, err := m.client.do(ctx, http.MethodGet, m.service, url.URL{Path: path}, "")
	if err != nil {
		return err
	}
	var list metav1.APIResourceList
	if err := json.Unmarshal(body, &list); err != nil {
		return fmt.Errorf("%s did not return an APIResourceList: %w", path, err)
	}
	m.remote.Resources = list.APIResources
	m.remote.Discovery = document.New("application/json", body)
	return nil
}

// fetchOpenAPI fetches path and returns the document that extract builds from the body. If the body is unchanged, missing
// or invalid, it returns last.
func (m *monitor) fetchOpenAPI(ctx context.Context, path string, last *document.Document, extract func([]byte) ([]byte, error)) *document.Document {
	body, etag, err := m.client.do(ctx, http.MethodGet, m.service, url.URL{Path: path}, m.etags[path])
	if err != nil {
		m.log.Debug("an aggregated API server has no OpenAPI document", "apiservice", m.service.Name, "error", err)
		return last
	}
	if body == nil { // unchanged
		return last
	}
	m.etags[path] = etag
	if body, err = parseWithRecover(extract, body); err != nil {
		m.log.Warn("ignoring an API server's invalid OpenAPI document", "apiservice", m.service.Name, "path", path,
			"error", fmt.Sprintf("%.1000v", err))
		return last
	}
	return document.New("application/json", body)
}

// parseWithRecover turns a parser's panic into an error, because no HTTP handler guards this goroutine.
func parseWithRecover(parse func([]byte) ([]byte, error), body []byte) (_ []byte, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the parser failed: %v", p)
		}
	}()
	return parse(body)
}
