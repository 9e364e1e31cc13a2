package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/workloads/images"
	"github.com/holt-project/holt/internal/holtapi"
	"github.com/holt-project/holt/internal/imagefile"
	"github.com/holt-project/holt/internal/plaintext"
)

// reportInterval is how often a pull logs its progress.
const reportInterval = 10 * time.Second

// Pull fetches an image by tag or digest and unpacks its missing layers. Concurrent calls with the same reference and
// credentials share the work. The error is ErrInvalidName, ErrNotFound, ErrUnauthorized, ErrPlatform, ErrTooLarge,
// ErrUnsafe, ErrCorrupt, ErrNoServer, ErrClosed or the context's error. Any other error, such as a network outage, may be
// temporary.
func (s *Store) Pull(ctx context.Context, ref string, auth Auth) (Image, error) {
	full, err := Normalize(ref)
	if err != nil {
		return Image{}, err
	}
	key := pullKey{full, auth}
	shared, err := s.pulls.join(key, func(ctx context.Context, p *progress) (Image, error) {
		img, err := s.pull(ctx, full, auth, p, s.install)
		// If the store was closed during the pull, report that instead of the cancellation that it caused.
		if err != nil && s.pulls.ctx.Err() != nil {
			err = ErrClosed
		}
		if err != nil {
			return Image{}, fmt.Errorf("pull %s: %w", full, err)
		}
		s.log.Info("image pulled", "name", full, "image", img.ID)
		return img, nil
	})
	if err != nil {
		return Image{}, err
	}
	return s.pulls.wait(ctx, key, shared)
}

// installer finishes a pull whose manifest and configuration have arrived.
type installer func(context.Context, *plan) (Image, error)

// Inspect asks the registry for an image's configuration, and stores nothing. Digest is what the reference points to, which may be
// an index. The errors are those of Pull. A pushed image is not found, because a node may read only those of its pods.
func (s *Store) Inspect(ctx context.Context, ref string, auth Auth) (Image, error) {
	full, err := Normalize(ref)
	if err != nil {
		return Image{}, err
	}
	if _, pushed := images.Parse(full); pushed {
		return Image{}, ErrNotFound
	}
	return s.pull(ctx, full, auth, &progress{}, func(_ context.Context, p *plan) (Image, error) {
		return Image{ID: p.id, Digest: p.topDigest, Config: p.config, HealthCheck: p.healthCheck}, nil
	})
}

// completionTimeout keeps an unreachable registry from delaying the answer about an image that the node has.
const completionTimeout = 3 * time.Second

// CompleteHealthCheck returns the HEALTHCHECK of the stored image that ref names. If its record is too old to have one, it asks the
// registry once. The result is nil if the registry does not have that image any more, or cannot be reached.
func (s *Store) CompleteHealthCheck(ctx context.Context, img Image, ref string, auth Auth) *holtapi.HealthCheck {
	if img.HealthCheck != nil || img.Digest == "" || img.Pinned {
		return img.HealthCheck
	}
	ctx, cancel := context.WithTimeout(ctx, completionTimeout)
	defer cancel()
	name, _, _ := strings.Cut(ref, "@")
	inspected, err := s.Inspect(ctx, name+"@"+img.Digest, auth) // the tag may have moved since the pull
	if err != nil || inspected.ID != img.ID {
		return nil
	}
	if err := s.catalog.setHealthCheck(img.ID, inspected.HealthCheck); err != nil {
		s.catalog.log.Warn("failed to save the HEALTHCHECK of an image", "image", img.ID, "error", err)
	}
	return inspected.HealthCheck
}

// pull tries the endpoints in order. The last resort is the registry itself, or the cluster's servers for a pushed image,
// and its error is the one that callers can inspect.
func (s *Store) pull(ctx context.Context, full string, auth Auth, p *progress, install installer) (Image, error) {
	ref, err := parseRef(full)
	if err != nil {
		return Image{}, err
	}
	registries, err := readRegistries(s.opts.Registries)
	if err != nil {
		return Image{}, err
	}
	for _, warning := range registries.warnings {
		if _, logged := s.warned.LoadOrStore(warning, true); !logged {
			s.log.Warn("an entry in the registries file has no effect", "file", s.opts.Registries, "entry", warning)
		}
	}
	endpoints, err := registries.endpoints(ref, auth)
	if err != nil {
		return Image{}, err
	}

	stopLogging := s.logProgress(full, p)
	defer stopLogging()

	var earlierFailures string
	var lastErr error
	_, pushed := images.Parse(full)
	for i, e := range endpoints {
		img, err := s.pullFrom(ctx, ref, e, registries, p, install)
		if err == nil {
			return img, nil
		}
		err = classify(err)
		isLastResort := i == len(endpoints)-1 && !pushed
		if isLastResort || ctx.Err() != nil || !worthNextEndpoint(err) {
			return Image{}, fmt.Errorf("%w%s", briefError{err}, earlierFailures)
		}
		s.log.Warn("cannot pull the image from an endpoint; trying the next one", "image", full, "endpoint", e.url.Host, "error", err)
		lastErr = err
		earlierFailures += fmt.Sprintf("; also tried %s: %s", e.url.Host, briefText(err))
	}
	img, err := s.pullPushed(ctx, ref, auth.Namespace, p)
	if err != nil && errors.Is(lastErr, ErrUnauthorized) { // so that the caller tries the pod's next pull secret
		err = fmt.Errorf("%w; %w", ErrUnauthorized, err)
	}
	if err != nil {
		return Image{}, fmt.Errorf("%w%s", briefError{err}, earlierFailures)
	}
	return img, nil
}

