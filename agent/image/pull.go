package image

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"
	ociv1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/holt-project/holt/internal/contract/images"
	"github.com/holt-project/holt/internal/imagefile"
	"github.com/holt-project/holt/internal/plaintext"
)

// reportInterval is how often the log tells how far a pull is.
const reportInterval = 10 * time.Second

// Pull fetches an image by tag or digest and unpacks what is missing of it. Calls for one reference with the same
// credentials share the work. Errors: ErrInvalidName, ErrNotFound, ErrUnauthorized, ErrPlatform, ErrTooLarge,
// ErrUnsafe, ErrCorrupt, ErrNoServer, ErrClosed, the context's, and others for what may pass, such as a network that is down.
func (s *Store) Pull(ctx context.Context, ref string, auth Auth) (Image, error) {
	full, err := Normalize(ref)
	if err != nil {
		return Image{}, err
	}
	key := pullKey{full, auth}
	shared, err := s.pulls.join(key, func(ctx context.Context, p *progress) (Image, error) {
		img, err := s.pull(ctx, full, auth, p)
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

// pull tries one endpoint after the other. The last is the registry itself, or the cluster's servers, whose answer counts most.
func (s *Store) pull(ctx context.Context, full string, auth Auth, p *progress) (Image, error) {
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
			s.log.Warn("an entry of the registries has no effect", "file", s.opts.Registries, "entry", warning)
		}
	}
	endpoints, err := registries.endpoints(ref, auth)
	if err != nil {
		return Image{}, err
	}
	defer s.report(full, p)()
	var failed string
	var last error
	_, pushed := images.Parse(full)
	for i, e := range endpoints {
		img, err := s.pullFrom(ctx, ref, e, registries, p)
		if err == nil {
			return img, nil
		}
		err = typed(err)
		if i == len(endpoints)-1 && !pushed || ctx.Err() != nil || !elsewhere(err) {
			return Image{}, fmt.Errorf("%w%s", brief{err}, failed)
		}
		s.log.Warn("an endpoint does not give the image; trying the next", "image", full, "endpoint", e.url.Host, "error", err)
		last = err
		failed += fmt.Sprintf("; before that %s: %s", e.url.Host, briefText(err))
	}
	img, err := s.pullPushed(ctx, ref, auth.Namespace, p)
	if err != nil && errors.Is(last, ErrUnauthorized) { // the pod's next pull secret may do
		err = fmt.Errorf("%w; %w", ErrUnauthorized, err)
	}
	if err != nil {
		return Image{}, fmt.Errorf("%w%s", brief{err}, failed)
	}
	return img, nil
}

// elsewhere tells whether another endpoint may do better: not if the node is at fault, or the image itself.
func elsewhere(err error) bool {
	return !slices.ContainsFunc([]error{ErrTooLarge, ErrUnsafe, unix.ENOSPC, unix.EDQUOT, unix.EROFS, unix.EIO},
		func(e error) bool { return errors.Is(err, e) })
}

// fetch is one pull at work, from one endpoint.
type fetch struct {
	store    *Store
	ref      name.Reference // what the image is called there
	client   *http.Client
	progress *progress
}

func (s *Store) pullFrom(ctx context.Context, ref name.Reference, e endpoint, r *registries, p *progress) (Image, error) {
	gate := newGate(e, ref.Context().RegistryStr(), r, s.opts)
	defer gate.close()
	f := &fetch{store: s, progress: p}
	var err error
	if f.ref, err = e.name(ref); err != nil {
		return Image{}, err
	}
	var way http.RoundTripper = rateLimitRetry{transport.NewUserAgent(gate, "holt"), s.opts.retryBackoff()}
	way = transport.NewRetry(way, transport.WithRetryBackoff(
		transport.Backoff{Duration: s.opts.RetryDelay, Factor: 2, Jitter: 0.2, Steps: attempts}),
		transport.WithRetryPredicate(passing), transport.WithRetryStatusCodes(http.StatusRequestTimeout,
			http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout))
	if err := f.login(ctx, authn.FromConfig(e.auth.AuthConfig), way); err != nil {
		return Image{}, err
	}
	plan, err := f.plan(ctx, ref)
	if err != nil {
		return Image{}, err
	}
	plan.access = []access{s.access(ref, e.auth)}
	return s.install(ctx, plan)
}

// login makes the client of the pull.
func (f *fetch) login(ctx context.Context, auth authn.Authenticator, way http.RoundTripper) error {
	repo := f.ref.Context()
	way, err := transport.NewWithContext(ctx, repo.Registry, auth, way, []string{repo.Scope(transport.PullScope)})
	f.client = &http.Client{Transport: way}
	return err
}

// name is that of the image at the endpoint.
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
		d, err := choose(m.Manifests)
		if err != nil {
			return nil, err
		}
		if chosen, m, isIndex, err = f.manifest(ctx, f.ref.Context().Digest(d.Digest.String()), d.MediaType); err != nil {
			return nil, err
		}
		if isIndex {
			return nil, fmt.Errorf("%w: an index within an index", ErrCorrupt)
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
	p.names = namesOf(named, top, chosen)
	if err := p.checkLayers(len(m.Layers)); err != nil {
		return nil, err
	}
	for i, blob := range m.Layers {
		p.layers[i].registry = f.ref.Context().RegistryStr()
		p.layers[i].attempts = attempts
		p.layers[i].open = func(ctx context.Context) (io.ReadCloser, error) { return f.open(ctx, blob), nil }
	}
	return p, nil
}

// manifest fetches a document. Its type is that of the descriptor that led there, or what the registry says.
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

// expect notes how much is going to be transferred, and refuses too much.
func (f *fetch) expect(m imagefile.Manifest) error {
	if m.Config.Size > maxMetadata {
		return fmt.Errorf("%w: configuration of %d bytes, the limit is %d", ErrTooLarge, m.Config.Size, maxMetadata)
	}
	total := m.Config.Size
	limit := f.store.opts.MaxUnpacked
	for _, b := range m.Layers {
		if b.Size > limit || total > limit-b.Size {
			return fmt.Errorf("%w: its compressed layers exceed the limit of bytes", ErrTooLarge)
		}
		total += b.Size
	}
	f.progress.done.Store(0)
	f.progress.total.Store(total)
	return nil
}

func (f *fetch) config(ctx context.Context, d ociv1.Descriptor) (data []byte, err error) {
	err = insist(ctx, attempts, f.store.opts.retryBackoff(), func() error {
		content := f.open(ctx, d)
		data, err = io.ReadAll(content)
		return errors.Join(err, content.Close())
	})
	return data, err
}

// report tells the log how a long pull is getting on, until the returned function is called.
func (s *Store) report(full string, p *progress) (stop func()) {
	ticker := time.NewTicker(reportInterval)
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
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
		<-ended
	}
}

