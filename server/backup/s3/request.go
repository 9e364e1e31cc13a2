package s3

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"time"

	"github.com/minio/minio-go/v7/pkg/s3utils"
	"github.com/minio/minio-go/v7/pkg/signer"

	"github.com/holt-project/holt/internal/backoff"
	"github.com/holt-project/holt/internal/sleep"
)

const (
	maxAttempts = 4
	// MaxObject is S3's limit on one upload, in bytes.
	MaxObject = 5 << 30
)

// retryBackoff sets the shortest delay before the next attempt. Jitter adds up to the same again.
var retryBackoff = backoff.Policy{First: 100 * time.Millisecond}

type request struct {
	method, key string
	query       url.Values
	body        payload
	byteRange   string // the value of the Range header, or empty
}

// payload is a body with its hashes. Each attempt has its own reader, because the transport may still hold the last one.
type payload struct {
	content     io.ReaderAt
	size        int64
	sha256, md5 []byte
}

func newPayload(content io.ReaderAt) (payload, error) {
	signed := sha256.New()
	checksum := md5.New() // buckets with Object Lock require it
	size, err := io.Copy(io.MultiWriter(signed, checksum), io.NewSectionReader(content, 0, MaxObject+1))
	if size > MaxObject {
		err = errors.New("the file exceeds the 5 GiB limit for a single upload: copy it with your storage provider's own tool")
	}
	return payload{content, size, signed.Sum(nil), checksum.Sum(nil)}, err
}

// transient marks an error that is worth retrying.
type transient struct{ error }

func (t transient) Unwrap() error { return t.error }

// do passes a successful response to read, which owns its body. All requests are safe to repeat.
func (b *Bucket) do(ctx context.Context, r request, read func(*http.Response) error) error {
	for attempt := 1; ; attempt++ {
		resp, err := b.send(ctx, r)
		if err == nil {
			err = read(resp)
		}
		if err == nil {
			return nil
		}
		// Only errors that send or read has marked as transient are retried. All others are final.
		if attempt == maxAttempts || !errors.As(err, &transient{}) {
			return fmt.Errorf("%s %s: %w", r.method, b.Address(r.key), err)
		}
		delay := retryBackoff.After(attempt)
		if !sleep.For(ctx, delay+rand.N(delay)) {
			return ctx.Err()
		}
	}
}

// send makes one attempt. The caller must close the body of a successful response. For any other status, readError closes
// the body and returns the error.
func (b *Bucket) send(ctx context.Context, r request) (*http.Response, error) {
	req, err := b.sign(ctx, r)
	if err != nil {
		return nil, err
	}
	resp, err := b.client.Do(req)
	// The whole URL is so long that it would push the cause out of a line of holt status. do adds the key.
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = req.URL.Scheme + "://" + req.URL.Host
	}
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return nil, fmt.Errorf("%w: pass the store's CA certificate with --s3-ca-file", err)
	case err != nil:
		return nil, transient{fmt.Errorf("%w: check --s3-endpoint and the network", err)}
	case resp.StatusCode >= http.StatusMultipleChoices:
		return nil, readError(resp, b.region)
	}
	return resp, nil
}

func (b *Bucket) sign(ctx context.Context, r request) (*http.Request, error) {
	id, secret, token, err := credentials(b.credentialsFile)
	if err != nil {
		return nil, errors.New(err.Error()) // not wrapped, or a missing credentials file would look like a missing object
	}
	target := b.base
	target.Path += r.key
	target.RawPath = s3utils.EncodePath(target.Path)
	target.RawQuery = s3utils.QueryEncode(r.query)
	req, err := http.NewRequestWithContext(ctx, r.method, target.String(), nil)
	if err != nil {
		return nil, err
	}
	if r.byteRange != "" {
		req.Header.Set("Range", r.byteRange)
	}
	hash := sha256.New().Sum(nil)
	if p := r.body; p.size > 0 {
		hash = p.sha256
		req.ContentLength = p.size
		req.Body = io.NopCloser(io.NewSectionReader(p.content, 0, p.size))
		req.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(p.md5))
	}
	req.Header.Set("X-Amz-Content-Sha256", fmt.Sprintf("%x", hash))
	req = signer.SignV4(*req, id, secret, token, b.region)
	if req.Body != nil {
		// With this header, a rejected upload fails with the store's error instead of a broken pipe. It is added after
		// signing, because proxies remove it.
		req.Header.Set("Expect", "100-continue")
	}
	return req, nil
}