// worthNextEndpoint reports whether another endpoint might succeed. It cannot if the fault is in the node or in the image.
func worthNextEndpoint(err error) bool {
	return !isAnyOf(err, ErrTooLarge, ErrUnsafe, unix.ENOSPC, unix.EDQUOT, unix.EROFS, unix.EIO)
}

func isAnyOf(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// fetch is an attempt to pull an image from one endpoint.
type fetch struct {
	store    *Store
	ref      name.Reference // the image's name at the endpoint
	client   *http.Client
	progress *progress
}

func (s *Store) pullFrom(ctx context.Context, ref name.Reference, e endpoint, r *registries, p *progress, install installer) (Image, error) {
	base := newEndpointTransport(e, ref.Context().RegistryStr(), r, s.opts)
	defer base.close()
	f := &fetch{store: s, progress: p}
	var err error
	if f.ref, err = e.name(ref); err != nil {
		return Image{}, err
	}

	rateLimited := rateLimitRetry{next: transport.NewUserAgent(base, "holt"), retry: s.opts.retryBackoff()}
	retrying := transport.NewRetry(rateLimited,
		transport.WithRetryBackoff(transport.Backoff{Duration: s.opts.RetryDelay, Factor: 2, Jitter: 0.2, Steps: attempts}),
		transport.WithRetryPredicate(isTransient),
		transport.WithRetryStatusCodes(http.StatusRequestTimeout,
			http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout))
	if err := f.login(ctx, authn.FromConfig(e.auth.AuthConfig), retrying); err != nil {
		return Image{}, err
	}
	plan, err := f.plan(ctx, ref)
	if err != nil {
		return Image{}, err
	}
	plan.access = []access{s.access(ref, e.auth)}
	return install(ctx, plan)
}

// login authenticates to the endpoint and sets f.client.
func (f *fetch) login(ctx context.Context, auth authn.Authenticator, base http.RoundTripper) error {
	repo := f.ref.Context()
	authenticated, err := transport.NewWithContext(ctx, repo.Registry, auth, base, []string{repo.Scope(transport.PullScope)})
	f.client = &http.Client{Transport: authenticated} // unusable if err is not nil
	return err
}

// name returns the image's name at the endpoint.
func (e endpoint) name(ref name.Reference) (name.Reference, error) {
	var opts []name.Option
	if e.url.Scheme != "https" {
		opts = append(opts, name.Insecure)
	}
	repo, err := name.NewRepository(e.url.Host+"/"+e.repository, opts...)
	if err != nil {
		return nil, fmt.Errorf("%w at %s: %w", ErrInvalidName, e.url.Host, err)
	}
	if _, ok := ref.(name.Digest); ok {
		return repo.Digest(ref.Identifier()), nil
	}
	return repo.Tag(ref.Identifier()), nil
}

// plan fetches the manifest for this node and the configuration.
func (f *fetch) plan(ctx context.Context, named name.Reference) (*plan, error) {
	top, m, isIndex, err := f.manifest(ctx, f.ref, "")
	if err != nil {
		return nil, err
	}
	chosen := top
	if isIndex {
		d, err := chooseManifest(m.Manifests)
		if err != nil {
			return nil, err
		}
		platformRef := f.ref.Context().Digest(d.Digest.String())
		chosen, m, isIndex, err = f.manifest(ctx, platformRef, d.MediaType)
		if err != nil {
			return nil, err
		}
		if isIndex {
			return nil, fmt.Errorf("%w: nested image indexes are not supported", ErrCorrupt)
		}
	}
	if err := f.expect(m); err != nil {
		return nil, err
	}
	config, err := f.config(ctx, m.Config)
	if err != nil {
		return nil, err
	}
	p, err := newPlan(config)
	if err != nil {
		return nil, err
	}
	p.digest = chosen
	p.topDigest = top
	p.names = namesOf(named, top, chosen)
	if err := p.checkLayers(len(m.Layers)); err != nil {
		return nil, err
	}
	for i, blob := range m.Layers {
		p.layers[i].registry = f.ref.Context().RegistryStr()
		p.layers[i].attempts = attempts
		// f.open does not connect yet, so a failed download is reported by Read.
		p.layers[i].open = func(ctx context.Context) (io.ReadCloser, error) { return f.open(ctx, blob), nil }
	}
	return p, nil
}

// manifest fetches a manifest or an index. If mediaType is empty, it uses the type that the registry reports.
func (f *fetch) manifest(ctx context.Context, ref name.Reference, mediaType string) (digest string, m imagefile.Manifest, isIndex bool, err error) {
	got, err := remote.Get(ref, remote.WithContext(ctx), remote.WithTransport(f.client.Transport))
	if err != nil {
		return "", m, false, err
	}
	if mediaType == "" {
		mediaType = string(got.MediaType)
	}
	m, isIndex, err = imagefile.ParseManifest(got.Manifest, mediaType)
	return got.Digest.String(), m, isIndex, err
}

// expect records the size of the transfer, and rejects an image that is too large.
func (f *fetch) expect(m imagefile.Manifest) error {
	if m.Config.Size > maxMetadata {
		return fmt.Errorf("%w: its configuration is %d bytes, but the limit is %d", ErrTooLarge, m.Config.Size, maxMetadata)
	}
	total := m.Config.Size
	limit := f.store.opts.MaxUnpacked
	for _, b := range m.Layers {
		if b.Size > limit || total > limit-b.Size {
			return fmt.Errorf("%w: its compressed layers exceed the size limit", ErrTooLarge)
		}
		total += b.Size
	}
	f.progress.done.Store(0)
	f.progress.total.Store(total)
	return nil
}

func (f *fetch) config(ctx context.Context, d ociv1.Descriptor) (data []byte, err error) {
	err = retryCorrupt(ctx, attempts, f.store.opts.retryBackoff(), func() error {
		content := f.open(ctx, d)
		data, err = io.ReadAll(content)
		return errors.Join(err, content.Close())
	})
	return data, err
}

// logProgress logs the progress of a long pull until the returned function is called.
func (s *Store) logProgress(full string, p *progress) (stop func()) {
	ticker := time.NewTicker(reportInterval)
	done := make(chan struct{})
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-ticker.C:
				s.log.Info("pulling", "name", full, "bytes", p.done.Load(), "of", p.total.Load())
			case <-done:
				return
			}
		}
	}()
	return func() {
		ticker.Stop()
		close(done)
		<-stopped
	}
}