// passing tells which failed requests are worth another attempt at once.
func passing(err error) bool {
	var answer *transport.Error // one of the codes that are tried again
	return errors.As(err, &answer) || slices.ContainsFunc([]error{io.EOF, io.ErrUnexpectedEOF, unix.EPIPE, unix.ECONNRESET},
		func(e error) bool { return errors.Is(err, e) })
}

// permanent tells that another attempt would fail alike. Corruption is not permanent: it may be the network's.
func permanent(err error) bool {
	err = typed(err)
	return errors.Is(err, ErrNotFound) || errors.Is(err, ErrUnauthorized) || errors.Is(err, ErrTooLarge) ||
		errors.Is(err, errRefused) || errors.Is(err, errRateLimited)
}

// typed gives a registry's answers the package's errors.
func typed(err error) error {
	var answer *transport.Error
	if !errors.As(err, &answer) {
		return err
	}
	has := func(codes ...transport.ErrorCode) bool {
		return slices.ContainsFunc(answer.Errors, func(d transport.Diagnostic) bool { return slices.Contains(codes, d.Code) })
	}
	switch {
	case answer.StatusCode == http.StatusNotFound,
		has(transport.ManifestUnknownErrorCode, transport.NameUnknownErrorCode, transport.BlobUnknownErrorCode):
		return fmt.Errorf("%w: %s", ErrNotFound, briefText(err))
	case answer.StatusCode == http.StatusUnauthorized, answer.StatusCode == http.StatusForbidden,
		has(transport.UnauthorizedErrorCode, transport.DeniedErrorCode):
		return fmt.Errorf("%w: %s", ErrUnauthorized, briefText(err))
	}
	return err
}

// brief is an error whose text is fit for a log and for a pod's status, whatever a registry says.
type brief struct{ error }

func (b brief) Error() string { return briefText(b.error) }
func (b brief) Unwrap() error { return b.error }

// briefText returns the text of err as one line of limited length.
func briefText(err error) string {
	return plaintext.Clip(plaintext.OneLine(err.Error()), 500, "...")
}
