package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	utilnet "k8s.io/apimachinery/pkg/util/net"

	"github.com/holt-project/holt/e2e/bench/peers/side"
)

// inFlight is the number of requests that a server gets at a time.
const inFlight = 4

// answer is a server's response.
type answer struct {
	Code     int
	Warnings []string
	// Body is the object without its managedFields, or a Status.
	Body string
}

func (a answer) accepted() bool { return a.Code < http.StatusMultipleChoices }

// server is one of the two API servers. It starts when it gets its first case.
type server struct {
	name    string
	cluster *side.Cluster
	client  *http.Client
}

// start also creates the objects of cluster.yaml.
func (s *server) start(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	if err := s.cluster.Start(limited); err != nil {
		return err
	}
	if err := s.cluster.Ready(limited); err != nil {
		return err
	}
	s.client = &http.Client{Transport: &http.Transport{TLSClientConfig: s.cluster.TLS(), MaxIdleConnsPerHost: inFlight, DisableCompression: true}}
	objects, err := readExamples("cluster.yaml")
	for _, e := range objects {
		err = errors.Join(err, s.must(ctx, request{method: http.MethodPost, url: e.collection(), body: encode(e.object)}, http.StatusConflict))
	}
	return err
}

// ask returns the answers to some cases of a suite. The example is stored only while its updates are sent.
func (s *server) ask(ctx context.Context, of *suite, wanted func(id) bool) (map[id]answer, error) {
	answers := map[id]answer{}
	creates := of.only(of.creates, wanted)
	updates := of.only(of.updates, wanted)
	if s.client == nil && len(creates)+len(updates) > 0 {
		if err := s.start(ctx); err != nil {
			return nil, fmt.Errorf("start %s: %w", s.name, err)
		}
	}
	if err := s.sendAll(ctx, of, creates, answers); err != nil || len(updates) == 0 {
		return answers, err
	}
	if err := s.must(ctx, request{method: http.MethodPost, url: of.collection(), body: of.stored}); err != nil {
		return nil, err
	}
	if err := s.sendAll(ctx, of, updates, answers); err != nil {
		return nil, err
	}
	return answers, s.must(ctx, request{method: http.MethodDelete, url: of.url() + "?gracePeriodSeconds=0"})
}

func (s *server) sendAll(ctx context.Context, of *suite, requests []request, into map[id]answer) error {
	answers := make([]answer, len(requests))
	var group errgroup.Group
	group.SetLimit(inFlight)
	if of.kind.GVK.Kind == "Service" { // in Holt a dry run holds its address and ports until it ends
		group.SetLimit(1)
	}
	for i, r := range requests {
		group.Go(func() (err error) {
			answers[i], err = s.send(ctx, r)
			return err
		})
	}
	err := group.Wait()
	for i, r := range requests {
		into[of.id(r)] = answers[i]
	}
	return err
}

// must fails unless the server accepts the request, or answers with the given code.
func (s *server) must(ctx context.Context, r request, code ...int) error {
	a, err := s.send(ctx, r)
	if err == nil && !a.accepted() && a.Code != cmp.Or(code...) {
		err = fmt.Errorf("%s refuses %s %s: %s", s.name, r.method, r.url, a.Body)
	}
	return err
}

func (s *server) send(ctx context.Context, r request) (answer, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, s.cluster.APIs()[0]+r.url, strings.NewReader(r.body))
	if err != nil {
		return answer{}, err
	}
	req.Header.Set("Content-Type", "application/json")
	if r.method == http.MethodPatch {
		req.Header.Set("Content-Type", "application/json-patch+json")
	}
	resp, err := s.client.Do(req)
	if errors.Is(err, io.EOF) { // a handler that panics closes the connection
		return answer{Code: http.StatusInternalServerError, Body: "the connection was closed"}, nil
	} else if err != nil {
		return answer{}, fmt.Errorf("%s: %s: %w", s.name, r.change, err)
	}
	body, err := io.ReadAll(resp.Body)
	if err = errors.Join(err, resp.Body.Close()); err != nil {
		return answer{}, err
	}
	a := answer{Code: resp.StatusCode, Body: string(body)}
	var obj object
	if a.accepted() && json.Unmarshal(body, &obj) == nil && obj["metadata"] != nil {
		delete(obj["metadata"].(object), "managedFields")
		a.Body = encode(obj)
	}
	warnings, errs := utilnet.ParseWarningHeaders(resp.Header.Values("Warning"))
	for _, w := range warnings {
		a.Warnings = append(a.Warnings, w.Text)
	}
	return a, errors.Join(errs...)
}