// isTransient reports whether a failed request is worth retrying right away.
func isTransient(err error) bool {
	var status *transport.Error // here, always one of the status codes that are retried
	return errors.As(err, &status) || isAnyOf(err, io.EOF, io.ErrUnexpectedEOF, unix.EPIPE, unix.ECONNRESET)
}

// isPermanent reports whether another attempt would fail the same way. Corruption is not permanent, because the network may
// have caused it.
func isPermanent(err error) bool {
	return isAnyOf(classify(err), ErrNotFound, ErrUnauthorized, ErrTooLarge, errBlocked, errRateLimited)
}

// classify converts a registry's error response to ErrNotFound or ErrUnauthorized.
func classify(err error) error {
	var response *transport.Error
	if !errors.As(err, &response) {
		return err
	}
	hasCode := func(codes ...transport.ErrorCode) bool {
		return slices.ContainsFunc(response.Errors, func(d transport.Diagnostic) bool { return slices.Contains(codes, d.Code) })
	}
	switch {
	case response.StatusCode == http.StatusNotFound,
		hasCode(transport.ManifestUnknownErrorCode, transport.NameUnknownErrorCode, transport.BlobUnknownErrorCode):
		return fmt.Errorf("%w: %s", ErrNotFound, briefText(err))
	case response.StatusCode == http.StatusUnauthorized, response.StatusCode == http.StatusForbidden,
		hasCode(transport.UnauthorizedErrorCode, transport.DeniedErrorCode):
		return fmt.Errorf("%w: %s", ErrUnauthorized, briefText(err))
	}
	return err
}

// briefError shortens an error so that it fits in a log line or a pod's status, no matter what a registry sent.
type briefError struct{ error }

func (b briefError) Error() string { return briefText(b.error) }
func (b briefError) Unwrap() error { return b.error }

// briefText returns the text of err as one line of limited length.
func briefText(err error) string {
	return plaintext.Clip(plaintext.OneLine(err.Error()), 500, "...")
}
