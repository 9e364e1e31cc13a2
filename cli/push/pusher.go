package push

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/opencontainers/go-digest"

	"github.com/holt-project/holt/cli/progress"
	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/client"
	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/sleep"
)

// rounds is how often each server is tried. The delays between the rounds add up to 15 s, which outlasts an election.
const rounds = 5

// roundBackoff sets the delay after a round in which every server failed.
var roundBackoff = backoff.Policy{First: time.Second}

// Pusher sends images to the servers of one cluster.
type Pusher struct {
	servers  []server
	progress io.Writer
	current  atomic.Int64 // the index of the server that worked last
}

// Result describes a finished push.
type Result struct {
	// Reference has the digest.
	Reference images.Reference
	// Layers counts the image's different layers. SentLayers counts the layers that the servers lacked, and SentBytes is their size.
	Layers, SentLayers int
	SentBytes          int64
}

// New returns a Pusher that writes its progress and its warnings to progress.
func New(c *client.Client, progress io.Writer) *Pusher {
	p := &Pusher{progress: cmp.Or(progress, io.Discard)}
	for _, u := range c.Uploaders() {
		p.servers = append(p.servers, server{u.Server, u})
	}
	return p
}

// Platforms returns the platforms of the cluster's nodes, such as linux/amd64.
func (p *Pusher) Platforms(ctx context.Context) ([]string, error) {
	data, err := p.get(ctx, images.PathPlatforms)
	if err != nil {
		return nil, err
	}
	var answer images.Platforms
	if err := json.Unmarshal(data, &answer); err != nil {
		return nil, fmt.Errorf("read the nodes' platforms: %w", err)
	}
	return answer.Platforms, nil
}

// Resolve returns the digest of a pushed image. If the servers have no such image, the error is ErrNotFound.
func (p *Pusher) Resolve(ctx context.Context, image images.Reference) (string, error) {
	if err := image.Validate(); err != nil {
		return "", err
	}
	data, err := p.get(ctx, images.Path+image.Repository()+"/manifests/"+cmp.Or(image.Digest, image.Tag, "latest"))
	if err != nil {
		return "", fmt.Errorf("%s: %w", image, err)
	}
	return cmp.Or(image.Digest, digest.FromBytes(data).String()), nil
}

// Push sends what the servers lack of an image, and sets the tag if to has one. It rejects an image that fits no node.
func (p *Pusher) Push(ctx context.Context, img *Image, to images.Reference) (Result, error) {
	if to.Digest != "" && to.Digest != img.Digest() {
		return Result{}, fmt.Errorf("the image has the digest %s, but you specified %.80q", img.Digest(), to.Digest)
	}
	if err := to.Validate(); err != nil {
		return Result{}, err
	}
	nodes, err := p.Platforms(ctx)
	if err != nil {
		return Result{}, err
	}
	for _, note := range img.notes {
		fmt.Fprintln(p.progress, note)
	}
	warning, err := img.checkPlatforms(nodes)
	if err != nil {
		return Result{}, err
	}
	if warning != "" {
		fmt.Fprintln(p.progress, warning)
	}
	u := &upload{image: img, to: to, bar: progress.New(p.progress), sent: map[digest.Digest]bool{}}
	defer u.bar.End()
	if err := p.try(ctx, u.bar, func(s server) error { return u.attempt(ctx, s) }); err != nil {
		return Result{}, fmt.Errorf("push %s: %w", to, err)
	}
	return u.result(), nil
}

func (p *Pusher) get(ctx context.Context, path string) (data []byte, err error) {
	err = p.try(ctx, progress.New(p.progress), func(s server) (err error) {
		data, err = s.ask(ctx, http.MethodGet, path)
		return err
	})
	return data, err
}

// try calls attempt with one server after the other, until it succeeds or fails permanently.
func (p *Pusher) try(ctx context.Context, bar *progress.Bar, attempt func(server) error) error {
	first := int(p.current.Load())
	n := len(p.servers)
	var cause error // what the final error reports
	for tried := 1; ; tried++ {
		at := (first + tried - 1) % n
		err := attempt(p.servers[at])
		if wrapped, ok := errors.AsType[*url.Error](err); ok {
			err = wrapped.Err // the URL of an upload tells a user nothing
		}
		// Prefer the error from a running server, such as "no leader", to that of an unreachable one. It explains more.
		if cause == nil || !client.IsUnreachable(err) {
			cause = fmt.Errorf("%s: %w", p.servers[at].url, err)
		}
		switch {
		case err == nil || isFinal(err):
			p.current.Store(int64(at))
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case tried == rounds*n:
			return fmt.Errorf("%w\nCheck the cluster with holt status, and repeat the command. Layers that were already uploaded are not sent again", cause)
		}
		bar.Note(fmt.Sprintf("%s: %v; trying %s", p.servers[at].url, err, p.servers[(at+1)%n].url))
		if tried%n == 0 && !sleep.For(ctx, roundBackoff.After(tried/n)) {
			return context.Cause(ctx)
		}
	}
}
